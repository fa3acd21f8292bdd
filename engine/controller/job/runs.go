package job

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// deadline is the time from which a drain ends the runs on its machine.
type deadline struct {
	at        time.Time
	hasPassed bool
}

// Attach implements [controller.Controller].
func (js *Controller) Attach(h *controller.Hooks) {
	h.DescribeUnit.Add(func(u *state.Unit, is *placement.Unit) { is.RunsJob = js.runsJob(u) })
	h.MachineEvent.Add(js.noteDeadline)
	h.BeginPass.Add(js.passDeadlines)
	h.Pause.Add(func() { js.due = time.Time{} })
	h.Deadline.Add(func() time.Time { return js.due })
}

func (js *Controller) noteDeadline(m *state.Machine, e registry.Event, _ time.Time) {
	if e.Key != registry.SettingsKey(m.ID) {
		return
	}
	if js.deadlines[m.ID].hasPassed {
		js.Queue.MarkAll(js.Cluster.Units(m.ID))
	}
	delete(js.deadlines, m.ID)
	if ms := m.Settings.GetDrainDeadlineUnixMs(); ms != 0 && m.Settings.Drain {
		js.deadlines[m.ID] = deadline{at: time.UnixMilli(ms)}
	}
}

func (js *Controller) passDeadlines(now time.Time) {
	js.due = time.Time{}
	for id, d := range js.deadlines {
		switch {
		case d.hasPassed:
		case now.Before(d.at):
			js.due = state.Earlier(js.due, d.at)
		default:
			js.deadlines[id] = deadline{at: d.at, hasPassed: true}
			js.Queue.MarkAll(js.Cluster.Units(id))
		}
	}
}

// runsJob reports whether a unit is in a run that a planned move has to wait for.
func (js *Controller) runsJob(u *state.Unit) bool {
	if u.Record == nil {
		return false
	}
	for id, a := range u.Assigned.All() {
		o := u.Observed.At(id)
		mayWait := a.Live() && js.Machines.IsCurrent(id, o) && !js.deadlines[id].hasPassed
		switch {
		case !mayWait:
		case u.IsTimer():
			if o.Sub == "running" && js.Machines.ByID[id].Drained() && js.startsPlainService(u, id) {
				return true
			}
		case isAtWork(o.Observed) && js.Files.EndingOf(u.Name, a.File) >= state.JobOnce:
			return true
		}
	}
	return false
}

// startsPlainService reports whether a timer's service is a job only because the timer starts it.
func (js *Controller) startsPlainService(timer *state.Unit, id registry.MachineID) bool {
	f := js.fileOf(timer)
	if f == nil {
		return false
	}
	name, _ := f.Activated(timer.Name)
	service := js.Records.Unit(name)
	if service.Assigned.At(id).GetTarget() != registry.Target_LOADED {
		return false
	}
	f = js.fileOf(service)
	return f != nil && f.MayEnd() && !f.IsJob()
}

// fileOf returns nil for a file that is missing or can't be read.
func (js *Controller) fileOf(u *state.Unit) *unit.File {
	return state.Parse(u.Name, js.Records.Text(unit.Hash(u.Record.GetFile()))).Runs
}

// isAtWork reports whether a job is in the middle of a run. One that waits for a retry is not.
func isAtWork(o *registry.Observed) bool {
	return (o.Active == "activating" || o.Active == "deactivating") && o.Sub != "auto-restart"
}

// SparesOnLeaving reports whether a machine that has to give a unit up lets a run finish first.
func (js *Controller) SparesOnLeaving(u *state.Unit, id registry.MachineID) bool {
	moves := u.Wanted(js.Cluster) && u.Assigned.At(id).GetGeneration() >= u.Record.Generation
	return !js.deadlines[id].hasPassed && (moves || registry.SparesRun(u.Record))
}

// WaitsTooLong reports whether a machine keeps a leaving unit for a run that is no longer to be spared.
func (js *Controller) WaitsTooLong(u *state.Unit, id registry.MachineID) bool {
	a := u.Assigned.At(id)
	spares := a.GetTarget() == registry.Target_GONE && a.SparesRun && u.Record != nil
	return spares && u.Observed.At(id).Cause().Kind == registry.KindRun && !js.SparesOnLeaving(u, id)
}

// Running returns the assignment under which a launched job is at work, if that run also counts for
// the job's present generation. The machine keeps it until the run has ended. Otherwise it returns nil.
func (js *Controller) Running(u *state.Unit, id registry.MachineID) *registry.Assignment {
	a := u.Assigned.At(id)
	o := u.Observed.At(id)
	isSameRun := a.GetGeneration() >= registry.RunGeneration(u.Record) && a.GetGeneration() < u.Record.Generation
	if !isSameRun || !a.Live() || a.Target != registry.Target_LAUNCHED {
		return nil
	}
	if js.TargetOn(u, id) != registry.Target_LAUNCHED || js.Files.EndingOf(u.Name, a.File) < state.JobOnce {
		return nil
	}
	isCurrent := js.Machines.IsCurrent(id, o)
	hasFailed := isCurrent && (o.Generation >= a.Generation || o.Restarts > 0 || o.Sub == "auto-restart")
	if hasFailed { // its next attempt gets the new version
		return nil
	}
	return a.Assignment
}
