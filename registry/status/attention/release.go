package attention

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// SetMember is what relates a unit's problem to the releases of its set.
type SetMember struct {
	Set     string    `json:"set"`
	Changed time.Time `json:"changed"`
	// RolledBack says that the problem is only a version that was rolled back. Otherwise the unit fails.
	RolledBack bool `json:"rolledBack,omitempty"`
}

// AwaitsRepair reports whether a unit was rolled back, and nobody has applied it since.
func AwaitsRepair(u api.Unit) bool {
	return u.Rollout != nil && u.Rollout.Failed != "" && !u.Rollout.Repaired
}

// ReleaseAwaitsRepair is [AwaitsRepair] for the latest release of a set.
func ReleaseAwaitsRepair(r api.Release) bool {
	wentBack := r.State == api.ReleaseRolledBack || len(r.Kept) > 0
	lacksEffect := wentBack || r.NotBegun
	return r.Failure != nil && lacksEffect && !r.Repaired
}

// OfMember is [OfUnit] with what the latest release of the unit's set says about the problem.
func OfMember(ctx context.Context, client *api.Client, u api.Unit, now time.Time) (Problem, bool) {
	p, has := OfUnit(u, now)
	if p.Member.Set == "" {
		return p, has
	}
	set, _ := api.SetCall.At(u.Set).Do(ctx, client, api.None{}) // without an answer, the problem stays as it is
	return p.after(set.Latest(), now)
}

func setSubject(set string) string { return "set " + set }

// wentBackWith says that the problem is only a version that a failed release has taken back.
func (p Problem) wentBackWith(set string, r api.Release) bool {
	isDuring := !p.Member.Changed.Before(r.Submitted) && !p.Member.Changed.After(r.Ended)
	return p.Member.RolledBack && p.Member.Set == set && isDuring
}

// afterReleases is [Problem.after] for a list.
func afterReleases(known []Problem, sets []api.Set, now time.Time) []Problem {
	latest := map[string]api.Release{}
	for _, set := range sets {
		latest[set.Name] = set.Latest()
	}
	all := known[:0:0]
	for _, p := range known {
		if p, lasts := p.after(latest[p.Member.Set], now); lasts {
			all = append(all, p)
		}
	}
	return all
}

// after completes a unit's problem with the latest release of its set. A rollback is no problem once a
// later release is good, also if that had nothing to change in this unit.
func (p Problem) after(r api.Release, now time.Time) (_ Problem, lasts bool) {
	if p.Member.Set == "" || p.Member.Changed.After(r.Ended) {
		return p, true
	}
	if p.Member.RolledBack && r.IsComplete() && r.Submitted.After(p.Member.Changed) {
		return p, false
	}
	if len(r.Kept) > 0 && r.Failure != nil && r.Failure.Unit == p.Unit {
		p.What += "; " + phrase.Kept(r.Kept)
	}
	i := slices.IndexFunc(r.Downgrades, func(d api.Downgrade) bool { return d.Unit == p.Unit })
	if i < 0 || p.Member.RolledBack {
		return p, true
	}
	// A unit that has run on its data for a day fails for another reason.
	if d := r.Downgrades[i]; d.Down || now.Sub(r.Ended) < rolledBackFor {
		p.Next += "; " + d.Repair
	}
	return p, true
}
