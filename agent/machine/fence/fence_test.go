package fence_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/unit"
)

func newSwitch(t *testing.T) (s *fence.Switch, dir string) {
	t.Helper()
	dir = t.TempDir()
	s, err := fence.New(filepath.Join(dir, "fence"), filepath.Join(dir, "units"), 5*time.Second, time.Hour)
	must(t, err)
	return s, dir
}

func now(t *testing.T) fence.Moment {
	t.Helper()
	now, err := fence.Now()
	must(t, err)
	return now
}

// held asks the machine's own script, which has to agree.
func held(t *testing.T, s *fence.Switch, dir string) bool {
	t.Helper()
	err := exec.Command("/bin/sh", filepath.Join(dir, "fence", "held")).Run()
	if byScript := err == nil; byScript != s.Held() {
		t.Errorf("the switch says %v, its script %v", s.Held(), byScript)
	}
	return s.Held()
}

// TestTheSwitch: it counts from when the machine asked, not from the answer.
func TestTheSwitch(t *testing.T) {
	s, dir := newSwitch(t)
	if held(t, s, dir) {
		t.Error("units may run though the cluster never answered")
	}
	for _, tt := range []struct {
		test string
		do   func() error
		want bool
	}{
		{"a late answer", func() error { return s.Feed(7, now(t)-fence.Moment(11*time.Second)) }, false},
		{"its clusterd stops, too late", func() error { return s.Leave(now(t), false) }, false},
		{"a quick answer", func() error { return s.Feed(7, now(t)-fence.Moment(9*time.Second)) }, true},
		{"its clusterd stops", func() error { return s.Leave(now(t), false) }, true},
		{"the machine goes down", func() error { return s.Leave(now(t), true) }, false},
	} {
		must(t, tt.do())
		if got := held(t, s, dir); got != tt.want {
			t.Errorf("%s: units may run: %v, want %v", tt.test, got, tt.want)
		}
	}
}

func TestPermission(t *testing.T) {
	s, _ := newSwitch(t)
	sure := func() error { return nil }
	allowed := func(want string) {
		t.Helper()
		var names []string
		all, err := s.Allowed()
		for _, u := range all {
			names = append(names, string(u))
		}
		if got := strings.Join(names, " "); err != nil || got != want {
			t.Errorf("allowed: %q, %v; want %q", got, err, want)
		}
	}
	if err := s.Allow("a.service", fence.Permit{Binding: fence.ToMachine}, true, sure); !errors.Is(err, fence.ErrNoLease) {
		t.Errorf("without a lease: %v", err)
	}
	must(t, s.Feed(7, now(t)))
	must(t, s.Allow("a.service", fence.Permit{Binding: fence.ToMachine}, true, sure))
	if err := s.Allow("b.service", fence.Permit{Binding: fence.ToMachine}, true, func() error { s.Lost(); return nil }); !errors.Is(err, fence.ErrNoLease) {
		t.Errorf("with a lease that ran out meanwhile: %v", err)
	}
	allowed("a.service")
	must(t, s.Forbid("a.service"))
	allowed("")
}

// TestToRun: what ended by itself stays ended, and what ended with the lease doesn't.
func TestToRun(t *testing.T) {
	s, dir := newSwitch(t)
	sure := func() error { return nil }
	err := errors.Join(s.Feed(7, now(t)), s.Allow("db.service", fence.Permit{Binding: fence.ToMachine}, true, sure), s.Allow("done.service", fence.Permit{Binding: fence.ToMachine}, true, sure), s.Saw("done.service", false), s.Saw("other.service", false))
	s.Lost()
	if err = errors.Join(err, s.Saw("db.service", false)); err != nil {
		t.Fatal(err)
	}
	again, err := fence.New(filepath.Join(dir, "fence"), filepath.Join(dir, "units"), 5*time.Second, time.Hour)
	must(t, err)
	for _, s := range []*fence.Switch{s, again} {
		if got := s.ToRun(); !slices.Equal(got, []unit.Name{"db.service"}) {
			t.Errorf("to run again: %v, want db.service", got)
		}
	}
}

func TestEndNow(t *testing.T) {
	s, dir := newSwitch(t)
	for _, runs := range []bool{false, true} {
		err := s.EndNow(t.Context(), func(_ context.Context, units ...unit.Name) ([]unit.Name, error) {
			if !runs {
				return nil, nil
			}
			go os.Remove(filepath.Join(dir, "fence", "atonce")) // as the program that systemd starts then does
			return units, nil
		})
		if err != nil {
			t.Errorf("with a service that runs: %v: %v", runs, err)
		}
	}
}

