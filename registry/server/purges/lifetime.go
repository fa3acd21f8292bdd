package purges

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/releases"
	"github.com/clusterd/clusterd/registry/status"
)

// inSet is [releases.InSet] for a call without an answer.
func inSet[In any](handle func(*handler.Request, string, In) error) func(*handler.Request, In) error {
	withAnswer := releases.InSet(func(r *handler.Request, set string, in In) (*api.None, error) {
		return nil, handle(r, set, in)
	})
	return func(r *handler.Request, in In) error {
		_, err := withAnswer(r, in)
		return err
	}
}

func (h Purger) dryRunLifetime(r *handler.Request, set string, in appcalls.LifetimeChange) error {
	p, err := h.Fresh(r.Context())
	if err == nil {
		_, err = planLifetime(p, r.Caller, set, in)
	}
	return err
}

func (h Purger) changeLifetime(r *handler.Request, set string, in appcalls.LifetimeChange) error {
	hasChanged, err := h.update(r, func(p *status.Snapshot) (transaction, error) {
		return planLifetime(p, r.Caller, set, in)
	})
	r.Audit.Skip = !hasChanged
	switch {
	case in.Remove:
		r.Audit.Add("set", set, "lifetime", "none")
	case in.Length == 0:
		r.Audit.Add("set", set, "lifetime", "renewed")
	default:
		r.Audit.Add("set", set, "lifetime", in.Length.String())
	}
	return err
}

func planLifetime(
	p *status.Snapshot, caller control.Caller, set string, in appcalls.LifetimeChange,
) (transaction, error) {
	isValid := !in.Remove && appcalls.LifetimeMin <= in.Length && in.Length <= appcalls.LifetimeMax
	if in.Length != 0 && !isValid {
		return transaction{}, api.BadRequest("application %s: give a lifetime from 1 s to %d days, or remove it",
			set, appcalls.LifetimeDaysMax)
	}
	if err := releases.CheckNoPurge(p.View, set); err != nil {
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
