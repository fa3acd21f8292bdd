package agent

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// planFor reads a change such as "loaded text", and what the machine has, such as "active pulled".
func planFor(name unit.Name, change, state string, needs Needs) string {
	is := func(text, word string) bool { return strings.Contains(" "+text+" ", " "+word+" ") }
	want := Desired{File: "v1", Target: registry.Target_LOADED, Generation: 2, Secrets: "db=1"}
	want.SparesRun = !is(change, "stop")
	for word, do := range map[string]func(){
		"launched":     func() { want.Target = registry.Target_LAUNCHED },
		"gone":         func() { want.Target = registry.Target_GONE },
		"restart":      func() { want.Restart = 2 },
		"text":         func() { want.File = "v2" },
		"secret":       func() { want.Secrets = "db=2" },
		"other-secret": func() { want.Secrets = "key=1" },
		"only":         func() { want.Reload = 2 },
	} {
		if is(change, word) {
			do()
		}
	}
	has := Observed{
		File: "v1", Ours: true, Loaded: true, Active: strings.Fields(state)[0], Done: 1, Secrets: "db=1",
		Starters: Starters{Pulled: is(state, "pulled"), OnEvent: is(state, "path")},
		Job:      is(state, "job"), WasLoaded: !is(state, "launched"), Cut: is(state, "cut"),
		Reloads: is(state, "reloads"), StaleDropIn: is(state, "stale"),
	}
	has.AtAnyTime = is(state, "socket") || is(state, "path")
	var verbs []string
	for _, s := range planUnit(name, want, has, needs) {
		if s.Verb != Verify && s.Verb != ResetFailed && s.Verb != Done {
			verbs = append(verbs, string(s.Verb))
		}
	}
	return strings.Join(verbs, " ")
}

func TestPlanForAServiceThatAnotherUnitStarts(t *testing.T) {
	for _, c := range []struct{ name, change, state, want string }{
		{"a wanted service gets its new text", "text", "active pulled", "stop write check start"},
		{"also after its last text has failed", "text", "failed pulled", "write check start"},
		{"and if clusterd ended after the stop", "text", "inactive pulled cut", "write check start"},
		{"or after the write", "", "inactive pulled cut", "check start"},
		{"a path may have started the old text by then", "", "active path cut", "check stop start"},
		{"also of a launched service", "launched", "active path cut", "restart"},
		{"one that was stopped stays so", "text", "inactive pulled", "write check"},
		{"nobody misses one without a starter", "text", "active", "stop write check"},
		{"a path has had its event", "text", "active path", "stop write check stop start"},
		{"or has not", "text", "inactive path", "write check stop"},
		{"a socket's next caller starts it", "text", "active socket", "stop write check stop"},
		{"a job gets no extra run", "text", "failed pulled job", "write check"},
		{"a launched service may be woken, too", "launched text", "active socket", "stop write check stop start"},

		{"a new secret restarts it", "secret only", "active socket", "check restart"},
		{"also beside another change", "secret", "active pulled", "check restart"},
		{"or reloads it", "secret only", "active socket reloads", "check reload"},
		{"but not a job", "secret only", "activating path job", "check"},
		{"it may wake up with the old secret", "secret only", "inactive socket", "check stop"},
		{"a failed one gets another try", "secret only", "failed pulled", "check start"},
		{"a secret that is new to it needs a drop-in", "other-secret only", "inactive job stale", "write check"},

		{"a change for the cluster alone stops nothing", "", "active pulled", "check"},
		{"unless it was launched so far", "", "active pulled launched", "stop check"},
		{"an operator stops it", "stop", "active pulled", "stop check"},
		{"also in the middle of its update", "stop text", "active pulled launched", "stop write check"},
		{"or of a new secret", "stop secret", "active pulled launched stale", "stop write check"},
		{"a deployment that interrupts is no stop", "stop text", "active pulled", "stop write check start"},
		{"its starter must not keep it alive", "gone", "active path", "stop remove unload stop gone"},
	} {
		if got := planFor(web, c.change, c.state, Needs{}); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestASocketStartsWithoutItsService(t *testing.T) {
	for change, want := range map[string]string{
		"launched text":    "stop write check stop-service start",
		"launched restart": "stop stop-service start",
		"launched":         "",
	} {
		if got := planFor("web.socket", change, "active launched", Needs{SocketService: web}); got != want {
			t.Errorf("%s:\n got %s\nwant %s", change, got, want)
		}
	}
}
