//go:build machine

//test:inside TestDriverOnSystemd
package systemd

// These tests need systemd as process 1 of a machine that may be spoiled.
// functional/ runs them on a lab machine.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// rig is a driver with what its Watch told last.
type rig struct {
	*Driver
	t    *testing.T
	mu   sync.Mutex
	seen map[unit.Name]agent.Status
}

func newRig(t *testing.T) *rig {
	r := &rig{Driver: New(Config{Log: slog.New(slog.DiscardHandler)}), t: t, seen: map[unit.Name]agent.Status{}}
	ctx, cancel := context.WithCancel(t.Context())
	var done sync.WaitGroup
	done.Go(func() {
		for ctx.Err() == nil {
			err := r.Watch(ctx, func(u unit.Name, s agent.Status) {
				r.mu.Lock()
				defer r.mu.Unlock()
				r.seen[u] = s
			})
			if ctx.Err() == nil {
				t.Logf("watch: %v", err)
				<-time.After(50 * time.Millisecond)
			}
		}
	})
	t.Cleanup(func() { cancel(); done.Wait(); r.Close() })
	return r
}

// file makes u known and returns its file's text.
func (r *rig) track(u unit.Name) {
	r.t.Helper()
	if _, err := r.Observe(r.t.Context(), []unit.Name{u}); err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() {
		ctx := context.Background()
		for _, v := range []agent.Verb{agent.Stop, agent.ResetFailed, agent.Remove, agent.Gone} {
			if err := r.Do(ctx, agent.Request{Action: agent.Action{Verb: v, Unit: u}}); err != nil {
				r.t.Errorf("clean up: %v", err)
			}
		}
	})
}

func (r *rig) do(u unit.Name, verbs ...agent.Verb) {
	r.t.Helper()
	for _, v := range verbs {
		must(r.t, r.Do(r.t.Context(), agent.Request{Action: agent.Action{Verb: v, Unit: u}}))
	}
}

func (r *rig) put(u unit.Name, text string) {
	r.t.Helper()
	must(r.t, r.Do(r.t.Context(), agent.Request{Action: agent.Action{Verb: agent.Write, Unit: u, File: []byte(text)}}))
}

func (r *rig) await(u unit.Name, what string, ok func(agent.Status) bool) agent.Status {
	r.t.Helper()
	deadline := time.Now().Add(10 * time.Second)
	for {
		r.mu.Lock()
		s := r.seen[u]
		r.mu.Unlock()
		if ok(s) {
			return s
		}
		if time.Now().After(deadline) {
			r.t.Fatalf("waited for %s to be %s, last seen %+v", u, what, s)
		}
		<-time.After(5 * time.Millisecond)
	}
}

func show(t *testing.T, u unit.Name, property string) string {
	t.Helper()
	out, err := exec.Command("systemctl", "show", "--value", "-p", property, "--", string(u)).Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

func service(command string, more ...string) string {
	return "[Service]\n" + strings.Join(more, "\n") + "\nExecStart=" + command + "\n"
}

// barrier returns a command line that runs until open is called.
func barrier(t *testing.T) (command string, open func()) {
	file, err := os.CreateTemp("/run", "drv-barrier")
	must(t, err)
	must(t, file.Close())
	open = func() { _ = os.Remove(file.Name()) } // it may be open already
	t.Cleanup(open)
	return "/bin/sh -c 'while [ -e " + file.Name() + " ]; do sleep 0.05; done'", open
}

func TestJoinedStartRunsAJobOnce(t *testing.T) {
	const u = "drv-joined.service"
	r := newRig(t)
	r.track(u)
	command, open := barrier(t)
	runs := t.TempDir() + "/runs"
	r.put(u, service(command, "Type=oneshot", "ExecStartPost=/bin/sh -c 'echo run >>"+runs+"'"))
	must(t, exec.Command("systemctl", "start", "--no-block", u).Run())
	r.await(u, "starting", func(s agent.Status) bool { return s.Active == "activating" })
	time.AfterFunc(200*time.Millisecond, open)
	for _, when := range []string{"during", "after"} {
		must(t, r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Start, Unit: u, Awaits: true}}))
		if got, err := os.ReadFile(runs); string(got) != "run\n" {
			t.Errorf("joined %s its run: got %q, %v; want one run", when, got, err)
		}
	}
}

