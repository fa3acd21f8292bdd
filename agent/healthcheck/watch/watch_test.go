package watch

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/health"
)

// TestUnits follows from before there is a directory, as on a machine without containers.
func TestUnits(t *testing.T) {
	run := t.TempDir()
	d := store.New(t.TempDir(), filepath.Join(run, "nsrun/state"))
	ctx, cancel := context.WithCancel(t.Context())
	heard, ended := make(chan string, 10), make(chan bool)
	go func() {
		Units(ctx, d, slog.New(slog.DiscardHandler), func(u string, r Report) { heard <- fmt.Sprintf("%s %s %s", u, r.Status, r.Why) })
		close(ended)
	}()
	want := func(text string) {
		t.Helper()
		select {
		case got := <-heard:
			if got != text {
				t.Fatalf("heard %q, want %q", got, text)
			}
		case <-time.After(10 * time.Second):
			t.Fatalf("nothing heard in 10s, want %q", text)
		}
	}
	set := func(name string, h store.Health) {
		t.Helper()
		if err := d.SetHealth(name, &h); err != nil {
			t.Fatal(err)
		}
	}
	set("web", store.Health{ID: "a", Unit: "web.service", State: health.State{Status: health.Starting}})
	want("web.service starting ")
	set("byhand", store.Health{ID: "b", State: health.State{Status: health.Healthy}})
	set("web", store.Health{ID: "a", Unit: "web.service", Because: "exit 7", State: health.State{Status: health.Unhealthy}})
	want("web.service unhealthy exit 7")
	if err := os.Remove(filepath.Join(d.HealthDir(), "web")); err != nil {
		t.Fatal(err)
	}
	want("web.service  ")
	cancel()
	<-ended
}
