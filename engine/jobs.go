package engine

import (
	"cmp"
	"syscall"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// jobs decides about units that end by themselves, and about timers. All their state is in
// the registry.
//
// A job does its work once each time an operator starts it, that is, once per
// generation. When a machine reports that the run has ended, that is written into the
// unit's record, and from then on the unit is only to be loaded: any agent then leaves
// it as it is, also after a reboot or on another machine.
type jobs struct {
	cluster  *placement.Cluster
	machines *machines
	files    *files
	restore  *restore
}

// targetOn is what a unit is to be on a machine that it is placed on.
func (js *jobs) targetOn(u *unitEntry, id registry.MachineID) registry.Target {
	if u.finished() || js.cluster.IsGlobal(u.name) && js.ranOn(u, id) {
		return registry.Target_LOADED
	}
	return max(u.rec.Target, registry.Target_LOADED)
}

// ranOn says whether a unit that runs on each machine, and is a job, has had its run on
// one of them. The machine's own records show that: there is no record for all machines
// together.
func (js *jobs) ranOn(u *unitEntry, id registry.MachineID) bool {
	if u.rec.Target != registry.Target_LAUNCHED {
		return false
	}
	a := u.assigned.at(id)
	if a.GetTarget() == registry.Target_LOADED && a.Generation == u.rec.Generation && js.files.alike(a.File, u.rec.File) {
		return true
	}
	_, ended := js.runEnded(u, id, u.observed.at(id))
	return ended && js.files.isJob(u)
}

// finish writes that a job has had its run, together with what its machine is to do
// with it.
func (js *jobs) finish(u *unitEntry) change {
	c := change{unit: u.name, note: "job finished"}
	if u.rec.GetTarget() != registry.Target_LAUNCHED || u.finished() || js.cluster.IsGlobal(u.name) {
		return c
	}
	for id, o := range u.observed.all() {
		failure, ended := js.runEnded(u, id, o)
		if !ended || !js.files.isJob(u) {
			continue
		}
		next := proto.CloneOf(u.rec)
		next.Finished, next.Failure = next.Generation, failure
		if failure != "" {
			c.note, c.reason = "job failed", failure
		}
		c.put(registry.UnitKey(u.name), next, u.modified)
		if a := u.assigned.at(id); a.GetTarget() == registry.Target_LAUNCHED && a.Generation == next.Generation {
			loaded := proto.CloneOf(a.Assignment)
			loaded.Target = registry.Target_LOADED
			c.machine = id
			c.put(registry.AssignmentKey(id, u.name), loaded, a.modified)
		}
		return c
	}
	return c
}

// awaitsEnd says that a unit is to go to another machine, and the one it leaves may still
// run it. The last run of a job or timer is known only once the unit is gone there; other
// units wait if they must not run twice.
func (js *jobs) awaitsEnd(u *unitEntry, d placement.Decision) bool {
	if len(d.On) != 1 || u.rec.Target != registry.Target_LAUNCHED || u.finished() {
		return false
	}
	if a := u.assigned.at(d.On[0]); a.GetTarget() == registry.Target_LAUNCHED {
		return false
	}
	options := js.cluster.Unit(u.name).Options
	for id := range u.assigned.all() {
		if id != d.On[0] && js.machines.mayRun(id, options.Fencing) {
			return !options.Global && (options.Fencing > unit.FencingNone || u.isTimer() || js.files.isJob(u))
		}
	}
	return js.machines.runsApart(u, d.On[0], options.Fencing)
}

// runEnded says whether a machine has reported the end of a unit's run for its present
// generation, and why the run failed, if it did. Success counts even if the machine has
// gone since then. A failure doesn't: the run may have been cut off with the machine.
func (js *jobs) runEnded(u *unitEntry, id registry.MachineID, o observation) (failure string, ended bool) {
	if o.Observed == nil || o.Generation != u.rec.Generation {
		return "", false
	}
	switch {
	case registry.Origin(o.Origin).Precedes(js.restore.originOn(u, id)):
		return "", false
	case o.Gone:
		return "", o.Result == "success"
	case !js.files.alike(o.File, u.rec.File):
		return "", false
	case o.Active == "inactive":
		return "", o.Reason == "" && (o.Result == "" || o.Result == "success")
	case o.Active == "failed" && !cutOff(o) && js.machines.isCurrent(id, o) && js.machines.byID[id].away == nil && js.files.endingOf(u.name, u.rec.File) != jobAgain:
		return cmp.Or(o.Reason, o.Result, "failed"), true
	}
	return "", false
}

// cutOff says that a run was ended from outside, as by a machine that goes down.
func cutOff(o observation) bool {
	return o.Result == "signal" && syscall.Signal(o.ExitStatus) == syscall.SIGTERM
}