func TestJournalKnowsAFinishedJob(t *testing.T) {
	r := newRig(t)
	for u, command := range map[unit.Name]string{
		`drv\x2dended@a.service`: "/bin/true", "drv-ended-badly.service": "/bin/false",
	} {
		r.track(u)
		r.put(u, service(command, "Type=oneshot"))
		for run := range 2 {
			asked := time.Now()
			before, err := LastFinished(t.Context(), u)
			must(t, err)
			startErr := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Start, Unit: u}})
			after, err := LastFinished(t.Context(), u)
			must(t, err)
			if before.After(asked) || after.After(asked) != (command == "/bin/true") {
				t.Errorf("%s, run %d at %v (%v): finished at %v, then at %v", u, run, asked, startErr, before, after)
			}
		}
	}
}

func TestLifeOfAUnit(t *testing.T) {
	for _, u := range []unit.Name{"drv-life.service", `drv\x2dlife@a\x2db:1.service`} {
		t.Run(string(u), func(t *testing.T) {
			r := newRig(t)
			r.track(u)
			r.put(u, service("/bin/sleep 1001"))
			r.do(u, agent.Start)
			s := r.await(u, "active", func(s agent.Status) bool { return s.Active == "active" && s.MainPID != 0 })
			if s.Load != "loaded" || s.Sub != "running" || s.MainStart.IsZero() || s.Since.IsZero() || s.Result != "success" {
				t.Errorf("status %+v", s)
			}
			if got := show(t, u, "MainPID"); got != fmt.Sprint(s.MainPID) {
				t.Errorf("MainPID %s, seen %d", got, s.MainPID)
			}
			if found, err := newRig(t).Observe(t.Context(), []unit.Name{u}); err != nil || found[u].Status != s {
				t.Errorf("clusterd that starts now finds %+v, %v", found[u].Status, err)
			}
			r.do(u, agent.Stop, agent.ResetFailed)
			r.put(u, service("/bin/sleep 1002"))
			r.do(u, agent.Check, agent.Start)
			if got := show(t, u, "ExecStart"); !strings.Contains(got, "1002") {
				t.Errorf("old text runs: %s", got)
			}
			if got := show(t, u, "NeedDaemonReload"); got != "no" {
				t.Errorf("NeedDaemonReload=%s", got)
			}
			pid := show(t, u, "MainPID")
			r.do(u, agent.Restart)
			if show(t, u, "MainPID") == pid {
				t.Error("restart kept the PID")
			}
			r.do(u, agent.Stop, agent.Remove)
			r.await(u, "unloaded", func(s agent.Status) bool { return !s.Loaded() })
			if r.begun.Load() != 0 {
				t.Errorf("%d reloads", r.begun.Load())
			}
		})
	}
}

// TestNewFileThatSystemdDidNotSee: on kernels before 6.13 a file may come without its
// directory's time changing, as here by force.
func TestNewFileThatSystemdDidNotSee(t *testing.T) {
	r := newRig(t)
	for _, u := range []unit.Name{"drv-seen.service", "drv-late.service", "drv-later.service"} {
		r.track(u)
	}
	r.put("drv-seen.service", service("/bin/sleep 1001"))
	r.do("drv-seen.service", agent.Start)
	unseen := func(u unit.Name, text string) {
		t.Helper()
		before, err := os.Stat(r.unitDir)
		must(t, err)
		r.put(u, text)
		must(t, os.Chtimes(r.unitDir, before.ModTime(), before.ModTime()))
	}
	unseen("drv-late.service", service("/bin/sleep 1002"))
	if out, err := exec.Command("systemctl", "start", "drv-late.service").CombinedOutput(); err == nil {
		t.Fatalf("systemd sees the file by itself, so this test shows nothing: %s", out)
	}
	r.do("drv-late.service", agent.Start)
	unseen("drv-later.service", "[Unit]\nRequires=drv-late.service\n"+service("/bin/sleep 1003"))
	r.do("drv-later.service", agent.Start)
}

