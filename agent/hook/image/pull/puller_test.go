package pull

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

func TestLastLine(t *testing.T) {
	var told []string
	out := &lastLine{each: func(line string) { told = append(told, line) }}
	for _, piece := range []string{"layer 1", " of 2\nlay", "er 2 of 2\r\n\n", "done\n", strings.Repeat("x", 3000)} {
		if n, err := out.Write([]byte(piece)); n != len(piece) || err != nil {
			t.Fatal(n, err)
		}
	}
	want := []string{"layer 1 of 2", "layer 2 of 2", "done", strings.Repeat("x", 3000)}
	if !slices.Equal(told, want) || out.last != want[3] {
		t.Errorf("told %q, last %q", told, out.last)
	}
}

// fakeRegistry pulls when it is told to.
type fakeRegistry struct {
	mu   sync.Mutex
	runs int
	gate chan struct{} // each pull takes one
	had  bool
}

func (r *fakeRegistry) puller() *puller {
	return &puller{
		slots: make(chan struct{}, pullsMax), flights: map[pullRequest]*flight{},
		digest: func(ref string) string { return "sha256:" + ref },
		have:   func(string) bool { r.mu.Lock(); defer r.mu.Unlock(); return r.had },
		run: func(ctx context.Context, o pullRequest, progress func(string)) error {
			r.mu.Lock()
			r.runs++
			r.mu.Unlock()
			progress("fetching " + o.ref)
			select {
			case <-r.gate:
			case <-ctx.Done():
				return ctx.Err()
			}
			if o.ref == "missing" {
				return errors.New("no such image")
			}
			return nil
		},
	}
}

func TestPullsAreShared(t *testing.T) {
	for _, tt := range []struct {
		name    string
		refresh bool
		runs    int
	}{
		{"any copy will do", false, 1},
		{"one that was asked for before does not count", true, 2},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &fakeRegistry{gate: make(chan struct{}, 10)}
				p := r.puller()
				var told atomic.Int32
				errs := make(chan error)
				ask := func() {
					_, err := p.pull(t.Context(), "a", tt.refresh, nil, func(string) { told.Add(1) })
					errs <- err
				}
				go ask()
				synctest.Wait()
				for range 99 {
					go ask()
				}
				synctest.Wait()
				for range tt.runs {
					r.gate <- struct{}{}
				}
				for range 100 {
					if err := <-errs; err != nil {
						t.Error(err)
					}
				}
				if r.runs != tt.runs || told.Load() < 1 || len(p.flights) != 0 {
					t.Errorf("%d pulls, want %d; told %d times; %d left", r.runs, tt.runs, told.Load(), len(p.flights))
				}
			})
		})
	}
}

func TestPullGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRegistry{gate: make(chan struct{}, 10)}
		p := r.puller()
		first, cancel := context.WithCancel(t.Context())
		gaveUp, stayed := make(chan error), make(chan error)
		go func() { gaveUp <- p.fetch(first, "a", false, nil, func(string) {}) }()
		synctest.Wait()
		go func() { stayed <- p.fetch(t.Context(), "a", false, nil, func(string) {}) }()
		synctest.Wait()
		cancel()
		if err := <-gaveUp; !errors.Is(err, context.Canceled) {
			t.Errorf("the caller that gave up got %v", err)
		}
		r.gate <- struct{}{}
		if err := <-stayed; err != nil {
			t.Errorf("the caller that stayed got %v", err)
		}
		alone, cancel := context.WithCancel(t.Context())
		go func() { gaveUp <- p.fetch(alone, "a", false, nil, func(string) {}) }()
		synctest.Wait()
		cancel()
		<-gaveUp
		synctest.Wait() // its goroutine ends, too
		r.gate <- struct{}{}
		if _, err := p.pull(t.Context(), "missing", false, nil, func(string) {}); err == nil || err.Error() != "no such image" {
			t.Errorf("missing: %v", err)
		}
		r.had = true
		if _, err := p.pull(t.Context(), "missing", false, nil, func(string) {}); err != nil {
			t.Errorf("it is here already: %v", err)
		}
	})
}

