package deploy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Verb is a change that can be waited for.
type Verb string

// The verbs, named as clusterctl's commands.
const (
	VerbLoad    Verb = "load"
	VerbStart   Verb = "start"
	VerbRestart Verb = "restart"
	VerbStop    Verb = "stop"
	VerbUnload  Verb = "unload"
	VerbDestroy Verb = "destroy"
	VerbMove    Verb = "move"
)

// Goal is what a verb promises of one unit.
type Goal struct {
	Verb       Verb
	Typed      string // the command, if it has a different name
	Applied    bool   // it is part of an apply, which says so
	Name       unit.Name
	Generation uint64             // of the change that was asked for
	To         registry.MachineID // of a move
	Revision   registry.Revision  // of a move: when it was asked for
	Seen       bool               // the change was seen in the unit: from then on a missing unit means it was destroyed
	Back       *api.Rollout       // the change was taken back; nil: it wasn't
	Release    string             // the ID of the release that makes the change; see Admit
	Restores   bool               // that release is a rollback, which runs no jobs
	Replaces   unit.Hash          // the text that the change replaces; empty: none, or not known

	submitted bool // the release doesn't start the unit
}

// Outcome is how far a goal is. When it is done, Err or Line says how.
type Outcome struct {
	Done    bool
	Line    string // for the user
	Err     error
	Waiting string             // what is still to come, while it is not done
	Machine registry.MachineID // where it failed, when it did on a machine
	At      time.Time          // when its run ended there; zero: not known
	Unsure  bool               // done answers an older change; believe it only if no other answer follows soon
	Queued  bool               // it waits for others
	Back    bool               // done, and the unit is back at its previous version

	// Settling says that all its copies serve the new version, which is still watched.
	Settling bool
	// Unchecked says that a settling copy has neither passed a health check nor reported that it is ready.
	Unchecked bool

	// Cause is Err without the command, the unit, the machine and the advice. Hostname is that of Machine.
	Cause, Hostname string
	// Undone says that the unit has its previous text again, although no failed rollout was seen.
	Undone bool
}

// Evaluate says how far the goal is, given the unit as it is now. It is called
// again whenever the unit changes.
func (g Goal) Evaluate(u api.Unit) Outcome {
	switch g.Verb {
	case VerbDestroy:
		return g.judgeDestroy(u)
	case VerbMove:
		return g.judgeMove(u)
	}
	switch {
	case g.submitted:
		return Outcome{Done: true}
	case g.Seen && u.Known && u.Generation < g.Generation:
		return g.failed(api.ExitFailed, "%s destroyed and submitted it again meanwhile", cmp.Or(u.Who, "someone"))
	case !u.Known && !g.Seen, u.Known && u.Generation < g.Generation:
		return Outcome{Waiting: "the change to arrive"}
	case !u.Known || u.Target == "gone":
		return g.failed(api.ExitFailed, "it was destroyed meanwhile by %s", cmp.Or(u.Who, "someone"))
	case u.Generation > g.Generation && g.superseded(u):
		return g.failed(api.ExitFailed, "%s made it %s meanwhile", cmp.Or(u.Who, "someone"), u.Target)
	}
	if u.Overlay { // nobody waits for a machine that has it only for the ingress
		u.States = slices.DeleteFunc(slices.Clone(u.States), func(s api.UnitState) bool { return s.ForIngress })
	}
	switch g.Verb {
	case VerbUnload:
		return g.judgeUnload(u)
	case VerbStop:
		return g.judgeStop(u)
	}
	o := g.judgeRollout(u, g.judgeRaise(u))
	if o.Done && o.Err == nil && g.isUndone(u) {
		return g.undone(u)
	}
	return o
}

// isUndone reports whether a later change has brought the replaced text back. That is how a manual
// rollback looks, and also an automatic one that yet another change has followed.
func (g Goal) isUndone(u api.Unit) bool {
	return g.Back == nil && g.Replaces != "" && u.Hash == g.Replaces && u.Generation > g.Generation
}

func (g Goal) undone(u api.Unit) Outcome {
	o := g.failed(api.ExitWentBack, "the previous version was restored meanwhile; see clusterctl history %s", u.Name)
	o.Cause = "the previous version was restored meanwhile"
	o.Undone = true
	return o
}

// superseded says whether a later change asks for something else.
func (g Goal) superseded(u api.Unit) bool {
	switch g.Verb {
	case VerbStart, VerbRestart:
		return u.Target != "launched"
	case VerbLoad:
		return u.Target == "inactive"
	case VerbStop:
		return u.Target == "launched"
	default:
		return u.Target != "inactive"
	}
}

