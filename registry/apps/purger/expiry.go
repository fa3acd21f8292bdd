package purger

import (
	"context"
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/purge"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// StepLifetime takes the next step of an application's lifetime, if one is due. isRefused says that the
// lifetime has ended, but the purge has failed its checks.
func (h Purger) StepLifetime(ctx context.Context, set string) (isRefused bool, err error) {
	var step lifetimeStep
	hasWritten, err := h.update(ctx, func(p *status.Snapshot) (transaction, error) {
		step = h.planStep(p, set)
		return step.transaction, nil
	})
	if hasWritten && step.news != "" {
		h.event(set, step.news)
	}
	return step.isRefused, err
}

type lifetimeStep struct {
	transaction
	news      string // for an event
	isRefused bool
}

// planStep drops a lifetime that is void, binds a new one to its set, announces its end, or begins the purge.
func (h Purger) planStep(p *status.Snapshot, set string) (step lifetimeStep) {
	key := registry.LifetimeKey(set)
	l := registry.Lookup[registry.Lifetime](p.View, key)
	if l == nil || l.Epoch != purge.EpochOf(p.View) {
		return step
	}
	if why := purge.WhyVoid(p, set, l); why != "" {
		return lifetimeStep{transaction: about(p.View, set, deletion(key)), news: "has no lifetime any more: " + why}
	}
	rec, exists := p.View.Get(registry.SetKey(set))
	term := purge.TermOf(p.View, set, l)
	switch next, left := term.Next(p.Now); {
	case exists && l.SetCreated == 0:
		l.SetCreated = int64(rec.Created)
	case left > 0, apps.IsBusy(registry.Lookup[registry.Set](p.View, rec.Key)): // the release's end renews it
		return step
	case next == purge.Announce:
		l.AnnouncedUnixMs = p.Now.UnixMilli()
		l.Obstacle = ""
		step.news = fmt.Sprintf("will be purged with its data in %s, at the end of its lifetime; the next apply renews that",
			phrase.Age(term.End(p.Now).Sub(p.Now)))
	default:
		out, err := h.propose(p, authorOf(set, l), set, false)
		if err == nil {
			news := "has reached the end of its lifetime, which " + l.Who + " gave it, and is being purged"
			return lifetimeStep{transaction: out.transaction, news: news}
		}
		step.isRefused = true
		if l.Obstacle == clip(err.Error()) {
			return step
		}
		l.Obstacle = clip(err.Error())
	}
	step.transaction = about(p.View, set, registry.Op{Key: key, Value: registry.Encode(l)})
	return step
}

func authorOf(set string, l *registry.Lifetime) control.Caller {
	if l.ByDeployer {
		return control.Caller{ID: pki.Identity{Role: pki.Deployer, Name: l.Who}, Sets: []string{set}}
	}
	return control.Caller{ID: pki.Identity{Role: pki.Operator, Name: l.Who}}
}