func TestNewTextRunsThoughAnotherUnitNamesIt(t *testing.T) {
	r := newRig(t)
	r.track("drv-main.service")
	r.track("drv-side.service")
	r.put("drv-main.service", service("/bin/sleep 1001"))
	r.put("drv-side.service", "[Unit]\nWants=drv-main.service\nAfter=drv-main.service\n"+service("/bin/sleep 1003"))
	r.do("drv-side.service", agent.Start)
	r.await("drv-main.service", "active", func(s agent.Status) bool { return s.Active == "active" })
	r.do("drv-main.service", agent.Stop, agent.ResetFailed)
	r.put("drv-main.service", service("/bin/sleep 1002"))
	r.do("drv-main.service", agent.Check, agent.Start)
	if got := show(t, "drv-main.service", "ExecStart"); !strings.Contains(got, "1002") {
		t.Errorf("old text runs: %s", got)
	}
	if r.begun.Load() != 1 {
		t.Errorf("%d reloads, want 1", r.begun.Load())
	}
}

// Nothing waits between a stop and the next write, so this relies on systemd to drop a unit at once.
func TestChangesInARowRunEachTextAndReloadOnlyIfNamed(t *testing.T) {
	r := newRig(t)
	const changes = 3
	change := func(u unit.Name) {
		for i := range changes {
			command := fmt.Sprint("/bin/sleep 200", i)
			r.do(u, agent.Stop, agent.ResetFailed)
			r.put(u, service(command))
			r.do(u, agent.Check, agent.Start)
			if got := show(t, u, "ExecStart"); !strings.Contains(got, command) {
				t.Errorf("%s runs %s, want %s", u, got, command)
			}
		}
	}
	r.track("drv-row.service")
	r.track("drv-after.service")
	change("drv-row.service")
	if got := r.begun.Load(); got != 0 {
		t.Errorf("%d reloads for a unit that no other names", got)
	}
	r.put("drv-after.service", "[Unit]\nAfter=drv-row.service\n"+service("/bin/sleep 1003"))
	r.do("drv-after.service", agent.Start)
	change("drv-row.service")
}

func TestStopTellsWhatItTakesAlong(t *testing.T) {
	r := newRig(t)
	r.track("drv-base.service")
	r.put("drv-base.service", service("/bin/sleep 1001"))
	units := map[unit.Name]string{
		"drv-bound.service":  "BindsTo=drv-base.service",
		"drv-needs.service":  "Requires=drv-bound.service",
		"drv-part.service":   "PartOf=drv-base.service",
		"drv-wants.service":  "Wants=drv-base.service",
		"drv-ended.service":  "Requires=drv-base.service",
		"drv-idle@1.service": "BindsTo=drv-base.service",
	}
	for u, how := range units {
		r.track(u)
		r.put(u, "[Unit]\n"+how+"\nAfter=drv-base.service\n"+service("/bin/sleep 1002"))
	}
	delete(units, "drv-idle@1.service")
	for u := range units {
		r.do(u, agent.Start)
	}
	r.do("drv-ended.service", agent.Stop)
	var along []unit.Name
	err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Stop, Unit: "drv-base.service"}, Dependents: func(units []unit.Name) error { along = units; return nil }})
	must(t, err)
	slices.Sort(along)
	if got, want := fmt.Sprint(along), "[drv-bound.service drv-needs.service drv-part.service]"; got != want {
		t.Errorf("it takes along %s, want %s", got, want)
	}
}

