package agent

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/agent/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// keepTimer keeps a timer from starting anything while this machine is cut off, unless it is
// meant to. A unit that is to run all the time may start again even so; therefore this is
// also called for units that timers start.
func (a *Agent) keepTimer(ctx context.Context, u unit.Name, m *managed) {
	if timer, ok := a.timers[u]; ok && u.Type() != "timer" {
		u, m = timer, a.units[timer]
	}
	if u.Type() != "timer" || a.Fence == nil || m == nil || m.want == nil || m.source == nil {
		return
	}
	f, err := unit.Parse(string(u), m.source)
	if err != nil {
		return
	}
	starts, ok := f.Activated(u)
	a.timers[starts] = u
	if !ok || a.runsAnyway(starts) || fencingOf(u, f) != unit.FencingTimer || m.want.Target != registry.Target_LAUNCHED {
		a.presence.fence.forgetTimer(u)
		return
	}
	if err := a.Fence.KeepTimer(u, starts); err != nil {
		a.Log.Warn("timer may elapse here and elsewhere, should this machine be cut off", "unit", u, "error", err)
	}
	if a.keeping {
		return
	}
	a.keeping = true // an earlier clusterd may have been killed before it did so
	a.workers.Go(func() {
		err := a.Manager.Do(ctx, Action{Verb: Start, Unit: fence.TimersService, Begun: func() {}})
		if err == nil || ctx.Err() != nil {
			return
		}
		a.Log.Warn("timers may elapse here and elsewhere, should this machine be cut off", "error", err)
		a.post(ctx, func() { a.keeping = false; a.retryLater(ctx, u, m) })
	})
}

// runsAnyway says that the cluster wants a unit to run all the time, and not only once, as a
// job that an operator started.
func (a *Agent) runsAnyway(u unit.Name) bool {
	m := a.units[u]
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
		if err := f.stop(ctx, Action{Verb: Stop, Unit: u, Reason: "it went elsewhere while this machine was away"}); err != nil {
			return fmt.Errorf("stop a timer that went elsewhere: %w", err)
		}
	}
	return nil
}
