package releasequeue

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 100 * time.Millisecond
	// timeout is how long the cluster store or a machine may be silent before the release is refused.
	timeout    = time.Minute
	retryPause = time.Second
	// causeBytesMax keeps the set's record small.
	causeBytesMax = 2 << 10
)

// Task begins each waiting release when its turn has come.
type Task struct {
	runner.Runner
	Releaser releaser.Releaser
}

// Run works until ctx ends.
func (q Task) Run(ctx context.Context) {
	var seen registry.Revision
	q.Watch(ctx, coalesce, func(workers *runner.Workers) time.Duration {
		view := q.Cache.View()
		for set, rec := range registry.Under[string](view, registry.SetsPrefix) {
			if rec.Modified <= seen && seen <= view.Revision() {
				continue
			}
			record, _ := registry.Decode[registry.Set](rec) // one that can't be read has no queue
			if due := apps.Due(record); due != nil {
				workers.Start(due.Id, func() { q.drive(ctx, set, due) })
			}
		}
		seen = view.Revision()
		return 0
	})
}

// drive returns when a release is no longer due, or ctx ends.
func (q Task) drive(ctx context.Context, set string, due *registry.Release) {
	since := time.Now()
	for ctx.Err() == nil {
		p := q.Cached()
		if apps.Due(registry.Lookup[registry.Set](p.View, registry.SetKey(set))).GetId() != due.Id {
			return
		}
		if q.Leadership(p.View) == runner.Following {
			since = time.Now()
		} else if err := q.begin(ctx, set, due, time.Since(since) < timeout); err != nil && ctx.Err() == nil {
			q.Log.Warn("waiting release not begun yet", "set", set, "release", due.Number, "error", err)
		}
		if !backoff.Sleep(ctx, retryPause) {
			return
		}
	}
}

// begin begins a release with the rights of its author, or records why it is refused.
func (q Task) begin(ctx context.Context, set string, due *registry.Release, mayRetry bool) error {
	err := q.Releaser.BeginWaiting(ctx, set, due)
	mayPass := api.ExitCode(err) == api.ExitNoAnswer || registry.Unanswered(err) ||
		errors.Is(err, registry.ErrPrecondition)
	switch {
	case err == nil:
		q.Log.Info("waiting release begun", "set", set, "release", due.Number, "who", due.Who)
		return nil
	case errors.Is(err, releaser.ErrNotDue):
		return nil
	case ctx.Err() != nil, mayPass && mayRetry, api.IDOf(err) == api.VolumeMoving:
		return err
	}
	return q.refuse(ctx, set, due, err.Error())
}

func (q Task) refuse(ctx context.Context, set string, due *registry.Release, cause string) error {
	_, err := q.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		record, precondition, _ := apps.Read(p.View, set) // one that can't be read has no queue
		if apps.Due(record).GetId() != due.Id {
			return nil, nil, releaser.ErrNotDue
		}
		apps.Refuse(apps.Due(record), cause[:min(len(cause), causeBytesMax)], p.Now.UnixMilli())
		return []registry.Precondition{precondition}, []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}},
			nil
	})
	if errors.Is(err, releaser.ErrNotDue) {
		return nil
	}
	if err == nil {
		q.Log.Warn("waiting release refused", "set", set, "release", due.Number, "who", due.Who, "reason", cause)
	}
	return err
}
