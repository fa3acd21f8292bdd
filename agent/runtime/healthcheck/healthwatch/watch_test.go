package healthwatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container/health"
)

// TestUnits follows from before there is a directory, as on a machine without containers.
func TestUnits(t *testing.T) {
	run := t.TempDir()
	d := store.New(t.TempDir(), filepath.Join(run, "nsrun/state"))
	ctx, cancel := context.WithCancel(t.Context())
	heard, ended := make(chan string, 10), make(chan bool)
	listed := make(chan struct{})
	go func() {
		Units(ctx, d, slog.New(slog.DiscardHandler), listed,
			func(u string, r Report) { heard <- fmt.Sprintf("%s %s %s", u, r.Status, r.Why) })
		close(ended)
	}()
	<-listed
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
		if err := d.Health().Write(name, &h); err != nil {
			t.Fatal(err)
		}
	}
	set("web", store.Health{ID: "a", Unit: "web.service", State: health.State{Status: health.Starting}})
	want("web.service starting ")
	set("byhand", store.Health{ID: "b", State: health.State{Status: health.Healthy}})
	set("web", store.Health{ID: "a", Unit: "web.service", Because: "exit 7", State: health.State{Status: health.Unhealthy}})
	want("web.service unhealthy exit 7")
	if err := os.Remove(filepath.Join(d.Health().Dir(), "web")); err != nil {
		t.Fatal(err)
	}
	want("web.service  ")
	cancel()
	<-ended
}

func TestUnitsAreToldOfBeforeTheyCountAsListed(t *testing.T) {
	d := store.New(t.TempDir(), t.TempDir())
	unhealthy := &store.Health{ID: "a", Unit: "web.service", State: health.State{Status: health.Unhealthy}}
	must(t, d.Health().Write("web", unhealthy))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	listed := make(chan struct{})
	told := false
	go func() {
		<-listed
		cancel()
	}()
	Units(ctx, d, slog.New(slog.DiscardHandler), listed, func(string, Report) {
		select {
		case <-listed:
		default:
			told = true
		}
	})
	if !told || !errors.Is(ctx.Err(), context.Canceled) {
		t.Errorf("told before the end of the list: %v; the watch ended with %v", told, ctx.Err())
	}
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// overflow causes more events in dir than inotify queues.
func overflow(t *testing.T, dir string) {
	text, err := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	limit, notNumber := strconv.Atoi(strings.TrimSpace(string(text)))
	from, to := filepath.Join(dir, ".a"), filepath.Join(dir, ".b")
	must(t, err, notNumber, os.WriteFile(from, nil, 0o600))
	for range limit + 1 {
		must(t, os.Rename(from, to))
		from, to = to, from
	}
}

func TestFilesReportsEveryRemoval(t *testing.T) {
	for name, remove := range map[string]func(t *testing.T, dir string){
		"with the directory":        func(t *testing.T, dir string) { must(t, os.RemoveAll(dir)) },
		"by renaming the directory": func(t *testing.T, dir string) { must(t, os.Rename(dir, dir+".old")) },
		"while events are lost": func(t *testing.T, dir string) {
			overflow(t, dir)
			must(t, os.Remove(filepath.Join(dir, "web")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			must(t, os.WriteFile(filepath.Join(dir, "web"), nil, 0o600))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var seen []string
			err := Files(ctx, dir, func(name string) {
				seen = append(seen, name)
				if len(seen) == 1 {
					remove(t, dir)
				} else {
					cancel()
				}
			})
			if !slices.Equal(seen, []string{"web", "web"}) {
				t.Errorf("saw %q, want the file and its removal; the watch ended with %v", seen, err)
			}
		})
	}
}