// The way to a registry is the daemon's own except for what the unit sets.
func TestWayToRegistries(t *testing.T) {
	own := []string{"PATH=/bin", "HTTPS_PROXY=http://own:1", "no_proxy=.own", "REGISTRY_AUTH_FILE=/own.json", "HOME=/root", "NOTIFY_SOCKET=/x"}
	for _, tt := range []struct {
		name  string
		units []string
		want  string
	}{
		{"a unit that sets nothing of it", []string{"A=1", "PATH=/evil"}, "HTTPS_PROXY=http://own:1 REGISTRY_AUTH_FILE=/own.json no_proxy=.own"},
		{"the unit's wins, written otherwise too", []string{"https_proxy=http://unit:2", "NO_PROXY=.unit"}, "NO_PROXY=.unit REGISTRY_AUTH_FILE=/own.json https_proxy=http://unit:2"},
		{"the last of two", []string{"DOCKER_CONFIG=/1", "DOCKER_CONFIG=/2"}, "DOCKER_CONFIG=/2 HTTPS_PROXY=http://own:1 REGISTRY_AUTH_FILE=/own.json no_proxy=.own"},
		{"a unit that wants no proxy", []string{"HTTPS_PROXY="}, "HTTPS_PROXY= REGISTRY_AUTH_FILE=/own.json no_proxy=.own"},
		{"both ways to write it", []string{"http_proxy=http://a", "HTTP_PROXY=http://b"}, "HTTPS_PROXY=http://own:1 HTTP_PROXY=http://b REGISTRY_AUTH_FILE=/own.json http_proxy=http://a no_proxy=.own"},
	} {
		if got := strings.ReplaceAll(pullEnvironment(own, tt.units), "\x00", " "); got != tt.want {
			t.Errorf("%s: %s\nwant %s", tt.name, got, tt.want)
		}
	}
}

// Nothing of the environment is in the arguments, which everybody may read.
func TestPullArgs(t *testing.T) {
	f, err := envFile("HTTPS_PROXY=http://me:pa$$\"w\\rd`@proxy:1\x00NO_PROXY=")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	text, err := os.ReadFile(f.Name())
	if want := "HTTPS_PROXY=\"http://me:pa\\$\\$\\\"w\\\\rd\\`@proxy:1\"\nNO_PROXY=\"\"\n"; err != nil || string(text) != want {
		t.Errorf("%v: %s\nwant %s", err, text, want)
	}
	for env, want := range map[string]string{"": " -- /usr/bin/nsrun pull app:1", f.Name(): " --property=EnvironmentFile=" + f.Name() + " -- /usr/bin/nsrun pull app:1"} {
		got := strings.Join(pullCommand(t.Context(), "/usr/bin/nsrun", "app:1", env).Args, " ")
		if !strings.HasSuffix(got, "Pull of image app:1 --uid=0 --setenv="+exitcause.Request+want) {
			t.Errorf("systemd-run %s", got)
		}
	}
}

// Units that reach a registry by different ways don't share a pull.
func TestPullsByOtherWaysAreNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeRegistry{gate: make(chan struct{}, 3)}
		p := r.puller()
		errs := make(chan error)
		for _, env := range [][]string{nil, {"HTTPS_PROXY=http://a"}, {"HTTPS_PROXY=http://a", "B=1"}} {
			go func() { errs <- p.fetch(t.Context(), "a", false, env, func(string) {}) }()
		}
		synctest.Wait()
		if r.runs != 2 {
			t.Errorf("%d pulls, want 2", r.runs)
		}
		for range cap(r.gate) {
			r.gate <- struct{}{}
		}
		for range 3 {
			if err := <-errs; err != nil {
				t.Error(err)
			}
		}
	})
}
