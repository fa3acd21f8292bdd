package attention

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/machinecmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

// Problem is what a person should look at, and the command to begin with.
type Problem struct {
	About, What, Next string
	Bad               bool // it doesn't work at all
}

// OfUnit says what is wrong with a unit; false when nothing is.
func OfUnit(u api.Unit, now time.Time) (Problem, bool) {
	name := strings.TrimSuffix(string(u.Name), ".service")
	t := Problem{About: name, Next: "clusterctl journal " + name}
	var failed, unwell, looping []string
	restarts := uint32(0)
	for _, s := range u.States {
		host := output.MachineOf(&s)
		restarts = max(restarts, s.Restarts)
		switch {
		case s.Active == "failed":
			failed = append(failed, host)
			t.What = endedWith(s)
		case s.Reason != "":
			failed = append(failed, host)
			t.What = s.Reason
		case s.Health == "unhealthy":
			unwell = append(unwell, host)
			t.What = s.HealthReason
		case s.Sub == "auto-restart", s.Restarts >= restartsMany && now.Sub(s.Since) < restartsWithin:
			looping = append(looping, host)
			t.What = endedWith(s)
		}
	}
	say := func(word string, on []string) {
		t.What = strings.TrimSuffix(fmt.Sprintf("%s on %s: %s", word, strings.Join(on, ", "), t.What), ": ")
	}
	switch {
	case u.Broken != "":
		return Problem{name, "its record can't be read: " + u.Broken, "clusterctl cat " + name, true}, true
	case u.Pending != nil:
		return Problem{name, "pending: " + u.Pending.Text, "clusterctl explain " + name, len(u.States) == 0}, true
	case len(failed) > 0:
		say("failed", failed)
		t.Bad = true
	case u.Failure != "":
		t.What, t.Bad = "its run failed: "+u.Failure, true
	case len(unwell) > 0:
		say("unhealthy", unwell)
		t.Bad = true
	case len(looping) > 0:
		say("keeps restarting", looping)
		t.What += fmt.Sprintf(" (%d times so far)", restarts)
	case u.Rollout != nil && u.Rollout.Failed != "":
		t.What, t.Next = fmt.Sprintf("version %d was rolled back: %s", u.Rollout.Number, u.Rollout.Failed), "clusterctl history "+name
	default:
		return Problem{}, false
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

// OfMachine says what is wrong with a machine; false when nothing is.
func OfMachine(m api.Machine) (Problem, bool) {
	t := Problem{About: output.MachineName(m), What: m.State, Next: "clusterctl events " + output.MachineName(m)}
	if m.Why != "" {
		t.What += ": " + m.Why
	}
	switch {
	case m.State == api.StateDead:
		t.Next, t.Bad = "bring it back, or if it is permanently gone: clusterctl machine remove "+output.MachineName(m), true
	case m.State == api.StateAway:
		t.Next = "start clusterd there, or move its units away: clusterctl machine drain " + output.MachineName(m)
	case m.MemberFault != "":
		t.What, t.Bad = machinecmd.SickNote(m), true
		t.Next = "see clusterctl help registry; if it doesn't recover, let another machine take over: clusterctl machine demote " + output.MachineName(m)
	case m.Member && m.Choice == api.Unwilling:
		t.What, t.Next = "it has Control=no, and is still a control machine", "add a machine that can take its place: clusterctl token create"
	case m.DiskPercent != 0:
		t.What, t.Next = machinecmd.SickNote(m), "free disk space there; "+doctor.FreeImages
	case m.State == api.StateAlive && m.Why == "" && !m.Damaged:
		return Problem{}, false
	}
	return t, true
}

// List are those of a cluster, the worst first.
func List(machines []api.Machine, units []api.Unit, now time.Time) []Problem {
	var all []Problem
	for _, m := range machines {
		if t, ok := OfMachine(m); ok {
			all = append(all, t)
		}
	}
	for _, u := range units {
		if t, ok := OfUnit(u, now); ok {
			all = append(all, t)
		}
	}
	slices.SortStableFunc(all, func(a, b Problem) int {
		switch {
		case a.Bad == b.Bad:
			return 0
		case a.Bad:
			return -1
		}
		return 1
	})
	return all
}

func PrintNext(p *cli.Program, t Problem) {
	colour := p.Colours()
	fmt.Fprintf(p.Stdout, "\n%s %s\n  next: %s\n", colour.In(output.Bold, t.About), colour.In(t.Colour(), strings.Map(output.Printable, t.What)), t.Next)
}

func (t Problem) Colour() string {
	if t.Bad {
		return output.Red
	}
	return output.Orange
}
