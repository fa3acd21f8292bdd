package volumeoperations

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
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
	runner.Runner
	// Do carries out a task until ctx ends. It may report how far it is.
	Do func(ctx context.Context, o *registry.Operation, t operation.Task, progress func(operation.Result)) operation.Result
}

// responsible says whether this machine leads. Without a leader, the machine that has accepted an
// operation carries it out.
func (c Controller) responsible(p *status.Snapshot, o *registry.Operation) bool {
	if o == nil || operation.AtRest(o) {
		return false
	}
	leadership := c.Leadership(p.View)
	standsIn := leadership == runner.Vacant && o.AcceptedBy == string(c.Machine)
	return leadership == runner.Leading || standsIn
}

// Run works until ctx ends.
func (c Controller) Run(ctx context.Context) {
	var known registry.Revision // of the record that changes whenever an operation begins
	c.Watch(ctx, coalesce, func(workers *runner.Workers) time.Duration {
		last, _ := c.Cache.Get(registry.LastOperationKey)
		if last.Modified == known || c.Cache.Revision() == 0 {
			return 0
		}
		known = last.Modified
		for _, o := range volumestatus.Operations(c.Cached().View) {
			if !operation.AtRest(o) {
				workers.Start(o.Id, func() { (&driver{Controller: c, id: o.Id}).run(ctx) })
			}
		}
		return 0
	})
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
	switch err := d.CommitAsLeader(ctx, p.View, step.Preconditions, step.Ops); {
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
		_ = operationstore.Record(ctx, c.Writer, id, t, r, wanted) // without it the task is repeated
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
