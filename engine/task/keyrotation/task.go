package keyrotation

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// lookEach is the pause between two looks at a waiting rotation. Each look reads the reports of all machines.
const lookEach = 500 * time.Millisecond

// Task takes the steps of a rotation of the cluster's keys.
type Task struct {
	runner.Runner
	Authority *pki.Authority // as this machine had it when its role began; may be nil
}

// Run takes the steps of rotations whenever this machine leads, until ctx ends.
func (h Task) Run(ctx context.Context) {
	logged := ""
	for ctx.Err() == nil {
		changed := h.Cache.Changed()
		if _, isUnderWay := h.Cache.Get(registry.RotationKey); !isUnderWay {
			select {
			case <-ctx.Done():
			case <-changed:
			}
			continue
		}
		hasStepped, err := h.step(ctx)
		isNews := err != nil && !errors.Is(err, registry.ErrPrecondition) && err.Error() != logged
		if isNews && ctx.Err() == nil {
			logged = err.Error()
			h.Log.Warn("the rotation of the keys does not go on yet", "error", err)
		}
		if !hasStepped {
			backoff.Sleep(ctx, lookEach)
		}
	}
}

func (h Task) step(ctx context.Context) (hasStepped bool, _ error) {
	if err := rotation.RequireAuthority(h.Authority); err != nil {
		return false, err
	}
	p, err := h.Fresh(ctx)
	if err != nil {
		return false, err
	}
	current := rotation.Current(p.View)
	if current == nil || !h.Leads(p.View) {
		return false, nil
	}
	step, err := rotation.Next(p, current, h.Cluster, h.Authority)
	if err != nil || len(step.Ops) == 0 {
		return false, err
	}
	if err := h.CommitAsLeader(ctx, p.View, step.Preconditions, step.Ops); err != nil {
		return false, err
	}
	if step.Event != "" {
		h.Log.Info(step.Event, "who", current.Who, registry.EventKey, registry.EventChange)
	}
	return true, nil
}