// TestStopOutlastsAStartForAnother: a unit that requires this one and starts while it stops
// makes systemd start it again in place of that stop. It is stopped anyway.
func TestStopOutlastsAStartForAnother(t *testing.T) {
	r := newRig(t)
	base, needs := unit.Name("drv-slow.service"), unit.Name("drv-needy.service")
	r.track(base)
	r.track(needs)
	wait, open := barrier(t)
	r.put(base, service("/bin/sleep 1001", "ExecStop="+wait, "ExecStop=/bin/sleep 1"))
	r.put(needs, "[Unit]\nRequires=drv-slow.service\nAfter=drv-slow.service\n"+service("/bin/sleep 1002"))
	r.do(base, agent.Start)
	stopped := make(chan error, 1)
	go func() {
		stopped <- r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Stop, Unit: base}})
	}()
	r.await(base, "stopping", func(s agent.Status) bool { return s.Active == "deactivating" })
	if out, err := exec.Command("systemctl", "start", "--no-block", string(needs)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	open()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	if is := show(t, base, "ActiveState"); is != "inactive" {
		t.Errorf("it is %s, want inactive", is)
	}
}

// TestNextClusterdKnowsThatAJobEndedWell: a clusterd was killed while it stopped a job.
// Whether that had done its work by then, the next one learns from systemd.
func TestNextClusterdKnowsThatAJobEndedWell(t *testing.T) {
	work, finish := barrier(t)
	const handler = `/bin/bash -c 'trap "exit 0" TERM; sleep 1001 & wait'`
	for _, run := range []struct {
		name, before, command string
		want                  bool
	}{
		{"did its work", "", work, true},
		{"was cut off, and ended with 0", "", handler, false},
		{"was cut off, and had done its work the time before", "/bin/sleep 0.2", handler, false},
	} {
		t.Run(run.name, func(t *testing.T) {
			u := unit.Name("drv-worker.service")
			first := newRig(t)
			first.track(u)
			if run.before != "" {
				first.put(u, service(run.before, "Type=oneshot"))
				first.do(u, agent.Start, agent.ResetFailed)
			}
			first.put(u, service(run.command, "Type=oneshot"))
			ctx, kill := context.WithCancel(t.Context())
			err := first.Do(ctx, agent.Request{Action: agent.Action{Verb: agent.Start, Unit: u}, Begun: kill})
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("start that nobody awaits any more: %v", err)
			}
			first.await(u, "at work", func(s agent.Status) bool { return s.Active == "activating" })
			if run.command == work {
				finish()
				first.await(u, "at its end", func(s agent.Status) bool { return !s.Loaded() || s.Active == "inactive" })
			} else {
				first.do(u, agent.Stop)
			}
			next, ended := newRig(t), false
			next.track(u)
			must(t, next.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Stop, Unit: u}, Ended: func() { ended = true }}))
			if ended != run.want {
				t.Errorf("it counts as a job that did its work: %t, want %t", ended, run.want)
			}
		})
	}
}

func TestSidekickFollowsItsUnit(t *testing.T) {
	r := newRig(t)
	main, side := unit.Name("drv-lead.service"), unit.Name("drv-kick.service")
	r.track(main)
	r.track(side)
	r.put(main, service("/bin/sleep 1001"))
	err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Write, Unit: side, WantedBy: []unit.Name{main, "multi-user.target"},
		File: []byte("[Unit]\nBindsTo=drv-lead.service\nAfter=drv-lead.service\n" + service("/bin/sleep 1002"))}})
	must(t, err)
	active := func(s agent.Status) bool { return s.Active == "active" }
	inactive := func(s agent.Status) bool { return s.Active == "" || s.Active == "inactive" }
	for range 2 {
		r.do(main, agent.Start)
		r.await(side, "started with its unit", active)
		r.do(main, agent.Stop)
		r.await(side, "stopped with its unit", inactive)
	}
	if _, err := os.Lstat("/run/systemd/system/multi-user.target.wants/drv-kick.service"); err == nil {
		t.Error("the machine's own target pulls it in")
	}
	r.do(side, agent.Remove)
	if _, err := os.Lstat("/run/systemd/system/drv-lead.service.wants"); err == nil {
		t.Error("its link is left behind")
	}
}