func (g Goal) failed(exit int, format string, args ...any) Outcome {
	cause := fmt.Sprintf(format, args...)
	return Outcome{Done: true, Cause: cause, Err: problem(exit, "%s %s: %s", g.Command(), g.Name, cause)}
}

func (g Goal) judgeDestroy(u api.Unit) Outcome {
	switch {
	case !u.Known && len(u.States) == 0:
		return Outcome{Done: true, Line: fmt.Sprintf("Destroyed %s", g.Name)}
	case g.Seen && u.Known && u.Generation < g.Generation: // and submitted again since
		return Outcome{Done: true, Line: fmt.Sprintf("Destroyed %s", g.Name)}
	case u.Known && u.Target != "gone" && u.Generation > g.Generation:
		return g.failed(api.ExitFailed, "%s submitted it again meanwhile", cmp.Or(u.Who, "someone"))
	case len(u.States) == 0:
		return Outcome{Waiting: "the engine to forget it"}
	}
	return g.stopping(u, u.States...)
}

// stopping is the outcome while some copies have yet to stop.
func (g Goal) stopping(u api.Unit, copies ...api.UnitState) Outcome {
	var places []string
	for i := range copies {
		if !AwaitsStop(u, &copies[i]) {
			return Outcome{Waiting: describeAll(copies)}
		}
		places = append(places, copies[i].Called())
	}
	return Outcome{Waiting: "its turn to stop on " + strings.Join(places, ", "), Queued: true}
}

// AwaitsStop says that a copy is to stop, and that the leader has not told its machine yet. That
// lasts while the units after it are stopping.
func AwaitsStop(u api.Unit, s *api.UnitState) bool {
	isUntold := s.Assigned == api.TargetLaunched && s.Generation < u.Generation
	return isUntold && u.Target != api.TargetLaunched && s.MachineIs == api.StateAlive
}

func (g Goal) judgeUnload(u api.Unit) Outcome {
	if len(u.States) == 0 {
		return Outcome{Done: true, Line: fmt.Sprintf("Unit %s inactive", g.Name)}
	}
	for i := range u.States {
		if s := &u.States[i]; s.Assigned != "loaded" || !s.Reported || s.Done < g.Generation {
			return g.stopping(u, u.States...)
		}
	}
	return Outcome{Done: true, Line: fmt.Sprintf("Unit %s inactive; it stays loaded on %s, as other units there require it", g.Name, u.States[0].Called())}
}

func (g Goal) judgeStop(u api.Unit) Outcome {
	var places, dead []string
	for i := range u.States {
		s := &u.States[i]
		stopped := s.Active == "inactive" || s.Active == "failed"
		if s.MachineIs == api.StateDead { // it may never answer
			dead = append(dead, s.Called())
			continue
		}
		if rule, _, _ := registry.CutRefusal(s.Reason); rule == registry.RuleNameTaken {
			continue // the unit on that machine is the machine's own
		}
		switch {
		case s.Reported && s.Done >= g.Generation && s.Reason != "" && !stopped && s.Assigned != "gone":
			return g.failedOn(s, s.Reason)
		case s.Assigned == "loaded" && s.AwaitsRestore():
		case !s.Reported || !stopped, s.Assigned == "loaded" && s.Done < g.Generation:
			return g.stopping(u, *s)
		}
		places = append(places, s.Called())
	}
	switch {
	case len(dead) > 0:
		line := fmt.Sprintf("Unit %s stopped; should %s come back, it stays stopped there", g.Name, strings.Join(dead, ", "))
		return Outcome{Done: true, Line: line}
	case len(places) == 0:
		return Outcome{Done: true, Line: fmt.Sprintf("Unit %s stopped; it is on no machine", g.Name)}
	}
	return Outcome{Done: true, Line: fmt.Sprintf("Unit %s stopped on %s", g.Name, strings.Join(places, ", "))}
}

