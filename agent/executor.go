package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// executor carries out the steps of plans and keeps the ledger of them. It works outside the
// agent's loop, with a goroutine for each task, and touches nothing of the loop's.
type executor struct {
	*Config
	ledger    *ledger
	fencing   *fencing
	staleness *staleness
	hooks     hook.List
	schedules *schedule.Tracker
	runEnds   runEnds
	// withdrawFirst makes a Stop or Restart withdraw the units that it stops.
	withdrawFirst func(context.Context, *withdrawal, *Request)
	// showProgress reports what a unit's steps wait for.
	showProgress func(context.Context, unit.Name, registry.Reason)
	// awaitInstalled returns when the units that a task's unit starts with are installed.
	awaitInstalled func(context.Context, *task) error
}

// task is one unit's plan, and what came of it.
type task struct {
	unit       hook.Unit
	steps      []Action
	confirm    *Action         // see stepToConfirm
	failure    registry.Reason // why the unit itself failed
	worked     bool            // a stop found that its run had ended well
	withdrawal withdrawal
	endHold    func() // lets the jobs of a HoldRuns start again; nil: there was none

	relations *relations  // in the unit's file after the steps
	installed atomic.Bool // the steps that install the unit are done; see [installs]
}

func (t *task) starts() bool { return indexOf(t.steps, Start, Restart) >= 0 }