// TestLinksAreSeenByUnitsInMemory: what leads is in systemd's memory before
// its sidekick comes, and stays there after that has gone.
func TestLinksAreSeenByUnitsInMemory(t *testing.T) {
	r := newRig(t)
	main, other, side := unit.Name("drv-led.service"), unit.Name("drv-names.service"), unit.Name("drv-late.service")
	for _, u := range []unit.Name{main, other, side} {
		r.track(u)
	}
	r.put(main, service("/bin/sleep 1001"))
	r.put(other, "[Unit]\nAfter=drv-led.service\n"+service("/bin/sleep 1002"))
	r.do(main, agent.Start)
	r.do(other, agent.Start)
	text := []byte("[Unit]\nPartOf=drv-led.service\n" + service("/bin/sleep 1003"))
	active := func(s agent.Status) bool { return s.Active == "active" }
	for _, late := range []agent.Action{
		{Verb: agent.Write, Unit: side, File: text, WantedBy: []unit.Name{main}},
		{Verb: agent.Write, Unit: side, File: text, RequiredBy: []unit.Name{main}},
	} {
		must(t, r.Do(t.Context(), agent.Request{Action: late}))
		r.do(main, agent.Stop, agent.Start)
		r.await(side, "started with its unit", active)
	}
	before := r.begun.Load()
	if err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Write, Unit: side, File: text, RequiredBy: []unit.Name{main}}}); err != nil || r.begun.Load() != before {
		t.Errorf("nothing new: %v, %d reloads", err, r.begun.Load()-before)
	}
	r.do(main, agent.Stop)
	r.do(side, agent.Remove)
	r.do(main, agent.Start)
	if before += 1; r.begun.Load() != before {
		t.Errorf("%d reloads, want %d", r.begun.Load(), before)
	}
}

// TestLinksAreSeenAfterNoAnswer: systemd does not answer when a sidekick was
// written or removed. The file is not written again, but its links are seen.
func TestLinksAreSeenAfterNoAnswer(t *testing.T) {
	r := newRig(t)
	main, side := unit.Name("drv-mute.service"), unit.Name("drv-kept.service")
	r.track(main)
	r.track(side)
	const often = "[Unit]\nStartLimitIntervalSec=0\n" // they start more than five times in ten seconds
	r.put(main, often+service("/bin/sleep 1001"))
	r.put("drv-holds.service", "[Unit]\nAfter=drv-mute.service\n"+service("/bin/sleep 1002"))
	r.track("drv-holds.service")
	r.do(main, agent.Start)
	r.do("drv-holds.service", agent.Start)
	unanswered, cancel := context.WithCancel(t.Context())
	cancel()
	text := []byte(often + "PartOf=drv-mute.service\n" + service("/bin/sleep 1003"))
	active := func(s agent.Status) bool { return s.Active == "active" }
	inactive := func(s agent.Status) bool { return s.Active == "" || s.Active == "inactive" }
	another := func() *Driver {
		d := New(Config{Log: slog.New(slog.DiscardHandler)})
		t.Cleanup(d.Close)
		return d
	}
	for _, tt := range []struct {
		name string
		next agent.Verb
		by   *Driver
		link agent.Action
	}{
		{"then checked", agent.Check, r.Driver, agent.Action{WantedBy: []unit.Name{main}}},
		{"then started", agent.Start, r.Driver, agent.Action{RequiredBy: []unit.Name{main}}},
		{"then checked by another clusterd", agent.Check, another(), agent.Action{WantedBy: []unit.Name{main}}},
		{"then started by another clusterd", agent.Start, another(), agent.Action{RequiredBy: []unit.Name{main}}},
	} {
		write := tt.link
		write.Verb, write.Unit, write.File = agent.Write, side, text
		if err := r.Do(unanswered, agent.Request{Action: write}); !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: %v", tt.name, err)
		}
		if s := r.files(side); string(s.File) != string(text) {
			t.Fatalf("%s: not written", tt.name)
		}
		must(t, tt.by.Do(t.Context(), agent.Request{Action: agent.Action{Verb: tt.next, Unit: side}}))
		r.do(side, agent.Stop)
		r.do(main, agent.Stop)
		r.await(side, "stopped", inactive)
		r.do(main, agent.Start)
		r.await(side, "started with its unit, "+tt.name, active)
		r.do(main, agent.Stop)
		r.await(side, "stopped", inactive)
		if err := r.Do(unanswered, agent.Request{Action: agent.Action{Verb: agent.Remove, Unit: side}}); !errors.Is(err, context.Canceled) {
			t.Fatalf("%s: %v", tt.name, err)
		}
		r.do(side, agent.Remove)
		before := r.begun.Load()
		r.do(main, agent.Start) // it required the other one
		r.do(side, agent.Remove)
		if r.begun.Load() != before {
			t.Errorf("%s: %d reloads for nothing", tt.name, r.begun.Load()-before)
		}
	}
}