// TestUnits: systemd accepts the units it is given.
func TestUnits(t *testing.T) {
	s, dir := newSwitch(t)
	units, err := filepath.Glob(filepath.Join(dir, "units", "*.service"))
	if err != nil || len(units) != 4 {
		t.Fatalf("units: %v, %v", units, err)
	}
	if out, err := exec.Command("systemd-analyze", append([]string{"verify", "--man=no"}, units...)...).CombinedOutput(); err != nil || strings.Contains(string(out), dir) {
		t.Errorf("systemd says: %v\n%s", err, out)
	}
	for _, name := range []string{"held", "watch", "kill", "timers-watch", "volumes-end"} {
		if out, err := exec.Command("/bin/sh", "-n", filepath.Join(dir, "fence", name)).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
	if got := s.DropIn("db.service", fence.Unbound, 12); got != "[Service]\nEnvironment=CLUSTER_FENCE_TOKEN=12\n" {
		t.Errorf("Fencing=manual needs no more than a token: %s", got)
	}
}

// TestWhatIsOverdueIsKilled: a machine that stood still finds its units overdue.
func TestWhatIsOverdueIsKilled(t *testing.T) {
	s, _ := newSwitch(t)
	must(t, errors.Join(s.Feed(7, now(t)), s.Allow("db.service", fence.Permit{Binding: fence.ToMachine}, true, func() error { return nil })))
	for _, tt := range []struct {
		since time.Duration
		want  string
	}{{9 * time.Second, ""}, {14 * time.Second, ""}, {16 * time.Second, "db.service"}} {
		must(t, s.Feed(7, now(t)-fence.Moment(tt.since)))
		killed, overdue, err := s.KillOverdue(t.Context(), func(_ context.Context, units ...unit.Name) ([]unit.Name, error) {
			return units, nil
		})
		if got := strings.Trim(fmt.Sprint(killed), "[]"); got != tt.want || overdue != (tt.want != "") || err != nil {
			t.Errorf("%v after the last word: killed %q, overdue %v, %v; want %q", tt.since, got, overdue, err, tt.want)
		}
		if s.Ended() != overdue { // else nobody starts it again
			t.Errorf("%v after the last word: noted as ended: %v", tt.since, s.Ended())
		}
	}
}

// Killing that takes long holds up nothing but starts.
func TestKillingHoldsUpNoOne(t *testing.T) {
	s, _ := newSwitch(t)
	sure := func() error { return nil }
	must(t, errors.Join(s.Feed(7, now(t)-fence.Moment(16*time.Second)), s.Allow("a.service", fence.Permit{Binding: fence.ToMachine}, true, sure), s.Allow("b.service", fence.Permit{Binding: fence.ToMachine}, true, sure)))
	killed, _, err := s.KillOverdue(t.Context(), func(_ context.Context, units ...unit.Name) ([]unit.Name, error) {
		if err := errors.Join(s.Saw("a.service", false), s.Feed(7, now(t))); err != nil {
			t.Error(err)
		}
		if err := s.Allow("a.service", fence.Permit{Binding: fence.ToMachine}, true, sure); !errors.Is(err, fence.ErrNoLease) {
			t.Errorf("it may start while it is killed: %v", err)
		}
		return units, nil
	})
	if err != nil || !slices.Equal(killed, []unit.Name{"a.service", "b.service"}) {
		t.Errorf("killed %v, %v", killed, err)
	}
	if err := s.Allow("a.service", fence.Permit{Binding: fence.ToMachine}, true, sure); err != nil {
		t.Error(err)
	}
	if got := s.ToRun(); !slices.Equal(got, []unit.Name{"a.service", "b.service"}) {
		t.Errorf("to run again: %v", got)
	}
}

// TestEndIsNotedFirst: once the service has ended, and its units begin to stop, it is known
// that this was because there was no lease.
func TestEndIsNotedFirst(t *testing.T) {
	s, dir := newSwitch(t)
	must(t, s.Feed(7, now(t)-fence.Moment(11*time.Second)))
	if err := exec.Command("/bin/sh", filepath.Join(dir, "fence", "watch")).Run(); err == nil || !s.Ended() {
		t.Errorf("the service ended with %v; noted: %v", err, s.Ended())
	}
}

// TestTheClusterComesBackInTime: the switch looks for a new lease while there is time to tell
// the watchdog of it, or units would end though the machine is in touch again.
func TestTheClusterComesBackInTime(t *testing.T) {
	s, dir := newSwitch(t)
	must(t, s.Feed(7, now(t)-fence.Moment(9*time.Second)))
	log := filepath.Join(dir, "log")
	for name, text := range map[string]string{
		"systemd-notify": `echo "${2#*=}" | tr '\n' ' ' >>` + log,
		"sleep":          `echo "$1" >>` + log + `; PATH=${PATH#*:} exec sleep "$1"`,
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+text+"\n"), 0o755))
	}
	watch := exec.Command("/bin/sh", filepath.Join(dir, "fence", "watch"))
	watch.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	if err := watch.Run(); err == nil || !s.Ended() {
		t.Errorf("the switch ended with %v, and noted that: %t", err, s.Ended())
	}
	text, err := os.ReadFile(log)
	must(t, err)
	for line := range strings.Lines(string(text)) {
		var due int
		var slept float64
		if _, err := fmt.Sscan(line, &due, &slept); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if limit := float64(due) / 1e6; slept > 0.6*limit {
			t.Errorf("with the watchdog due in %v s, it looks again after %v s", limit, slept)
		}
	}
}

// must ends the test if a step that it depends on fails.
func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