// judgeRaise is for load, start and restart.
func (g Goal) judgeRaise(u api.Unit) Outcome {
	var on []*api.UnitState
	for i := range u.States {
		if s := &u.States[i]; s.Assigned == "launched" || s.Assigned == "loaded" {
			on = append(on, s)
		}
	}
	if len(on) == 0 && u.Finished && u.Failure == "" {
		return Outcome{Done: true, Line: fmt.Sprintf("Unit %s has done its work", g.Name)}
	}
	if len(on) == 0 && u.Overlay {
		return Outcome{Done: true, Line: fmt.Sprintf("Unit %s %s; as an overlay network, it goes to the machines of its members", g.Name, u.Target)}
	}
	if len(on) == 0 {
		return g.judgePending(u)
	}
	if p := u.Pending; p != nil && p.Generation >= g.Generation && p.KeepsVersion {
		return g.failed(api.ExitUnplaced, "%s\nthe new version starts by itself once a machine fits; to cancel: clusterctl rollback %s", p.Text, g.Name)
	}
	if (u.Finished || g.Verb == VerbLoad) && AwaitsRun(u) { // no start is to be waited for
		return Outcome{Done: true, Line: fmt.Sprintf("Unit %s gets its new version when its run has ended", g.Name)}
	}
	var places []string
	for _, s := range on {
		if Refusal(s) != "" && s.Done >= g.Generation && u.Pending != nil {
			return g.judgePending(u) // it stays there because there is no better place
		}
		o := g.judgeState(s)
		if !o.Done && s.MachineIs == api.StateDead && u.Pending != nil {
			return g.judgePending(u) // it is to leave there, and nowhere else fits
		}
		if !o.Done || o.Err != nil {
			return o
		}
		places = append(places, s.Called())
	}
	what, version := "launched", ""
	if g.Verb == VerbLoad && on[0].Assigned == "loaded" { // a load never lowers the target
		what = "loaded"
	}
	if g.Applied && u.Version > 0 {
		version = fmt.Sprintf(" (version %d)", u.Version)
	}
	return Outcome{Done: true, Line: fmt.Sprintf("Unit %s %s on %s%s", g.Name, what, strings.Join(places, ", "), version)}
}

func (g Goal) judgePending(u api.Unit) Outcome {
	if u.Pending == nil {
		if len(u.States) > 0 {
			return Outcome{Waiting: describeAll(u.States)}
		}
		return Outcome{Waiting: "a machine to be chosen"}
	}
	if u.Pending.Generation < g.Generation {
		return Outcome{Waiting: "an engine to decide"} // that may have been for a reason that is gone
	}
	lines := []string{fmt.Sprintf("%s %s: not placed: %s", g.Command(), g.Name, cmp.Or(u.Pending.Text, "no reason given"))}
	for _, r := range u.Pending.Refusals {
		machines := slices.Clone(r.Names)
		for _, m := range r.Machines[min(len(r.Names), len(r.Machines)):] {
			machines = append(machines, m.Short())
		}
		if r.Others > 0 {
			machines = append(machines, fmt.Sprintf("and %d more", r.Others))
		}
		lines = append(lines, fmt.Sprintf("  %s: %s (%s)", r.Rule, r.Detail, strings.Join(machines, " ")))
	}
	if slices.ContainsFunc(u.Pending.Refusals, func(r api.Refusal) bool { return r.Rule == registry.RuleNameTaken }) {
		// Machines don't report when they give a name back.
		lines = append(lines, fmt.Sprintf("once a machine no longer uses the name itself: clusterctl %s %s", g.Verb, g.Name))
	}
	lines = append(lines, fmt.Sprintf("it starts by itself once one fits; to cancel: clusterctl unload %s", g.Name))
	if g.Verb == VerbLoad {
		lines[len(lines)-1] = fmt.Sprintf("it is loaded by itself once one fits; to cancel: clusterctl unload %s", g.Name)
	}
	return Outcome{
		Done: true, Err: problem(api.ExitUnplaced, "%s", strings.Join(lines, "\n")),
		Waiting: "a machine to be chosen", Cause: "not placed: " + cmp.Or(u.Pending.Text, "no reason given"),
	}
}

// judgeState says how far a unit is on the machine it is assigned to.
func (g Goal) judgeState(s *api.UnitState) Outcome {
	switch {
	case !s.Reported || s.Done < g.Generation || s.Generation < g.Generation:
		return Outcome{Waiting: Describe(s)}
	case Refusal(s) != "":
		return Outcome{Waiting: Describe(s)} // the engine looks for another machine
	case s.Cause().Kind == registry.KindOvertaken && s.Active == "inactive": // it may be started again
		o := g.failedOn(s, s.Reason)
		o.Waiting = Describe(s)
		o.Unsure = true
		return o
	case s.Cause().Kind == registry.KindOvertaken && s.Active == "activating": // it is started again
		return Outcome{Waiting: Describe(s)}
	case s.Cause().Kind == registry.KindOvertaken && s.Active == "active":
		return Outcome{Done: true}
	case s.Reason != "" && s.Reason != s.Result:
		return g.failedOn(s, s.Reason)
	case s.Reason != "":
		return g.failedOn(s, result(s))
	case g.Verb == VerbLoad:
		return Outcome{Done: true}
	}
	started := *s // as with systemctl, a start does not wait for health; a watch does
	started.Health = ""
	started.Ingress = ""
	started.Frozen = false
	switch state := StateOf(started); {
	case state.Serves(), state == registry.InstanceFinished: // as a oneshot is
		return Outcome{Done: true}
	case state == registry.InstanceFailed, s.Result != "success" && s.Result != "":
		return g.failedOn(s, result(s))
	}
	return Outcome{Waiting: Describe(s)}
}