func TestFailuresSayWhy(t *testing.T) {
	r := newRig(t)
	for _, tt := range []struct{ name, text, want string }{
		{"drv-exit.service", service("/bin/sh -c 'exit 3'", "Type=oneshot"), "drv-exit.service failed: exit-code 3"},
		{"drv-pre.service", service("/bin/sleep 9", "ExecStartPre=/bin/false"), "drv-pre.service failed: exit-code"},
		{"drv-time.service", service("/bin/sleep 9", "Type=oneshot", "TimeoutStartSec=200ms"), "drv-time.service failed: timeout"},
		{"drv-none.service", service("/no/such/program", "Type=exec"), "drv-none.service failed: exit-code 203"},
		{"drv-bad.service", "[Service]\nType=simple\n", "drv-bad.service failed: Unit drv-bad.service has a bad unit file setting; see systemd-analyze verify"},
	} {
		u := unit.Name(tt.name)
		r.track(u)
		r.put(u, tt.text)
		err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Start, Unit: u}})
		var failure *agent.Failure
		if !errors.As(err, &failure) || !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s", u, err, tt.want)
		}
	}
	r.track("drv-need.service")
	r.put("drv-need.service", "[Unit]\nRequires=drv-missing.service\nAfter=drv-missing.service\n"+service("/bin/sleep 9"))
	err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Start, Unit: "drv-need.service"}})
	var missing *agent.Missing
	if !errors.As(err, &missing) || missing.Unit != "drv-missing.service" {
		t.Errorf("a required unit that isn't there: %v", err)
	}
	err = r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Check, Unit: "drv-bad.service"}})
	var failure *agent.Failure
	if !errors.As(err, &failure) || !strings.Contains(err.Error(), "systemd-analyze verify") {
		t.Errorf("check: %v", err)
	}
}

func TestHangingStartIsGivenUpAndStopped(t *testing.T) {
	r := newRig(t)
	u := unit.Name("drv-hang.service")
	r.track(u)
	r.put(u, service("/bin/sleep 9", "ExecStartPre=/bin/sleep 1000", "TimeoutStartSec=0"))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- r.Do(ctx, agent.Request{Action: agent.Action{Verb: agent.Start, Unit: u}}) }()
	r.await(u, "starting", func(s agent.Status) bool { return s.Active == "activating" })
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("start: %v", err)
	}
	r.do(u, agent.Stop)
	r.await(u, "stopped", func(s agent.Status) bool { return s.Active == "" || s.Active == "inactive" || s.Active == "failed" })
}

func TestNameTaken(t *testing.T) {
	r := newRig(t)
	for path, u := range map[string]unit.Name{
		"/etc/systemd/system/drv-mine.service":  "drv-mine.service",
		"/etc/systemd/system/drv-tmpl@.service": "drv-tmpl@1.service",
	} {
		must(t, os.WriteFile(path, []byte(service("/bin/true")), 0o644))
		defer func() { _ = os.Remove(path) }()
		states, err := r.Observe(t.Context(), []unit.Name{u})
		if err != nil || states[u].Taken != path {
			t.Errorf("%s: taken by %q, %v", u, states[u].Taken, err)
		}
		if err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Write, Unit: u, File: []byte("x")}}); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: written: %v", u, err)
		}
	}
}

