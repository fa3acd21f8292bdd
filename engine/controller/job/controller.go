package job

import (
	"cmp"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller decides about units that end by themselves, and about timers. All their state is in
// the registry.
//
// A job does its work once each time an operator starts it, that is, once per
// generation. When a machine reports that the run has ended, that is written into the
// unit's record, and from then on the unit is only to be loaded: any agent then leaves
// it as it is, also after a reboot or on another machine.
type Controller struct {
	*state.State

	deadlines map[registry.MachineID]deadline // of drains
	due       time.Time                       // the next of them; zero: none, or this engine doesn't lead
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{State: s, deadlines: map[registry.MachineID]deadline{}}
}

// RecordRun returns the change that records the end of a job's run, or a timer's last run. It has
// no operations if there is nothing to record.
func (js *Controller) RecordRun(u *state.Unit) state.Change {
	finished, kept := js.finish(u), js.keepTrigger(u)
	if len(finished.Ops) > 0 {
		return finished
	}
	return kept
}

// TargetOn is what a unit is to be on a machine that it is placed on.
func (js *Controller) TargetOn(u *state.Unit, id registry.MachineID) registry.Target {
	if u.Finished() || js.Cluster.IsGlobal(u.Name) && js.ranOn(u, id) {
		return registry.Target_LOADED
	}
	return max(u.Record.Target, registry.Target_LOADED)
}

// ranOn says whether a unit that runs on each machine, and is a job, has had its run on
// one of them. The machine's own records show that: there is no record for all machines
// together.
func (js *Controller) ranOn(u *state.Unit, id registry.MachineID) bool {
	if u.Record.Target != registry.Target_LAUNCHED {
		return false
	}
	a := u.Assigned.At(id)
	if a.GetTarget() == registry.Target_LOADED && a.Generation == u.Record.Generation && js.Files.Alike(a.File, u.Record.File) {
		return true
	}
	o := u.Observed.At(id)
	_, ended := js.runEnded(u, id, o)
	return ended && js.runsOnce(u, id, o)
}

// runsOnce reports whether the end of a unit's run is final: the unit is a job, or a compose service
// that has exited by itself.
func (js *Controller) runsOnce(u *state.Unit, id registry.MachineID, o state.Observation) bool {
	if o.Exited {
		return !u.Record.OneOff
	}
	wasJob := js.Files.EndingOf(u.Name, u.Assigned.At(id).GetFile()) >= state.JobOnce
	return (wasJob || o.Generation == u.Record.Generation) && js.Files.IsJob(u)
}

// finish writes that a job has had its run, together with what its machine is to do
// with it.
func (js *Controller) finish(u *state.Unit) state.Change {
	c := state.Change{Unit: u.Name, Note: "job finished"}
	if u.Record.GetTarget() != registry.Target_LAUNCHED || u.Finished() || js.Cluster.IsGlobal(u.Name) {
		return c
	}
	for id, o := range u.Observed.All() {
		failure, ended := js.runEnded(u, id, o)
		if !ended || !js.runsOnce(u, id, o) {
			continue
		}
		next := proto.CloneOf(u.Record)
		next.Finished, next.Failure = next.Generation, failure
		a := u.Assigned.At(id)
		if before := next.Rollout.GetBefore(); o.Generation < next.Generation && registry.SameText(before, a) {
			next.Rollout = nil // this run says nothing about the new version
		}
		if failure != "" {
			c.Note, c.Reason = "job failed", failure
		}
		c.Put(registry.UnitKey(u.Name), next, u.Modified)
		if a.GetTarget() == registry.Target_LAUNCHED && a.Generation == next.Generation {
			loaded := proto.CloneOf(a.Assignment)
			loaded.Target = registry.Target_LOADED
			c.Machine = id
			c.Put(registry.AssignmentKey(id, u.Name), loaded, a.Modified)
		}
		return c
	}
	return c
}

// AwaitsEnd says that a unit is to go to another machine, and the one it leaves may still
// run it. The last run of a job or timer is known only once the unit is gone there; other
// units wait if they must not run twice.
func (js *Controller) AwaitsEnd(u *state.Unit, d placement.Decision) bool {
	if len(d.On) != 1 || u.Record.Target != registry.Target_LAUNCHED || u.Finished() {
		return false
	}
	if a := u.Assigned.At(d.On[0]); a.GetTarget() == registry.Target_LAUNCHED {
		return false
	}
	fencing := js.Cluster.FencingOf(u.Name)
	for id := range u.Assigned.All() {
		if id != d.On[0] && js.Machines.MayRun(id, u.Name, fencing) {
			return !js.Cluster.IsGlobal(u.Name) && (fencing > unit.FencingNone || u.IsTimer() || js.Files.IsJob(u))
		}
	}
	return js.Machines.RunsApart(u, d.On[0], fencing)
}

// runEnded says whether a machine has reported the end of a unit's run for its present
// generation, and why the run failed, if it did. Success counts even if the machine has
// gone since then. A failure doesn't: the run may have been cut off with the machine.
func (js *Controller) runEnded(u *state.Unit, id registry.MachineID, o state.Observation) (failure string, ended bool) {
	if o.Observed == nil || o.Generation < registry.RunGeneration(u.Record) || o.Generation > u.Record.Generation {
		return "", false
	}
	file := u.Record.File
	if o.Generation < u.Record.Generation { // the run began before a change that asks for no further one
		file = u.Assigned.At(id).GetFile()
	}
	switch {
	case registry.Origin(o.Origin).Precedes(js.OriginOn(u, id)):
		return "", false
	case o.Gone:
		return "", o.Result == "success" || o.Exited
	case !js.Files.Alike(o.File, file):
		return "", false
	case o.Active == "inactive":
		return "", o.Reason == "" && (o.Result == "" || o.Result == "success")
	case o.Active == "failed" && !cutOff(o) && js.Machines.IsCurrent(id, o):
		isFinal := js.Machines.ByID[id].Away == nil && js.Files.EndingOf(u.Name, file) != state.JobAgain
		return cmp.Or(o.Reason, o.Result, "failed"), isFinal
	}
	return "", false
}

// cutOff says that a run was ended from outside, as by a machine that goes down.
func cutOff(o state.Observation) bool {
	return o.Result == "signal" && syscall.Signal(o.ExitStatus) == syscall.SIGTERM
}
