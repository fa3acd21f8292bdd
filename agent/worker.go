package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/fence"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// carryOut runs one unit's steps in order. Units go side by side, so that a
// broken one blocks no other; the next pass plans again what is left undone. A
// reason without an error is why the unit itself failed.
func (a *Agent) carryOut(ctx context.Context, u unit.Name, steps []Action, barrier *barrier) (reason string, err error) {
	written := sync.OnceFunc(barrier.written)
	defer written()
	lastWrite := -1
	for i, s := range steps {
		if s.Verb == Write {
			lastWrite = i
		}
	}
	for i, s := range steps {
		if i > lastWrite { // not at a pull before: others would start with what is to be replaced
			written()
		}
		switch {
		case (s.Verb == Start || s.Verb == Restart) && reason != "":
			continue // what was loaded can't be started
		case s.Verb == Start || s.Verb == Restart:
			barrier.await(ctx)
			if err := a.presence.fence.awaitRelease(ctx, u); err != nil {
				return reason, fmt.Errorf("%s: %w", s, err)
			}
		case s.Verb == Stop && s.Desired.Target == registry.Target_LAUNCHED:
			s.Along = func(units []unit.Name) error { return a.recordDependents(u, units) }
		}
		if ctx.Err() != nil {
			return reason, ctx.Err()
		}
		var failure *Failure
		switch err := a.do(ctx, u, s, reason); {
		case errors.As(err, &failure):
			if a.Stopping(ctx) { // with which it was cut off: it is to run again
				<-ctx.Done()
				return reason, ctx.Err()
			}
			reason = failure.Why
		case err != nil:
			return reason, fmt.Errorf("%s: %w", s, err)
		}
	}
	return reason, nil
}

// do carries out one step and keeps the record of it.
func (a *Agent) do(ctx context.Context, u unit.Name, s Action, reason string) error {
	e, _ := a.ledger.get(u)
	e.Unit = u
	switch s.Verb {
	case Start, Stop, Restart, Reload, Remove:
		a.Log.Info("step", "unit", u, "machine", a.ID, "step", s.String(), "reason", s.Reason)
		if s.Fenced {
			if err := a.presence.fence.allow(ctx, u); err != nil {
				return err
			}
		}
		if s.Verb == Start || s.Verb == Restart {
			s.Begun = func() { a.begun(e, s.Desired) }
			if err := a.volumes.starts(ctx, u, s.Volumes); err != nil {
				return err
			}
		}
		if s.Cuts { // otherwise the next clusterd would think that a job had done its work
			e.Cut = true
			if err := a.ledger.put(e); err != nil {
				return err
			}
		}
	case Write:
		// First of all it is known to be ours, so that no crash leaves a file
		// that nobody owns.
		e.File = s.Desired.File
		if err := a.ledger.put(e); err != nil {
			return err
		}
		a.volumes.loads(u, s.Volumes)
	case Look:
		return look(s)
	case Pull:
		return a.pull(ctx, s, e)
	case GetSecrets:
		return a.getSecrets(ctx, s)
	case Done:
		return a.done(u, e, s.Desired, reason)
	case Gone:
		return a.leaveNothing(ctx, u, s)
	}
	err := a.Manager.Do(ctx, s)
	if s.Verb == Stop {
		a.volumes.stopped(s.Volumes)
	}
	if missing := (*Missing)(nil); errors.As(err, &missing) {
		a.notBegun(u)
	}
	if failure := (*Failure)(nil); s.Fenced && errors.As(err, &failure) && !a.Fence.Held() {
		// That is not the unit's fault: it has to be tried again.
		if err := a.ledger.put(e); err != nil {
			return err
		}
		return fence.ErrNoLease
	}
	return err
}

// notBegun removes the note that a unit's start is under way: it has to be tried again.
func (a *Agent) notBegun(u unit.Name) {
	e, _ := a.ledger.get(u)
	if e.Begun <= e.Done {
		return
	}
	if e.Begun = 0; a.ledger.put(e) != nil {
		a.Log.Warn("start not taken back", "unit", u)
	}
}

// begun records that a unit's start is under way, so that a job that ends while
// no clusterd runs is not run twice.
func (a *Agent) begun(e entry, d Desired) {
	e.File, e.Begun, e.Secrets, e.Again, e.Cut = d.File, d.Generation, d.Secrets, "", false
	if err := a.ledger.put(e); err != nil {
		a.Log.Warn("start not kept for a restart of clusterd", "unit", e.Unit, "error", err)
	}
}

// done records that a generation is carried out, or why that failed.
func (a *Agent) done(u unit.Name, e entry, d Desired, reason string) error {
	if err := a.tidySecrets(u, d.Secrets); err != nil {
		a.Log.Warn("secrets that a unit no longer has not removed", "unit", u, "error", err)
	}
	e.Secrets, e.Outlived = d.Secrets, false
	e.File, e.Done, e.Restarted, e.Reason, e.Failed = d.File, d.Generation, d.Restart, reason, time.Time{}
	e.Begun = min(e.Begun, e.Done) // it is past that only when the registry was restored
	if reason != "" {
		e.Failed = time.Now()
	}
	if e.Again = ""; d.Target != registry.Target_LAUNCHED {
		e.Dependents = nil // an operator's stop takes them along permanently
	}
	return a.ledger.put(e)
}

// leaveNothing ends with a unit that is stopped, and whose file is removed.
func (a *Agent) leaveNothing(ctx context.Context, u unit.Name, s Action) error {
	if err := a.Manager.Do(ctx, s); err != nil {
		return err
	}
	if err := a.tidySecrets(u, ""); err != nil {
		return fmt.Errorf("remove its secrets: %w", err)
	}
	a.volumes.left(u)
	a.presence.fence.forbid(u)
	a.presence.fence.forgetTimer(u)
	worked := uint64(0)
	if s.Worked != nil && s.Worked.Load() {
		worked = s.Desired.Generation
	}
	return a.ledger.remove(u, worked)
}
