package await

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output/screentest"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/apitest"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

var downloading = registry.PullReason(
	"registry.test/shop/web:2@sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
	"e3b0c44298fc: Downloading 600MB/1.2GB  10MB/s")

func programOn(screen *screentest.Terminal) *cli.Program {
	return &cli.Program{Stdout: escape.To(screen.File), Stderr: escape.To(screen.File), Getenv: func(string) string { return "" }}
}

// inRelease returns a unit that runs, unless there is a reason.
func inRelease(name unit.Name, reason registry.Reason) api.Unit {
	s := apitest.State(apitest.M1, "launched", "active", "running", 3)
	s.Hostname = "m1"
	s.Ready = true
	s.Reason = reason.Text
	s.ReasonKind = reason.Kind
	s.ReasonSubject = reason.Subject
	if reason.Text != "" {
		s.Done = 0
	}
	return api.Unit{Name: name, Known: true, Generation: 3, Target: "launched", States: []api.UnitState{s}, Release: &api.UnitRelease{ID: "r", Generation: 3}}
}

func waiterOfShop(p *cli.Program, names ...unit.Name) *waiter {
	var goals []deploy.Goal
	for _, name := range names {
		goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Name: name, Applied: true, Release: "r"})
	}
	w := newWaiter(p, "apply", goals, 0)
	w.release = &Release{Set: "shop", Released: api.Released{Release: api.Release{ID: "r", Number: 2, State: api.ReleaseInProgress}}}
	return w
}

func TestEachUnitHasOneLine(t *testing.T) {
	screen, now := screentest.New(t, 80, 24), time.Now()
	w := waiterOfShop(programOn(screen), "proxy.service", "db.service", "web.service")
	w.observe(api.Unit{Name: "proxy.service"}, now)
	w.observe(inRelease("web.service", registry.PullReason("web", "fetching")), now)
	w.show(now)
	now = now.Add(12 * time.Second)
	w.observe(inRelease("web.service", downloading), now)
	w.observe(inRelease("db.service", registry.Reason{}), now)
	w.show(now)
	const db, web = "Unit db.service launched on m1", "web    12s  m1: pulling web:2 [=====     ] 600MB/1.2GB  10MB/s"
	screen.Want(db, "", "release 2 of shop: in progress, 1 of 3 done", web, "proxy       waiting for its turn in the release")

	w.release.Release.State, w.release.Release.Failure = api.ReleaseRollingBack, &api.ReleaseFailure{Unit: "web.service", Cause: "bad\n\x1b[2J"}
	w.p.Warn("mind this")
	w.show(now)
	screen.Want(db, "clusterctl: warning: mind this", "", "release 2 of shop: rolling back; web failed: bad  [2J", web)

	w.observe(inRelease("web.service", registry.FailureReason("stopping")), now)
	w.finish(w.open["web.service"], deploy.Outcome{Done: true, Back: true})
	w.show(now)
	screen.Await("web    12s  back at the previous version")
}

func TestWhoGetsLiveLines(t *testing.T) {
	const result, notice = "Unit db.service launched on m1", "waiting for web.service (no answer yet)"
	const lines = "\nrelease 2 of shop: in progress, 1 of 2 done\nweb   0s  no answer yet"
	with := func(name, value string) func(*cli.Program, io.Writer) {
		return func(p *cli.Program, _ io.Writer) {
			p.Getenv = func(asked string) string { return map[string]string{name: value}[asked] }
		}
	}
	for name, tt := range map[string]struct {
		change       func(p *cli.Program, pipe io.Writer)
		screen, pipe string
	}{
		"NO_COLOR":      {with("NO_COLOR", "1"), result + "\n" + lines, ""},
		"TERM=dumb":     {with("TERM", "dumb"), result + "\n" + notice, ""},
		"--quiet":       {func(p *cli.Program, _ io.Writer) { p.Quiet = true }, result, ""},
		"piped results": {func(p *cli.Program, pipe io.Writer) { p.Stdout = pipe }, lines, result + "\n"},
		"piped notes":   {func(p *cli.Program, pipe io.Writer) { p.Stderr = pipe }, result, notice + "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			var pipe strings.Builder
			screen := screentest.New(t, 80, 24)
			p := programOn(screen)
			tt.change(p, &pipe)
			w := waiterOfShop(p, "db.service", "web.service")
			w.observe(inRelease("db.service", registry.Reason{}), time.Now())
			w.notice(time.Now())
			w.show(time.Now())
			if screen.Want(tt.screen); pipe.String() != tt.pipe {
				t.Errorf("the pipe has %q, want %q", &pipe, tt.pipe)
			}
		})
	}
}

func TestInterruptSaysHowToCancelARelease(t *testing.T) {
	for earlier, want := range map[string]bool{api.ReleaseGood: true, api.ReleaseFailed: false} {
		w := waiterOfShop(programOn(screentest.New(t, 80, 24)), "web.service")
		if err := w.observeSet(api.Set{Releases: []api.Release{w.release.Release, {Number: 1, State: earlier}}}); err != nil {
			t.Fatal(err)
		}
		if said := w.interrupted().Error(); strings.HasSuffix(said, "clusterctl rollback --set shop") != want {
			t.Errorf("after a %s release: %s", earlier, said)
		}
	}
}

func TestInterruptOfAWaitWithoutARelease(t *testing.T) {
	screen := screentest.New(t, 80, 24)
	w := newWaiter(programOn(screen), "apply", []deploy.Goal{{Verb: deploy.VerbStart, Name: "web.service", Generation: 3}}, 0)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	updates, ended := make(chan Update), make(chan error, 1)
	go func() { ended <- w.loop(ctx, nil, updates) }()
	updates <- Update{Unit: inRelease("web.service", downloading)}
	screen.Await("600MB/1.2GB")
	_, _ = screen.File.WriteString("^C")
	interrupt()
	w.p.Note("exit %d", cli.ExitCode(<-ended))
	screen.Want("exit 130")
}

func TestPullProgressTakesAnyLine(t *testing.T) {
	for said, want := range map[string]string{
		"a: Pull complete":                        ", a layer is complete",
		"a: Downloading 9MB/1kB":                  " [==========] 9MB/1kB",
		"a: Downloading -1B/2B":                   " [          ] -1B/2B",
		"a: waiting for machine m3: 9MB received": ", 9MB received",
		"a: Downloading soon":                     " [          ] soon",
	} {
		if got := pullProgress(said); got != want {
			t.Errorf("%s: got %q, want %q", said, got, want)
		}
	}
}