func TestSystemdAndBusRestart(t *testing.T) {
	r := newRig(t)
	u := unit.Name("drv-calm.service")
	r.track(u)
	r.put(u, service("/bin/sleep 1001"))
	r.do(u, agent.Start)
	pid := r.await(u, "active", func(s agent.Status) bool { return s.MainPID != 0 }).MainPID
	if out, err := exec.Command("systemctl", "daemon-reexec").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	deadline := time.Now().Add(10 * time.Second)
	for {
		states, err := r.Observe(t.Context(), []unit.Name{u})
		if err == nil && states[u].MainPID == pid && states[u].Active == "active" {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("after daemon-reexec: %+v, %v", states[u].Status, err)
		}
		<-time.After(20 * time.Millisecond)
	}
	if out, err := exec.Command("systemctl", "kill", "-s", "KILL", string(u)).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	s := r.await(u, "killed", func(s agent.Status) bool { return s.Active == "failed" })
	if s.Result != "signal" || s.ExitStatus != 9 {
		t.Errorf("status %+v", s)
	}
}

// TestReloadOfSystemd: systemd forgets all its units for a moment then, and
// reports that. What runs is not seen as stopped, and what ended is seen as ended.
func TestReloadOfSystemd(t *testing.T) {
	r := newRig(t)
	const running = 150 // more than systemd reports in one go
	units := make([]unit.Name, running)
	for i := range units {
		units[i] = unit.Name(fmt.Sprintf("drv-reload@%d.service", i))
		r.track(units[i])
		r.put(units[i], service("/bin/sleep 1001"))
	}
	for _, u := range units {
		r.do(u, agent.Start)
	}
	failed := unit.Name("drv-reload-failed.service")
	r.track(failed)
	r.put(failed, service("/bin/false", "Type=oneshot"))
	if err := r.Do(t.Context(), agent.Request{Action: agent.Action{Verb: agent.Start, Unit: failed}}); err == nil {
		t.Fatal("it did not fail")
	}
	before := map[unit.Name]agent.Status{}
	for _, u := range units {
		before[u] = r.await(u, "active", func(s agent.Status) bool { return s.Active == "active" && s.MainPID != 0 && s.Sub == "running" })
	}
	for range 3 {
		if out, err := exec.Command("systemctl", "daemon-reload").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for deadline := time.Now().Add(time.Second); time.Now().Before(deadline); <-time.After(50 * time.Millisecond) {
			states, err := r.Observe(t.Context(), units)
			must(t, err)
			for _, u := range units {
				if s := states[u].Status; s != before[u] {
					t.Fatalf("%s was %+v, is seen as %+v", u, before[u], s)
				}
			}
		}
		r.await(failed, "failed still", func(s agent.Status) bool { return s.Active == "failed" && s.Result == "exit-code" })
	}
	must(t, exec.Command("systemctl", "kill", "-s", "KILL", string(units[running-1])).Run())
	r.await(units[running-1], "killed", func(s agent.Status) bool { return s.Active == "failed" && s.MainPID == 0 })
}

func TestTools(t *testing.T) {
	r := newRig(t)
	u := unit.Name("drv-tools.service")
	r.track(u)
	r.put(u, "[Unit]\nDescription=Says hello\n"+service("/bin/sh -c 'echo hello from inside; exec sleep 1000'"))
	r.do(u, agent.Start)
	var out bytes.Buffer
	if exit, err := r.tools.Status(t.Context(), u, &out); exit != 0 || err != nil || !strings.Contains(out.String(), "Active: active") {
		t.Errorf("status: %d, %v\n%s", exit, err, out.String())
	}
	deadline := time.Now().Add(10 * time.Second)
	for !strings.Contains(out.String(), "hello from inside") && time.Now().Before(deadline) {
		out.Reset()
		must(t, r.tools.Journal(t.Context(), u, api.JournalOptions{Lines: 10, Output: "cat"}, &out))
	}
	if !strings.Contains(out.String(), "hello from inside") {
		t.Errorf("journal: %s", out.String())
	}
	r.do(u, agent.Stop)
	out.Reset()
	if exit, _ := r.tools.Status(t.Context(), u, &out); exit != 3 {
		t.Errorf("status of a stopped unit: %d\n%s", exit, out.String())
	}
	if r.Stopping(t.Context()) {
		t.Error("the machine is said to go down")
	}
	if v, err := r.Version(t.Context()); err != nil || v == "" {
		t.Errorf("version %q, %v", v, err)
	}
}

