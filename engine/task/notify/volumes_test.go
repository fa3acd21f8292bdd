package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

func TestWarningIsNotOverWhenItsVolumeGetsWorse(t *testing.T) {
	var seen tracker
	var notices []*registry.Notice
	now := time.Unix(1e9, 0)
	for _, step := range []struct {
		kinds       []string
		fresh, over int
	}{
		{[]string{"standby m3", "fewer confirm"}, 2, 0},
		{[]string{"standby m3", "none confirms"}, 1, 0},
		{[]string{"holder"}, 1, 0},
		{nil, 0, 3},
	} {
		var problems []attention.Problem
		for _, kind := range step.kinds {
			problems = append(problems, attention.OfCopies(api.CopyProblem{Volume: "a, b", Units: []unit.Name{"db.service"}, Kind: kind, What: kind, Bad: kind == "holder"}))
		}
		fresh, over := 0, 0
		for range 60 {
			now = now.Add(5 * time.Second)
			seen = seen.after(problems, now)
			if n, due := decide(seen, "ops", notices); due {
				notices, fresh, over = n.ifSent, fresh+len(n.fresh), over+len(n.over)
			}
		}
		if fresh != step.fresh || over != step.over {
			t.Errorf("%q: %d are new and %d over, want %d and %d", step.kinds, fresh, over, step.fresh, step.over)
		}
	}
}

func TestLongAdviceIsCutBetweenCommands(t *testing.T) {
	const command = "clusterctl volume export rows rows.tar --snapshot kept-1; "
	text := afterDeath(attention.Problem{About: "volume rows", Next: strings.Repeat(command, 5)}).message("c").Text
	if !strings.Contains(text, command+"the rest is in clusterctl status\n") {
		t.Errorf("got %s", text)
	}
}

func TestALapseIsToldAtOnceAndAPauseLikeAFailure(t *testing.T) {
	for _, kind := range []string{"none confirms", "paused"} {
		problems := []attention.Problem{attention.OfCopies(api.CopyProblem{Volume: "a", Kind: kind, Bad: true})}
		now := time.Unix(1e9, 0)
		seen := tracker{}.after(problems, now)
		if _, due := decide(seen, "ops", nil); due != (kind == "none confirms") {
			t.Errorf("%s: a message is due at once: %t", kind, due)
		}
		seen = seen.after(problems, now.Add(quietTime))
		if _, due := decide(seen, "ops", nil); !due {
			t.Errorf("%s: no message after %v", kind, quietTime)
		}
	}
}
