package agent

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func timersDir(runDir string) string { return filepath.Join(runDir, "timers") }

// trackTimer takes in what an assignment says of a timer's past. One that is on each machine
// has none but that of its machine, which systemd keeps.
func (a *Agent) trackTimer(u unit.Name, r *registry.Assignment) {
	switch {
	case u.Type() != "timer" || r.Target == registry.Target_GONE:
	case r.Global:
		a.schedules.Forget(u)
	default:
		a.schedules.Track(u, r.Timer, r.LastTriggerUnixUs)
	}
}

// timerStart returns how a timer is to be started for a new generation; nil for all else.
func (a *Agent) timerStart(u unit.Name, want Desired, f *unit.File) *schedule.Start {
	if u.Type() != "timer" || f == nil || want.Target != registry.Target_LAUNCHED {
		return nil
	}
	return a.schedules.Plan(u, f.Timer(u), want.Generation, time.Now())
}

// withSchedule adds to a timer's drop-in what lets it continue.
func withSchedule(dropIn []byte, start *schedule.Start) []byte {
	if start == nil || start.DropIn == "" {
		return dropIn
	}
	if len(dropIn) == 0 {
		dropIn = []byte(dropInNote)
	}
	return slices.Concat(dropIn, []byte(start.DropIn))
}

// resumeTimer makes the steps that start a timer continue its schedule.
func (a *Agent) resumeTimer(u unit.Name, m *managed, steps []Action, f *unit.File) {
	start := a.timerStart(u, *m.want, f)
	if start == nil || !Fresh(*m.want, a.observed(u, m)) {
		return
	}
	for i, s := range steps {
		switch s.Verb {
		case Write:
			steps[i].DropIn = withSchedule(s.DropIn, start)
		case Start, Restart:
			steps[i].Schedule = start
		}
	}
}

// withInterruptions makes the steps of a unit that leaves the machine note which runs of timers
// they cut short. A timer that moves stops its own service, once it can't start it any more:
// only then is it known whether the run is to be repeated, and the two never overlap.
func (a *Agent) withInterruptions(u unit.Name, m *managed, steps []Action) []Action {
	service, underWay := a.schedules.Service(u)
	if m.want.TimerMoves && service != "" && len(steps) > 1 && a.leavesWithTimer(service, underWay) {
		stop := Action{Verb: Stop, Unit: service, Desired: *m.want, Reason: "its timer moves"}
		steps = slices.Insert(steps, len(steps)-1, stop)
	}
	for i, s := range steps {
		if s.Verb != Stop {
			continue
		}
		if len(a.schedules.TimersOf(s.Unit)) > 0 {
			steps[i].Interrupts = func(yes bool) { a.interrupt(s.Unit, yes) }
		}
		if a.schedules.AnyUnderWay() {
			steps[i].Along = func(units []unit.Name) error {
				for _, other := range units {
					a.interrupt(other, true)
				}
				return nil
			}
		}
	}
	return steps
}

// leavesWithTimer says whether a service runs here only when its timer starts it.
func (a *Agent) leavesWithTimer(service unit.Name, underWay bool) bool {
	m := a.units[service]
	if m == nil || m.want == nil { // the machine's own, or gone already
		return underWay
	}
	return m.want.Target != registry.Target_LAUNCHED
}

// interrupt notes for the timers of a service that its run is cut short, or that it wasn't after all.
func (a *Agent) interrupt(service unit.Name, yes bool) {
	var at time.Time
	if yes {
		at = time.Now()
	}
	for _, timer := range a.schedules.TimersOf(service) {
		a.schedules.Interrupt(timer, at)
	}
}

// noteShutdown tells a run that ends because the machine goes down from one that is done. It
// may ask the service manager, so it is not for the loop.
func (a *Agent) noteShutdown(ctx context.Context, u unit.Name, s Status) {
	timers, ended := a.schedules.TimersOf(u), !running(s.Active)
	if u.Type() == "timer" {
		timers, ended = []unit.Name{u}, s.Sub != "running"
	}
	for _, timer := range timers {
		if _, underWay := a.schedules.Service(timer); underWay && ended && a.Stopping(ctx) {
			a.schedules.Interrupt(timer, time.Now())
		}
	}
}

// reportTimer adds to a timer's report where it stands, and when it elapses next. It returns
// whether a run has just ended: should the machine die before that is written, the run is repeated.
func (a *Agent) reportTimer(u unit.Name, m *managed, o *registry.Observed) (runEnded bool) {
	if u.Type() != "timer" {
		return false
	}
	m.triggered = max(m.triggered, micros(m.state.LastTrigger))
	o.LastTriggerUnixUs = m.triggered
	_, underWay := a.schedules.Service(u)
	if o.Timer = a.schedules.Observe(u, a.sight(u, m)); o.Timer != nil {
		o.LastTriggerUnixUs = o.Timer.TriggeredUnixUs
	}
	if running(o.Active) {
		o.NextTriggerUnixUs = micros(m.state.NextTrigger)
	}
	return underWay && !o.Timer.Unfinished()
}

// sight is what the service manager shows of a timer and its service.
func (a *Agent) sight(u unit.Name, m *managed) schedule.Observation {
	s := schedule.Observation{
		Changed: micros(m.state.Since), Triggered: micros(m.state.LastTrigger), Running: m.state.Sub == "running",
		Leaving: m.want == nil || m.want.TimerMoves && !m.gone,
	}
	if s.Changed == 0 { // systemd has forgotten it
		s.Changed = time.Now().UnixMicro()
	}
	if e, _ := a.ledger.get(u); running(m.state.Active) && !m.working {
		s.Generation = e.Done
	}
	if f, err := unit.Parse(string(u), m.source); err == nil && m.source != nil {
		s.Service, _ = f.Activated(u)
	}
	s.HeldBack = a.Fence != nil && s.Service != "" && a.Fence.HoldsBack(s.Service)
	if service := a.units[s.Service]; service != nil {
		s.Running = s.Running || running(service.state.Active)
		if s.ServiceStarted = micros(service.state.MainStart); s.ServiceStarted != 0 {
			s.ServiceEnded = micros(service.state.Since)
		}
	}
	return s
}

// publishTimers reports the timers of a service: they count from its runs, whoever started those.
func (a *Agent) publishTimers(service unit.Name) {
	if service.Type() == "timer" {
		return
	}
	for _, timer := range a.schedules.TimersOf(service) {
		if m := a.units[timer]; m != nil {
			a.publish(timer, m)
		}
	}
}
