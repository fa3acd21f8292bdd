package operations

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// tick is how often an operation is planned while nothing changes, and the first pause after a failure.
	tick     = time.Second
	retryMax = 30 * time.Second
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 5 * time.Millisecond
)

// Controller finishes or undoes the operations for which this machine is responsible.
type Controller struct {
	*control.Env
	*control.Writer
	// Do carries out a task until ctx ends. It may report how far it is.
	Do func(ctx context.Context, o *registry.Operation, t operation.Task, progress func(operation.Result)) operation.Result
}

// responsible says whether this machine leads. Without a leader, the machine that has accepted an
// operation carries it out.
func (c Controller) responsible(p *status.Snapshot, o *registry.Operation) bool {
	_, whole := p.View.Get(registry.ClusterKey) // a restore writes it last
	if !whole || o == nil || operation.AtRest(o) {
		return false
	}
	if p.Leader == "" {
		return o.AcceptedBy == string(c.Machine)
	}
	return p.Leader == c.Machine
}

// Run works until ctx ends.
func (c Controller) Run(ctx context.Context) {
	var drivers sync.WaitGroup
	defer drivers.Wait()
	var known registry.Revision
	driven := map[string]bool{}
	for backoff.Sleep(ctx, coalesce) {
		changed := c.Cache.Changed()
		if last, _ := c.Cache.Get(registry.LastOperationKey); last.Modified != known && c.Cache.Revision() > 0 {
			before := driven
			known, driven = last.Modified, map[string]bool{}
			for _, o := range volumestatus.Operations(c.Cached().View) {
				if driven[o.Id] = true; !before[o.Id] {
					drivers.Go(func() { (&driver{Controller: c, id: o.Id}).run(ctx) })
				}
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// driver follows one operation until it is at rest.
type driver struct {
	Controller
	id string

	phase      registry.OperationPhase
	modified   registry.Revision // 0: another machine is responsible
	phaseAt    time.Time
	modifiedAt time.Time

	task     operation.Task
	stopTask func() // it also waits for the task's end
}

func (d *driver) run(ctx context.Context) {
	defer d.setTask(ctx, operation.Task{})
	for backoff.Sleep(ctx, coalesce) {
		changed, p := d.Cache.Changed(), d.Cached()
		o := volumestatus.Operation(p.View, d.id)
		if o == nil || operation.AtRest(o) {
			return
		}
		if d.responsible(p, o) {
			d.advance(ctx, p, o)
		} else {
			d.modified = 0
			d.setTask(ctx, operation.Task{})
		}
		if o.Ended() { // its spare copies may wait for weeks
			changed = nil
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(tick):
		}
	}
}

func (d *driver) advance(ctx context.Context, p *status.Snapshot, o *registry.Operation) {
	if d.modified == 0 || d.phase != o.Phase {
		d.phase, d.phaseAt = o.Phase, p.Now
	}
	if modified := p.View.Unchanged(registry.OperationKey(d.id)).Modified; modified != d.modified {
		d.modified, d.modifiedAt = modified, p.Now
	}
	step := operation.Plan(p, o, operation.Elapsed{InPhase: p.Now.Sub(d.phaseAt), Idle: p.Now.Sub(d.modifiedAt)})
	if len(step.Ops) == 0 {
		d.setTask(ctx, step.Task)
		return
	}
	switch _, err := d.Commit(ctx, append(step.Preconditions, p.View.Unchanged(registry.LeaderKey)), step.Ops); {
	case err == nil:
		d.logEnd(ctx, o)
	case !errors.Is(err, registry.ErrPrecondition) && ctx.Err() == nil:
		d.Log.Warn("step of an operation not stored", "operation", d.id, "error", err)
		backoff.Sleep(ctx, tick)
	}
}

func (d *driver) logEnd(ctx context.Context, before *registry.Operation) {
	p, err := d.Fresh(ctx)
	if err != nil {
		return
	}
	if o := volumestatus.Operation(p.View, d.id); o != nil && o.Ended() && !before.Ended() {
		d.Log.Info("operation ended", "operation", d.id, "what", volumestatus.OperationTitle(p, o), "failure", o.Failure)
		logEvents(d.Log, p, o)
	}
}

// setTask makes t the only task that runs.
func (d *driver) setTask(ctx context.Context, t operation.Task) {
	if t == d.task {
		return
	}
	if d.task.Verb != "" {
		d.stopTask()
	}
	if d.task = t; t.Verb == "" {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() { d.work(ctx, d.id, t) })
	d.stopTask = func() { cancel(); working.Wait() }
}

// work repeats a task until ctx ends, as it does once the task's result is stored.
func (c Controller) work(ctx context.Context, id string, t operation.Task) {
	wanted := func(p *status.Snapshot, o *registry.Operation) bool {
		return c.responsible(p, o) && operation.Plan(p, o, operation.Elapsed{}).Task == t
	}
	record := func(r operation.Result) {
		_ = Record(ctx, c.Writer, id, t, r, wanted) // without it the task is repeated
	}
	var failedAt time.Time
	for pause := tick; ctx.Err() == nil; backoff.Sleep(ctx, pause) {
		p, err := c.Fresh(ctx) // a leader that is cut off begins nothing
		if err != nil || !wanted(p, volumestatus.Operation(p.View, id)) {
			continue
		}
		r := c.Do(ctx, volumestatus.Operation(p.View, id), t, record)
		if ctx.Err() != nil {
			return
		}
		if failedAt.IsZero() || c.Now().Sub(p.Now) > 10*operation.Timeout { // a long attempt has made progress
			failedAt = c.Now()
		}
		r.Failing = c.Now().Sub(failedAt)
		record(r)
		pause = min(max(tick, r.Failing/10), retryMax)
	}
}

// ErrOutdated says that an operation no longer wants a task's result.
var ErrOutdated = errors.New("the operation has gone on meanwhile")

var errUnchanged = errors.New("the record stays as it is")

// Record stores a task's result, if the operation still wants it.
func Record(ctx context.Context, w *control.Writer, id string, t operation.Task, r operation.Result, wanted func(*status.Snapshot, *registry.Operation) bool) error {
	return Update(ctx, w, func(p *status.Snapshot) (operation.Step, error) {
		if o := volumestatus.Operation(p.View, id); o != nil && wanted(p, o) {
			return operation.Record(p, o, t, r), nil
		}
		return operation.Step{}, ErrOutdated
	})
}

// Update is [control.Writer.Update] for a step, which may be empty.
func Update(ctx context.Context, w *control.Writer, plan func(*status.Snapshot) (operation.Step, error)) error {
	_, err := w.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		step, err := plan(p)
		if err == nil && len(step.Ops) == 0 {
			err = errUnchanged
		}
		return step.Preconditions, step.Ops, err
	})
	if errors.Is(err, errUnchanged) {
		return nil
	}
	return err
}
