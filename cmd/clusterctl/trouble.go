package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/registry/api"
)

// trouble is what a person should look at, and the command to begin with.
type trouble struct {
	about, what, next string
	bad               bool // it doesn't work at all
}

// troubleOf says what is wrong with a unit; false when nothing is.
func troubleOf(u api.Unit, now time.Time) (trouble, bool) {
	name := strings.TrimSuffix(string(u.Name), ".service")
	t := trouble{about: name, next: "clusterctl journal " + name}
	var failed, unwell, looping []string
	restarts := uint32(0)
	for _, s := range u.States {
		host := calledOn(&s)
		restarts = max(restarts, s.Restarts)
		switch {
		case s.Active == "failed":
			failed = append(failed, host)
			t.what = endedWith(s)
		case s.Reason != "":
			failed = append(failed, host)
			t.what = s.Reason
		case s.Health == "unhealthy":
			unwell = append(unwell, host)
			t.what = s.HealthReason
		case s.Sub == "auto-restart", s.Restarts >= restartsMany && now.Sub(s.Since) < restartsWithin:
			looping = append(looping, host)
			t.what = endedWith(s)
		}
	}
	say := func(word string, on []string) {
		t.what = strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", word, strings.Join(on, ", "), t.what), ": ")
	}
	switch {
	case u.Broken != "":
		return trouble{name, "its record can't be read: " + u.Broken, "clusterctl cat " + name, true}, true
	case u.Pending != nil:
		return trouble{name, "pending: " + u.Pending.Text, "clusterctl explain " + name, len(u.States) == 0}, true
	case len(failed) > 0:
		say("failed", failed)
		t.bad = true
	case u.Failure != "":
		t.what, t.bad = "its run failed: "+u.Failure, true
	case len(unwell) > 0:
		say("unhealthy", unwell)
		t.bad = true
	case len(looping) > 0:
		say("restarts again and again", looping)
		t.what += fmt.Sprintf(" (%d times so far)", restarts)
	case u.Rollout != nil && u.Rollout.Failed != "":
		t.what, t.next = fmt.Sprintf("version %d was taken back: %s", u.Rollout.Number, u.Rollout.Failed), "clusterctl history "+name
	default:
		return trouble{}, false
	}
	return t, true
}

// A unit that was restarted this often, and this recently, does not count as healthy
// even if it is running.
const (
	restartsMany   = 3
	restartsWithin = 10 * time.Minute
)

// endedWith says how a unit's program ended last, if that is known.
func endedWith(s api.UnitState) string {
	switch {
	case s.OutOfMemory:
		return "out of memory"
	case s.Result == "exit-code" && s.ExitStatus != 0:
		return fmt.Sprintf("exit status %d", s.ExitStatus)
	case s.Result == "success":
		return ""
	}
	return s.Result
}

// machineTrouble says what is wrong with a machine; false when nothing is.
func machineTrouble(m api.Machine) (trouble, bool) {
	t := trouble{about: called(m), what: m.State, next: "clusterctl events " + called(m)}
	if m.Why != "" {
		t.what += ": " + m.Why
	}
	switch {
	case m.State == api.StateDead:
		t.next, t.bad = "bring it back, or if it is gone for good: clusterctl machine remove "+called(m), true
	case m.State == api.StateAway:
		t.next = "start clusterd there, or let its units go: clusterctl machine drain " + called(m)
	case m.MemberFault != "":
		t.what, t.bad = sickNote(m), true
		t.next = "see clusterctl help registry; if it doesn't mend itself, have another machine take over: clusterctl machine demote " + called(m)
	case m.Member && m.Choice == api.Unwilling:
		t.what, t.next = "it has Control=no, and is still a control machine", "add a machine that can take its place: clusterctl token create"
	case m.DiskPercent != 0:
		t.what, t.next = sickNote(m), "make room there; "+doctor.FreeImages
	case m.State == api.StateAlive && m.Why == "" && !m.Damaged:
		return trouble{}, false
	}
	return t, true
}

// troubles are those of a cluster, the worst first.
func troubles(machines []api.Machine, units []api.Unit, now time.Time) []trouble {
	var all []trouble
	for _, m := range machines {
		if t, ok := machineTrouble(m); ok {
			all = append(all, t)
		}
	}
	for _, u := range units {
		if t, ok := troubleOf(u, now); ok {
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b trouble) int {
		switch {
		case a.bad == b.bad:
			return 0
		case a.bad:
			return -1
		}
		return 1
	})
	return all
}
