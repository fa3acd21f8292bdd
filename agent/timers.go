package agent

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// timers joins what the cluster and the service manager say of timers, so that a timer's
// schedule continues wherever it runs. Only the loop calls it, except for noteShutdown.
type timers struct {
	*Config
	schedules *schedule.Tracker
	ledger    *ledger
	fencing   *fencing
	units     map[unit.Name]*managed  // the agent's
	byService map[unit.Name]unit.Name // timers by what they start
	guarded   bool                    // the service that holds fenced timers back was started
}

func timersDir(runDir string) string { return filepath.Join(runDir, "timers") }

// track takes in what an assignment says of a timer's past. One that is on each machine
// has none but that of its machine, which systemd keeps.
func (t *timers) track(u unit.Name, r *registry.Assignment) {
	switch {
	case u.Type() != "timer" || r.Target == registry.Target_GONE:
	case r.Global:
		t.schedules.Forget(u)
	default:
		t.schedules.Track(u, r.Timer, r.LastTriggerUnixUs)
	}
}

// forget drops a unit that has left this machine.
func (t *timers) forget(u unit.Name) {
	t.schedules.Forget(u)
	if u.Type() == "timer" {
		maps.DeleteFunc(t.byService, func(_, timer unit.Name) bool { return timer == u })
	}
}

// planStart returns how a timer is to be started for a new generation; nil for all else.
func (t *timers) planStart(u unit.Name, want Desired, f *unit.File) *schedule.Start {
	if u.Type() != "timer" || f == nil || want.Target != registry.Target_LAUNCHED {
		return nil
	}
	now := time.Now()
	if start := t.schedules.Plan(u, f.Timer(u), want.Generation, now); start != nil {
		return start
	}
	m := t.units[u]
	was, err := unit.Parse(string(u), m.source)
	if err != nil || m.source == nil {
		return nil
	}
	return schedule.Reschedule(was.Timer(u), f.Timer(u), m.state.NextTrigger, now)
}

// serviceToStop is the service of a timer that moves away, if that service runs here only when
// the timer starts it; otherwise it is empty.
func (t *timers) serviceToStop(u unit.Name, timer *managed) unit.Name {
	if !timer.want.TimerMoves {
		return ""
	}
	service, stop := t.schedules.Service(u) // a run that is under way, if it is the machine's own or gone already
	if m := t.units[service]; m != nil && m.want != nil {
		stop = m.want.Target != registry.Target_LAUNCHED
	}
	if !stop {
		return ""
	}
	return service
}

// noteShutdown tells a run that ends because the machine goes down from one that is done. It
// may ask the service manager, so it is not for the loop.
func (t *timers) noteShutdown(ctx context.Context, u unit.Name, s Status) {
	timers, ended := t.schedules.TimersOf(u), !running(s.Active)
	if u.Type() == "timer" {
		timers, ended = []unit.Name{u}, s.Sub != "running"
	}
	for _, timer := range timers {
		if _, underWay := t.schedules.Service(timer); underWay && ended && t.Stopping(ctx) {
			t.schedules.Interrupt(timer, time.Now())
		}
	}
}

// report adds to a timer's report where it stands, and when it elapses next. It returns
// whether a run has just ended: should the machine die before that is written, the run is repeated.
func (t *timers) report(u unit.Name, m *managed, o *registry.Observed) (runEnded bool) {
	if u.Type() != "timer" {
		return false
	}
	m.triggered = max(m.triggered, micros(m.state.LastTrigger))
	o.LastTriggerUnixUs = m.triggered
	_, underWay := t.schedules.Service(u)
	if o.Timer = t.schedules.Observe(u, t.observation(u, m)); o.Timer != nil {
		o.LastTriggerUnixUs = o.Timer.TriggeredUnixUs
	}
	if running(o.Active) {
		o.NextTriggerUnixUs = micros(m.state.NextTrigger)
	}
	return underWay && !o.Timer.Unfinished()
}