// Refusal says why the machine refuses the unit; empty if it doesn't.
func Refusal(s *api.UnitState) string {
	rule, detail, _ := registry.CutRefusal(s.Reason)
	switch rule {
	case registry.RuleNameTaken:
		return "has the name for itself in " + detail
	case registry.RuleNoPath:
		return "has no " + detail + ", which its container binds"
	case registry.RuleMissing:
		return "has no " + detail + ", which it requires"
	}
	return detail
}

func (g Goal) failedOn(s *api.UnitState, why string) Outcome {
	o := g.failed(api.ExitFailed, "on %s: %s; see clusterctl journal %s", s.Called(), why, g.Name)
	o.Machine = s.Machine
	o.Hostname = s.Hostname
	o.Cause = why
	if s.Active == "failed" {
		o.At = s.Since
	}
	return o
}

// result is how a unit ended, in systemd's words. A status of 0 says nothing:
// then another of its processes failed.
func result(s *api.UnitState) string {
	text := activity(s) + ", result " + cmp.Or(s.Result, "unknown")
	if s.ExitStatus != 0 {
		text += fmt.Sprintf(", exit status %d", s.ExitStatus)
	}
	return text
}

func activity(s *api.UnitState) string {
	if s.Sub == "" || s.Sub == s.Active {
		return s.Active
	}
	return s.Active + " (" + s.Sub + ")"
}

// The words for [api.UnitState.NotListening] and [api.UnitState.ListenerOverdue].
const (
	NotListening    = "it does not accept connections yet"
	ListenerOverdue = "it accepts no connections, although its previous run did; if that is intended, restart it once"
)

// Describe says where a unit is and what it is doing there.
func Describe(s *api.UnitState) string {
	text := s.Called() + ": " + cmp.Or(activity(s), s.Reason, "not begun yet")
	if activity(s) != "" && s.Reason != "" {
		text += ", " + s.Reason
	}
	if s.Ingress != "" {
		text += ", " + s.Ingress
	}
	if s.WatchReason != "" {
		text += ", " + s.WatchReason
	}
	if s.NotListening && s.Ingress == "" {
		text += ", " + NotListening
	}
	if s.MachineIs != "" && s.MachineIs != "alive" {
		text += ", the machine is " + s.MachineIs
	}
	return text
}

func describeAll(states []api.UnitState) string {
	var all []string
	for i := range states {
		all = append(all, Describe(&states[i]))
	}
	return strings.Join(all, "; ")
}

// Place is a machine as fleet's column MACHINE shows it: the beginning of its id and its address.
func Place(s *api.UnitState, full bool) string {
	id := s.Machine.Short()
	if full {
		id = string(s.Machine)
	}
	if s.Address == "" {
		return id
	}
	return id + "/" + s.Address
}

// ActiveState returns a unit's worst state among all its machines.
func ActiveState(u api.Unit) string {
	if len(u.States) == 0 && u.Failure != "" {
		return "failed" // a job that is on no machine any more
	}
	order := []string{"failed", "inactive", api.Unknown, "deactivating", "activating", "maintenance", "reloading", "refreshing", "active"}
	worst := len(order)
	for _, s := range u.States {
		if s.Unclaimed || s.Assigned == api.TargetGone && len(u.States) > 1 {
			continue
		}
		at := slices.Index(order, s.Active)
		if at < 0 {
			at = 1 // not reported yet
		}
		worst = min(worst, at)
	}
	if worst == len(order) {
		return "inactive"
	}
	return order[worst]
}

// Runs says whether a unit is running on a machine, and not between two failures.
func Runs(u api.Unit) bool {
	return slices.ContainsFunc(u.States, func(s api.UnitState) bool {
		return s.Active != "" && s.Active != api.Unknown && s.Active != "inactive" && s.Active != "failed" && s.Sub != "auto-restart"
	})
}

// Wanted says whether a unit is to be on a machine.
func Wanted(u api.Unit) bool { return u.Target == "loaded" || u.Target == "launched" }

// problem is an error with an exit code.
func problem(exit int, format string, args ...any) error {
	return &api.Problem{Exit: exit, Message: fmt.Sprintf(format, args...)}
}