// carryOut runs one unit's steps in order. Units go side by side, so that a
// broken one blocks no other; the next pass plans again what is left undone.
func (x *executor) carryOut(ctx context.Context, t *task, barrier *barrier) error {
	written := sync.OnceFunc(barrier.written)
	defer written()
	firstChange := indexOf(t.steps, Stop, StopService, Start, Restart)
	for i, s := range t.steps {
		t.installed.Store(!slices.ContainsFunc(t.steps[i:], installs))
		if indexOf(t.steps[i:], Write) < 0 { // not at a hook's step before: others would start with what is to be replaced
			written()
		}
		if i == firstChange && t.starts() && !s.Awaits { // before a stop, so that the old version serves meanwhile
			if err := x.awaitInstalled(ctx, t); err != nil {
				return err
			}
		}
		if s.Verb == Start || s.Verb == Restart {
			if t.failure.Text != "" {
				continue // what was loaded can't be started
			}
			barrier.await(ctx)
			if err := x.fencing.awaitRelease(ctx, s.Unit); err != nil {
				return fmt.Errorf("%s: %w", s, err)
			}
		}
		if t.confirm == &t.steps[i] {
			x.confirmAssignment(ctx, t.unit.Name)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		var failure *Failure
		switch err := x.do(ctx, t, s); {
		case errors.As(err, &failure):
			if x.Stopping(ctx) { // the shutdown cut it off: it is to run again
				<-ctx.Done()
				return ctx.Err()
			}
			t.failure = failure.reason()
		case err != nil:
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// do carries out one step and keeps the record of it.
func (x *executor) do(ctx context.Context, t *task, s Action) error {
	u := t.unit.Name
	e, _ := x.ledger.get(u)
	e.Unit, e.Origin = u, s.Desired.Origin
	switch s.Verb {
	case Start, Stop, Restart, Reload, Remove:
		x.Log.Info("step", "unit", u, "machine", x.ID, "step", s.String(), "reason", s.Reason)
	}
	switch s.Verb {
	case HoldRuns:
		return x.holdRuns(ctx, t, s)
	case AwaitRuns:
		return x.awaitRuns(ctx, t, s)
	case Start, Restart:
		if t.endHold != nil {
			t.endHold()
		}
		return x.start(ctx, t, s, e)
	case Stop:
		return x.stop(ctx, t, s, e)
	case Write:
		// First of all it is known to be ours, so that no crash leaves a file
		// that nobody owns.
		e.File = s.Desired.File
		e.Pooled = s.Desired.Pooled
		if err := x.ledger.put(e); err != nil {
			return err
		}
		if err := x.hooks.Notify(ctx, hook.Writing, t.unit); err != nil {
			return err
		}
		if s.Fenced.Binding != fence.Unbound { // once its file is there, systemd may start it for another unit
			if err := x.fencing.allow(ctx, u, s.Fenced, false); err != nil {
				return err
			}
		} else {
			x.fencing.unbind(u)
		}
	case Reopen:
		return x.reopen(ctx, s)
	case StopService:
		return x.stopService(ctx, t, s)
	case RunHook:
		return x.hooks.Do(ctx, s.Hook, t.unit)
	case Done:
		_ = x.hooks.Notify(ctx, hook.Done, t.unit) // which can't fail
		if s.Desired.Target != registry.Target_LAUNCHED && !t.starts() {
			e.Dependents = nil // an operator's stop stops them for good
			e.Cut = false
		}
		return x.done(e, s.Desired, t.failure)
	case Gone:
		t.worked = t.worked || x.hasRunUnanswered(ctx, e, s.Desired)
		return x.gone(ctx, t, s)
	}
	return x.send(ctx, u, Request{Action: s})
}

// send hands a step of a unit's plan to the service manager.
func (x *executor) send(ctx context.Context, u unit.Name, r Request) error {
	err := x.Manager.Do(ctx, r)
	if missing := (*Missing)(nil); errors.As(err, &missing) {
		x.notBegun(u)
	}
	return err
}

// start starts or restarts a unit whose entry is e.
func (x *executor) start(ctx context.Context, t *task, s Action, e entry) error {
	fenced := s.Fenced.Binding != fence.Unbound
	if fenced {
		if err := x.fencing.allow(ctx, s.Unit, s.Fenced, true); err != nil {
			return err
		}
	}
	if err := x.hooks.Notify(ctx, hook.Starting, t.unit); err != nil {
		return err
	}
	if s.Awaits { // a job that has ended since the plan would run a second time
		if e.isAsked(s.Desired) { // the plan saw it run, which is as good as an answer
			x.begun(e, s.Desired)
		}
		states, err := x.Manager.Observe(ctx, []unit.Name{s.Unit})
		if err != nil || !running(states[s.Unit].Active) {
			return err
		}
	} else if x.hasRunUnanswered(ctx, e, s.Desired) {
		x.begun(e, s.Desired)
		return nil
	} else if err := x.noteAsked(t.unit, e, s); err != nil {
		return err
	}
	r := Request{Action: s, Begun: func() { x.begun(e, s.Desired) }}
	if s.Verb == Restart {
		x.withdrawFirst(ctx, &t.withdrawal, &r)
	}
	err := x.send(ctx, s.Unit, r)
	if failure := (*Failure)(nil); fenced && errors.As(err, &failure) && !x.Fence.HeldFor(s.Unit) {
		// That is not the unit's fault: it has to be tried again.
		return cmp.Or(x.ledger.put(e), fence.ErrNoLease)
	}
	return err
}

// stop stops the task's unit, whose entry is e, or the service of that timer.
func (x *executor) stop(ctx context.Context, t *task, s Action, e entry) error {
	if s.Cuts { // otherwise the next clusterd would think that a job had done its work
		e.Cut = true
		if err := x.ledger.put(e); err != nil {
			return err
		}
	}
	r := Request{Action: s}
	if s.AskResult {
		r.Ended = func() { t.worked = true }
	}
	switch {
	case s.Desired.Target == registry.Target_LAUNCHED, t.starts():
		r.Dependents = func(units []unit.Name) error { return x.ledger.addDependents(s.Unit, units) }
	case s.Desired.Target == registry.Target_GONE: // the timers that move must know which of their runs are cut short
		if len(x.schedules.TimersOf(s.Unit)) > 0 {
			r.Interrupts = func(yes bool) { x.interrupt(yes, s.Unit) }
		}
		if x.schedules.AnyUnderWay() {
			r.Dependents = func(units []unit.Name) error { x.interrupt(true, units...); return nil }
		}
	}
	x.withdrawFirst(ctx, &t.withdrawal, &r)
	err := x.send(ctx, t.unit.Name, r)
	_ = x.hooks.Notify(ctx, hook.Stopped, t.unit) // which can't fail
	if err == nil && isDueForSnapshot(s, e) && x.hasStoppedCleanly(ctx, s.Unit) {
		_ = x.hooks.Notify(ctx, hook.Replaced, t.unit) // which can't fail
	}
	return err
}

// isDueForSnapshot says that a stop ends the run before a release's generation. The assignment still
// names the release when that generation itself stops, as for a move.
func isDueForSnapshot(stop Action, e entry) bool {
	return stop.Desired.StopSnapshot != "" && max(e.Done, e.Begun) < stop.Desired.Generation
}

// hasStoppedCleanly is false for a program that was killed or has crashed, and if that is not known.
// Many programs end an orderly stop with an exit code other than 0.
func (x *executor) hasStoppedCleanly(ctx context.Context, u unit.Name) bool {
	states, err := x.Manager.Observe(ctx, []unit.Name{u})
	is := states[u]
	killed := is.Active == "failed" && (is.Result != "exit-code" || is.ExitStatus == 128+int32(syscall.SIGKILL))
	if err != nil || killed || running(is.Active) {
		x.Log.Warn("no snapshot taken: the unit has not stopped cleanly", "unit", u, "result", is.Result, "error", err)
		return false
	}
	return true
}

// interrupt notes for the timers of services that their runs are cut short, or weren't after all.
func (x *executor) interrupt(yes bool, services ...unit.Name) {
	var at time.Time
	if yes {
		at = time.Now()
	}
	for _, service := range services {
		for _, timer := range x.schedules.TimersOf(service) {
			x.schedules.Interrupt(timer, at)
		}
	}
}

// notBegun removes the note that a unit's start is under way: it has to be tried again.
func (x *executor) notBegun(u unit.Name) {
	e, _ := x.ledger.get(u)
	if e.Begun > e.Done {
		e.Begun = 0
	} else if e.Asked == nil {
		return
	}
	e.Asked = nil
	if x.ledger.put(e) != nil {
		x.Log.Warn("start not cancelled", "unit", u)
	}
}

// begun records that a unit's start is under way, so that a job that ends while
// no clusterd runs is not run twice.
func (x *executor) begun(e entry, d Desired) {
	e.File, e.Begun, e.Secrets, e.Again, e.Cut = d.File, d.Generation, d.Secrets, "", false
	e.Killed = false
	e.Asked = nil
	e.OnlyLoaded = d.Target == registry.Target_LOADED
	if err := x.ledger.put(e); err != nil {
		x.Log.Warn("start not saved for a restart of clusterd", "unit", e.Unit, "error", err)
	}
}

// done records that a generation is carried out, or why that failed.
func (x *executor) done(e entry, d Desired, reason registry.Reason) error {
	e.Secrets = d.Secrets
	e.Outlived = false
	e.Asked = nil
	e.File = d.File
	e.Done = d.Generation
	e.Restarted = d.Restart
	e.Reason = reason.Text
	e.ReasonKind = reason.Kind
	e.Failed = time.Time{}
	e.Begun = min(e.Begun, e.Done) // it is past that only when the registry was restored
	if reason.Text != "" {
		e.Failed = time.Now()
	}
	e.Again = ""
	e.Killed = false
	e.DoneAt = time.Now()
	e.OnlyLoaded = d.Target == registry.Target_LOADED
	return x.ledger.put(e)
}

// gone ends with a unit that is stopped, and whose file is removed.
func (x *executor) gone(ctx context.Context, t *task, s Action) error {
	if err := x.Manager.Do(ctx, Request{Action: s}); err != nil {
		return err
	}
	if err := x.hooks.Notify(ctx, hook.Gone, t.unit); err != nil {
		return err
	}
	x.fencing.forbid(s.Unit)
	x.fencing.forgetTimer(s.Unit)
	worked := uint64(0)
	if s.Worked || t.worked {
		worked = s.Desired.Generation
	}
	return x.ledger.remove(s.Unit, worked)
}

// barrier holds the starts of a round back until its files are written.
type barrier struct {
	writing atomic.Int64 // units
	open    chan struct{}
}

func newBarrier(units int) *barrier {
	b := &barrier{open: make(chan struct{})}
	b.writing.Store(int64(units))
	return b
}

// written says that one unit has nothing more to write. Call it once for each.
func (b *barrier) written() {
	if b.writing.Add(-1) == 0 {
		close(b.open)
	}
}

// await waits for the others, but not for one that hangs.
func (b *barrier) await(ctx context.Context) {
	select {
	case <-b.open:
	case <-time.After(writeMax):
	case <-ctx.Done():
	}
}
