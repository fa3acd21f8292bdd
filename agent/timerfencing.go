package agent

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/agent/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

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
	if f == nil || u.Type() != "timer" {
		return
	}
	if err := f.ForgetTimer(u); err != nil {
		f.log.Warn("timer starts nothing while this machine is cut off", "unit", u, "error", err)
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
