package agent

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
)

// hookStore is the registry as hooks use it. A write that was not answered, or one of an earlier
// clusterd, may still arrive and replace a newer report, which its hook believes to be stored.
type hookStore struct {
	registry.Records
	arrived *time.Timer // fires when no such write is on its way any more
}

// hookLateMax counts from when a write was sent: a cancelled one returns at once.
const hookLateMax = hook.AnswerMax + lateMax

func newHookStore(records registry.Records) hookStore {
	return hookStore{records, time.NewTimer(hookLateMax)}
}

func (s hookStore) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	at, err := s.Records.Commit(ctx, preconditions, ops)
	if err != nil && (registry.Unanswered(err) || ctx.Err() != nil) {
		s.arrived.Reset(hookLateMax)
	}
	return at, err
}

// repairLateWrites has the hooks compare their reports with the registry's, until ctx ends.
func (s hookStore) repairLateWrites(ctx context.Context, hooks hook.List) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.arrived.C:
			hook.Each(hooks, hook.Rechecker.Recheck)
		}
	}
}