// TestAgentOnSystemd runs the whole agent over a registry in memory.
func TestAgentOnSystemd(t *testing.T) {
	const units = 100
	const me = registry.MachineID("11111111111111111111111111111111")
	store, dir := mem.New(mem.Options{}), t.TempDir()
	text := []byte(service("/bin/sleep 10%i"))
	ops := []registry.Op{
		{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: "c1", Epoch: 1})},
		{Key: registry.FileKey(unit.HashOf(text)), Value: text},
	}
	for i := range units {
		a := &registry.Assignment{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Generation: 1}
		ops = append(ops, registry.Op{Key: registry.AssignmentKey(me, name(i)), Value: registry.Encode(a)})
	}
	if _, err := store.Commit(t.Context(), nil, ops); err != nil {
		t.Fatal(err)
	}
	run := func() (stop func()) {
		d := New(Config{Log: slog.New(slog.DiscardHandler)})
		a, err := agent.New(agent.Config{Store: store, Manager: d, ID: me, Machine: &registry.Machine{Hostname: "m1"},
			Incarnation: "boot1", RunDir: dir, Stopping: d.Stopping, Log: slog.New(slog.DiscardHandler)})
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- a.Run(ctx) }()
		return func() {
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			d.Close()
		}
	}
	begin := time.Now()
	stop := run()
	first := awaitAll(t, store, me, units, func(o *registry.Observed) bool { return o.Active == "active" && o.MainPid != 0 && o.Generation == 1 })
	t.Logf("%d units active and told after %v", units, time.Since(begin))
	stop()
	stop = run()
	second := awaitAll(t, store, me, units, func(o *registry.Observed) bool { return o.Active == "active" })
	for u, pid := range first {
		if second[u] != pid {
			t.Errorf("%s had PID %d, has %d", u, pid, second[u])
		}
	}
	begin = time.Now()
	ops = nil
	for i := range units {
		a := &registry.Assignment{Target: registry.Target_GONE, Generation: 2}
		ops = append(ops, registry.Op{Key: registry.AssignmentKey(me, name(i)), Value: registry.Encode(a)})
	}
	if _, err := store.Commit(t.Context(), nil, ops); err != nil {
		t.Fatal(err)
	}
	awaitAll(t, store, me, units, func(o *registry.Observed) bool { return o.Gone })
	t.Logf("%d units gone and told after %v", units, time.Since(begin))
	stop()
	if left, err := os.ReadDir("/run/systemd/system"); err != nil || strings.Contains(fmt.Sprint(left), "drv-many") {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func name(i int) unit.Name { return unit.Name(fmt.Sprintf("drv-many@%d.service", i)) }

func awaitAll(t *testing.T, store *mem.Store, me registry.MachineID, units int, ok func(*registry.Observed) bool) map[string]uint32 {
	t.Helper()
	deadline := time.Now().Add(60 * time.Second)
	for {
		s, err := store.Range(t.Context(), registry.Prefix(registry.ObservedOf(me)))
		must(t, err)
		pids, last := map[string]uint32{}, ""
		for _, rec := range s.Records {
			o, err := registry.Decode[registry.Observed](rec)
			must(t, err)
			if ok(o) {
				pids[rec.Key] = o.MainPid
			} else {
				last = fmt.Sprintf("%s: %v", rec.Key, o)
			}
		}
		if len(pids) == units {
			return pids
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d units are as awaited; one that is not: %s", len(pids), units, last)
		}
		<-time.After(20 * time.Millisecond)
	}
}
