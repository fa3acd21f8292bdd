package purger

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
)

// DryRunLifetime makes the checks of ChangeLifetime, and writes nothing.
func (h Purger) DryRunLifetime(
	ctx context.Context, caller control.Caller, set string, in appcalls.LifetimeChange,
) error {
	p, err := h.Fresh(ctx)
	if err == nil {
		_, err = planLifetime(p, caller, set, in)
	}
	return err
}

// ChangeLifetime sets, renews or removes the lifetime of an application.
func (h Purger) ChangeLifetime(
	ctx context.Context, caller control.Caller, set string, in appcalls.LifetimeChange,
) (hasChanged bool, err error) {
	return h.update(ctx, func(p *status.Snapshot) (transaction, error) { return planLifetime(p, caller, set, in) })
}

func planLifetime(
	p *status.Snapshot, caller control.Caller, set string, in appcalls.LifetimeChange,
) (transaction, error) {
	isValid := !in.Remove && appcalls.LifetimeMin <= in.Length && in.Length <= appcalls.LifetimeMax
	if in.Length != 0 && !isValid {
		return transaction{}, api.BadRequest("application %s: give a lifetime from 1 s to %d days, or remove it",
			set, appcalls.LifetimeDaysMax)
	}
	if err := releaser.CheckNoPurge(p.View, set); err != nil {
		return transaction{}, err
	}
	key := registry.LifetimeKey(set)
	if _, exists := p.View.Get(key); exists && in.Remove {
		return about(p.View, set, deletion(key)), nil
	}
	l := registry.Lookup[registry.Lifetime](p.View, key)
	if l != nil && purge.WhyVoid(p, set, l) != "" {
		l = nil
	}
	if in.Length == 0 && (l == nil || l.Epoch != purge.EpochOf(p.View)) {
		return transaction{}, nil
	}
	if l == nil {
		if err := purge.CheckNew(p, set, in.ExternalVolumes, caller.IsDeployer()); err != nil {
			return transaction{}, err
		}
		l = &registry.Lifetime{}
	}
	l.RenewedUnixMs = p.Now.UnixMilli()
	l.AnnouncedUnixMs = 0
	l.Obstacle = ""
	if in.Length != 0 {
		rec, _ := p.View.Get(registry.SetKey(set)) // without it, the first release is still to come
		l.SetCreated = int64(rec.Created)
		l.Epoch = purge.EpochOf(p.View)
		l.LengthMs = int64(in.Length / time.Millisecond)
		l.Who = caller.Author()
		l.ByDeployer = caller.IsDeployer()
	}
	return about(p.View, set, registry.Op{Key: key, Value: registry.Encode(l)}), nil
}
