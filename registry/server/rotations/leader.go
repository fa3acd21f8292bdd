package rotations

import (
	"context"
	"errors"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/rotation"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// lookEach is the pause between two looks at a waiting rotation. Each look reads the reports of all machines.
const lookEach = 500 * time.Millisecond

// Run takes the steps of rotations whenever this machine leads, until ctx ends.
func (h Handlers) Run(ctx context.Context) {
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
		isNews := err != nil && !isRace(err) && err.Error() != logged
		if isNews && ctx.Err() == nil {
			logged = err.Error()
			h.Log.Warn("the rotation of the keys does not go on yet", "error", err)
		}
		if !hasStepped {
			backoff.Sleep(ctx, lookEach)
		}
	}
}

func (h Handlers) step(ctx context.Context) (hasStepped bool, _ error) {
	p, err := h.fresh(ctx)
	if err != nil {
		return false, err
	}
	current := rotation.Current(p.View)
	if current == nil || p.Leader != h.Machine {
		return false, nil
	}
	step, err := rotation.Next(p, current, h.Cluster, h.Authority)
	if err != nil || len(step.Ops) == 0 {
		return false, err
	}
	if _, err := h.Commit(ctx, append(step.Preconditions, p.View.Unchanged(registry.LeaderKey)), step.Ops); err != nil {
		return false, err
	}
	if step.Event != "" {
		h.Log.Info(step.Event, "who", current.Who, registry.EventKey, registry.EventChange)
	}
	return true, nil
}

func isRace(err error) bool { return errors.Is(err, registry.ErrPrecondition) }

func explainRace(err error) error {
	if isRace(err) {
		return api.Conflict("another rotation has begun, or a control machine has changed just now; run the command again")
	}
	return err
}