// observation is what the service manager shows of a timer and its service.
func (t *timers) observation(u unit.Name, m *managed) schedule.Observation {
	s := schedule.Observation{
		Changed: micros(m.state.Since), Triggered: micros(m.state.LastTrigger), Running: m.state.Sub == "running",
		Leaving: m.want == nil || m.want.TimerMoves && !m.gone,
	}
	if s.Changed == 0 { // systemd has forgotten it
		s.Changed = time.Now().UnixMicro()
	}
	if e, _ := t.ledger.get(u); running(m.state.Active) && !m.working {
		s.Generation = e.Done
	}
	if f, err := unit.Parse(string(u), m.source); err == nil && m.source != nil {
		s.Service, _ = f.Activated(u)
		s.Schedule = f.Timer(u).Schedule
		s.Due = micros(m.state.NextTrigger)
	}
	s.HeldBack = t.fencing != nil && s.Service != "" && t.fencing.HoldsBack(s.Service)
	if service := t.units[s.Service]; service != nil {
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
	for _, timer := range a.timers.schedules.TimersOf(service) {
		if m := a.units[timer]; m != nil {
			a.publish(timer, m)
		}
	}
}

// fenceTimer keeps a timer from starting anything while this machine is cut off, unless it is
// meant to, and returns the timer that it has fenced, if any. A unit that is to run all the time
// may start again even so; therefore u may also be a unit that a timer starts.
func (t *timers) fenceTimer(u unit.Name) (fenced unit.Name) {
	if timer, ok := t.byService[u]; ok && u.Type() != "timer" {
		u = timer
	}
	m := t.units[u]
	if u.Type() != "timer" || t.fencing == nil || m == nil || m.want == nil || m.source == nil {
		return ""
	}
	f, err := unit.Parse(string(u), m.source)
	if err != nil {
		return ""
	}
	starts, ok := f.Activated(u)
	t.byService[starts] = u
	if !ok || t.runsAnyway(starts) || fencingOf(u, f) != unit.FencingTimer || m.want.Target != registry.Target_LAUNCHED {
		t.fencing.forgetTimer(u)
		return ""
	}
	if err := t.fencing.KeepTimer(u, starts); err != nil {
		t.Log.Warn("timer may elapse here and elsewhere, should this machine be cut off", "unit", u, "error", err)
	}
	return u
}

// guardTimer fences a timer, and starts the service that holds fenced timers back.
func (a *Agent) guardTimer(ctx context.Context, u unit.Name) {
	timer := a.timers.fenceTimer(u)
	if timer == "" || a.timers.guarded {
		return
	}
	a.timers.guarded = true // an earlier clusterd may have been killed before it did so
	m := a.units[timer]
	a.workers.Go(func() {
		err := a.Manager.Do(ctx, Request{Action: Action{Verb: Start, Unit: fence.TimersService}, Begun: func() {}})
		if err == nil || ctx.Err() != nil {
			return
		}
		a.Log.Warn("timers may elapse here and elsewhere, should this machine be cut off", "error", err)
		a.post(ctx, func() { a.timers.guarded = false; a.retryLater(ctx, timer, m) })
	})
}

// runsAnyway says that the cluster wants a unit to run all the time, and not only once, as a
// job that an operator started.
func (t *timers) runsAnyway(u unit.Name) bool {
	m := t.units[u]
	if m == nil || m.want == nil || m.want.Target != registry.Target_LAUNCHED {
		return false
	}
	f, err := unit.Parse(string(u), m.source)
	return err != nil || !f.IsJob()
}

func (f *fencing) forgetTimer(u unit.Name) {
	if f != nil && u.Type() == "timer" {
		f.warn(f.ForgetTimer(u), "timer starts nothing while this machine is cut off", "unit", u)
	}
}

// awaitRelease must come before each start: one that systemd refuses because the machine is
// cut off, or was a moment ago, would count as a job's run.
func (f *fencing) awaitRelease(ctx context.Context, u unit.Name) error {
	if f == nil {
		return nil
	}
	return f.AwaitRelease(ctx, u)
}

// stopTimers stops the timers that went elsewhere while this machine was away, before they
// may start anything again.
func (f *fencing) stopTimers(ctx context.Context) error {
	timers, err := f.Timers()
	if err != nil {
		return err
	}
	gone, err := f.gone(ctx, timers)
	if err != nil {
		return err
	}
	for _, u := range gone {
		if err := f.manager.Do(ctx, Request{Action: Action{Verb: Stop, Unit: u, Reason: "it went elsewhere while this machine was away"}}); err != nil {
			return fmt.Errorf("stop a timer that went elsewhere: %w", err)
		}
	}
	return nil
}
