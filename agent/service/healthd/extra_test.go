package healthd

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func TestExtraChecksHaveNoEffect(t *testing.T) {
	needs.Root(t)
	b := newBench(t)
	k := New(Config{Dir: b.store, Nsrun: b.nsrun, TryProbe: noProbe, Log: slog.New(slog.NewTextHandler(b.said(), nil))})
	ctx, stop := context.WithCancel(t.Context())
	var keeper sync.WaitGroup
	defer keeper.Wait()
	defer stop()
	keeper.Go(func() { k.Run(ctx) })

	// Of two checks at once, one finds no file to remove.
	const check = "touch /tmp/busy; sleep 0.1; rm /tmp/busy && ! ls /tmp/bad"
	b.start("web", "--health-cmd", check, "--health-interval=1h", "--health-retries=2", "--health-on-failure=kill")
	b.until("it is healthy", func() bool { return b.status("web") == "healthy" })
	c, err := b.store.Read("web")
	if err != nil {
		t.Fatal(err)
	}
	var checks sync.WaitGroup
	for range 3 {
		checks.Go(func() {
			if r := k.checkExtra(c.Unit); r.Failure != "" {
				t.Errorf("beside other checks: %s", r.Failure)
			}
		})
	}
	checks.Wait()
	if k.checkExtra("other.service").Failure == "" {
		t.Error("a unit without a container passes")
	}

	b.nsrun0("exec", "web", "touch", "/tmp/bad")
	for range 3 {
		if r := k.checkExtra(c.Unit); !strings.Contains(r.Failure, "/tmp/bad") || r.GracePeriod != 2*time.Hour {
			t.Errorf("a failing check: %+v", r)
		}
	}
	if got := b.status("web"); got != "healthy" {
		t.Errorf("failed extra checks have made it %s", got)
	}
}

func noProbe(string) (extra.Result, bool) { return extra.Result{}, false }
