package releases

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/releaser"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/changes"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

// seenBy is the cluster as the caller sees it.
func (h handlers) seenBy(r *handler.Request) *control.Env {
	if r.Caller.IsDeployer() {
		return h.Within(r.Caller.Sets)
	}
	return h.Env
}

func (h handlers) dryRunDestroy(r *handler.Request, set string, _ api.None) (*api.DestroyedSet, error) {
	p, names, err := h.checkDestroy(r, set)
	if err == nil {
		err = r.AwaitTurn(len(names), 0)
	}
	if err != nil {
		return nil, err
	}
	out := leftBehind(p, set, names)
	out.Units = unitstatus.Of(p).Named(names)
	out.Unprotects, err = h.lossesOfDestruction(r, names)
	return out, err
}

func (h handlers) lossesOfDestruction(r *handler.Request, names []unit.Name) (*api.Unprotection, error) {
	whole, err := h.Recent(r.Context())
	if err != nil {
		return nil, err
	}
	return h.LossesOf(whole, r.Caller, releaser.Destruction(names))
}

// checkDestroyAndConsent is checkDestroy for a destruction that goes on. Its parts need no consent of their own.
func (h handlers) checkDestroyAndConsent(r *handler.Request, set string) error {
	_, names, err := h.checkDestroy(r, set)
	if err != nil {
		return err
	}
	losses, err := h.lossesOfDestruction(r, names)
	if err != nil {
		return err
	}
	return r.Consent().Check(losses)
}

// checkDestroy returns the units that would be destroyed, and the snapshot that has them.
func (h handlers) checkDestroy(r *handler.Request, set string) (*status.Snapshot, []unit.Name, error) {
	p, err := h.seenBy(r).Fresh(r.Context())
	if err != nil {
		return nil, nil, err
	}
	names := p.Apps.UnitsWithInstances(set)
	if _, released := p.View.Get(registry.SetKey(set)); !released && len(names) == 0 {
		return nil, nil, api.NotFound("application %s: there is none; see clusterctl list-sets", set)
	}
	whole, err := h.Recent(r.Context())
	if err != nil {
		return nil, nil, err
	}
	return p, names, releaser.CheckDestruction(whole, r.Caller, set, names)
}

// destroy deletes the set's record first: that ends a release under way, which might add units.
func (h handlers) destroy(r *handler.Request, set string, _ api.None) (*api.DestroyedSet, error) {
	if err := h.checkDestroyAndConsent(r, set); err != nil {
		return nil, err
	}
	if err := h.deleteRecord(r.Context(), set); err != nil {
		return nil, fmt.Errorf("destroy application %s: %w", set, err)
	}
	p, err := h.seenBy(r).Fresh(r.Context())
	if err != nil {
		return nil, fmt.Errorf("destroy application %s: %w; run the same command again to finish", set, err)
	}
	names := p.Apps.UnitsWithInstances(set)
	out := leftBehind(p, set, names)
	if len(names) == 0 {
		r.Audit.Add("set", set)
	}
	for some := range slices.Chunk(names, api.ChangesMax) {
		applied, err := h.destroyUnits(r, some)
		if err != nil {
			return nil, err
		}
		out.Units = append(out.Units, applied.Units...)
	}
	return out, nil
}

// leftBehind lists the data and the secrets that outlast a set's units.
func leftBehind(p *status.Snapshot, set string, names []unit.Name) *api.DestroyedSet {
	out := &api.DestroyedSet{Units: []api.Unit{}}
	volumes, secrets := map[string]bool{}, map[string]bool{}
	for rest, rec := range registry.Under[string](p.View, registry.VolumesPrefix) {
		v, _ := registry.Decode[registry.Volume](rec)
		_, volume, _ := strings.Cut(rest, "/")
		volumes[volume] = volumes[volume] || registry.Lookup[registry.Owner](p.View, registry.VolumeOwnerKey(volume)).GetSet() == set ||
			slices.ContainsFunc(v.GetUnits(), func(user string) bool { _, ours := slices.BinarySearch(names, unit.Name(user)); return ours })
	}
	for _, name := range names {
		for secret := range registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetSecrets() {
			secrets[secret] = true
		}
	}
	for name, rec := range registry.Under[string](p.View, registry.SecretsPrefix) {
		if s, _ := registry.Decode[registry.Secret](rec); !strings.Contains(name, "/") && s.GetSet() == set {
			secrets[name] = true
		}
	}
	maps.DeleteFunc(volumes, func(_ string, ours bool) bool { return !ours })
	out.Volumes, out.Secrets = slices.Sorted(maps.Keys(volumes)), slices.Sorted(maps.Keys(secrets))
	out.VolumesInUse = volumesInUse(p, out.Volumes, names)
	out.SecretsInUse = secretsInUse(p, out.Secrets, names)
	return out
}

// destroyUnits is one part of a destruction that has passed checkDestroyAndConsent.
func (h handlers) destroyUnits(r *handler.Request, names []unit.Name) (*api.Applied, error) {
	consent := r.Consent()
	consent.IsChecked = true
	request := api.Apply{Why: calls.ReasonOf(r.Header), Changes: releaser.Destruction(names)}
	r.Audit.Because(request.Why)
	applied, written, err := h.Write(r.Context(), r.Caller, consent, request)
	if err == nil {
		written = request.Changes
	}
	changes.AuditUnits(r, written)
	return applied, err
}
