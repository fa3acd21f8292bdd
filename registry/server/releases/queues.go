package releases

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/apply"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// coalesce bounds the work in a cluster that changes all the time.
	coalesce = 100 * time.Millisecond
	// A release is refused once the registry or a machine has not answered for patience.
	timeout    = time.Minute
	retryPause = time.Second
	// causeBytesMax keeps the set's record small.
	causeBytesMax = 2 << 10
)

// Queues begins each waiting release when its turn has come. All its state is in the sets' records,
// and each write is guarded by one of them, so any control machine can take over at any time.
type Queues struct{ apply.Applier }

// Run works until ctx ends.
func (q Queues) Run(ctx context.Context) {
	var drivers sync.WaitGroup
	defer drivers.Wait()
	var driven sync.Map // the IDs of releases
	var seen registry.Revision
	for backoff.Sleep(ctx, coalesce) {
		changed := q.Cache.Changed()
		view := q.Cache.View()
		for set, rec := range registry.Under[string](view, registry.SetsPrefix) {
			if rec.Modified <= seen && seen <= view.Revision() {
				continue
			}
			record, _ := registry.Decode[registry.Set](rec) // one that can't be read has no queue
			due := apps.Due(record)
			if due == nil {
				continue
			}
			if _, hasDriver := driven.LoadOrStore(due.Id, true); !hasDriver {
				drivers.Go(func() {
					defer driven.Delete(due.Id)
					q.drive(ctx, set, due)
				})
			}
		}
		seen = view.Revision()
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// drive returns when a release is no longer due, or ctx ends.
func (q Queues) drive(ctx context.Context, set string, due *registry.Release) {
	since := time.Now()
	for {
		p := q.Cached()
		if apps.Due(registry.Lookup[registry.Set](p.View, registry.SetKey(set))).GetId() != due.Id {
			return
		}
		if !q.isResponsible(p) {
			since = time.Now()
		} else if err := q.begin(ctx, set, due, time.Since(since) < timeout); err != nil && ctx.Err() == nil {
			q.Log.Warn("waiting release not begun yet", "set", set, "release", due.Number, "error", err)
		}
		if !backoff.Sleep(ctx, retryPause) {
			return
		}
	}
}

// isResponsible says whether this machine leads, or none does.
func (q Queues) isResponsible(p *status.Snapshot) bool {
	if _, whole := p.View.Get(registry.ClusterKey); !whole { // a restore writes it last
		return false
	}
	return p.Leader == q.Machine || p.Leader == ""
}

// begin begins a release with the rights of its author, or records why it is refused.
func (q Queues) begin(ctx context.Context, set string, due *registry.Release, mayRetry bool) error {
	author := pki.Identity{Role: pki.Role(due.Turn.GetRole()), Name: due.Who}
	r := &handler.Request{Request: new(http.Request).WithContext(ctx)}
	r.Caller = control.Caller{ID: author, Sets: due.Turn.GetSets()}
	h := handlers(q)
	_, err := h.carryOut(r, set, func() (plan, error) { return h.replan(r, set, due.Id) })
	mayPass := api.ExitCode(err) == api.ExitNoAnswer || registry.Unanswered(err) ||
		errors.Is(err, registry.ErrPrecondition)
	switch {
	case err == nil:
		q.Log.Info("waiting release begun", "set", set, "release", due.Number, "who", due.Who)
		return nil
	case errors.Is(err, errNotDue):
		return nil
	case ctx.Err() != nil, mayPass && mayRetry, api.IDOf(err) == api.VolumeMoving:
		return err
	}
	return q.refuse(ctx, set, due, err.Error())
}

func (q Queues) refuse(ctx context.Context, set string, due *registry.Release, cause string) error {
	_, err := q.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		record, precondition, _ := apps.Read(p.View, set) // one that can't be read has no queue
		if apps.Due(record).GetId() != due.Id {
			return nil, nil, errNotDue
		}
		apps.Refuse(apps.Due(record), cause[:min(len(cause), causeBytesMax)], p.Now.UnixMilli())
		return []registry.Precondition{precondition}, []registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}},
			nil
	})
	if errors.Is(err, errNotDue) {
		return nil
	}
	if err == nil {
		q.Log.Warn("waiting release refused", "set", set, "release", due.Number, "who", due.Who, "reason", cause)
	}
	return err
}
