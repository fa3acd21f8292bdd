package releases

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
)

// describeEnd adds its lifetime and its purge to a set.
func (h handlers) describeEnd(caller control.Caller, p *status.Snapshot, set *api.Set) {
	purge.Describe(p, set, func(text string) string {
		if text == "" || !caller.IsDeployer() {
			return text
		}
		return h.Mask(caller).Mask(text)
	})
}

// deleteRecord deletes a set's record. A lifetime goes on for what the set leaves behind, so it gets their names.
func (h handlers) deleteRecord(ctx context.Context, set string) error {
	_, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		ops := []registry.Op{{Delete: registry.Single(registry.SetKey(set))}}
		key := registry.LifetimeKey(set)
		l := registry.Lookup[registry.Lifetime](p.View, key)
		preconditions := []registry.Precondition{p.View.Unchanged(key)}
		if l == nil {
			return preconditions, ops, nil
		}
		if purge.WhyVoid(p, set, l) != "" {
			return preconditions, append(ops, registry.Op{Delete: registry.Single(key)}), nil
		}
		if rec, exists := p.View.Get(registry.SetKey(set)); exists {
			l.SetCreated = int64(rec.Created)
		}
		l.RenewedUnixMs = purge.TermOf(p.View, set, l).From.UnixMilli()
		l.Former, _ = purge.Survey(p, set, p.Apps.UnitsWithInstances(set), l.Former)
		return preconditions, append(ops, registry.Op{Key: key, Value: registry.Encode(l)}), nil
	})
	return err
}
