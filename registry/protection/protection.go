package protection

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// The protections that come from the cluster's settings, and not from a unit's text.
var (
	// OfUnits are enforced by a unit's own machine.
	OfUnits = feature.Signatures | feature.IdentityPatterns | feature.Confinement
	// OfLeaders lapse while an older machine leads, so a newer one takes the lead from it.
	OfLeaders = OfUnits | feature.Limits | feature.Isolation | feature.Notifications | feature.Backups
)

// Rules are a cluster's rules for signatures.
type Rules []run.TrustRule

// ReadRules returns the rules. If they can't be read, any image may need a signature.
func ReadRules(view feature.View) Rules {
	rec, found := view.Get(registry.ImageTrustKey)
	if !found {
		return nil
	}
	t, err := registry.Decode[registry.ImageTrust](rec)
	if err != nil {
		return Rules{{Pattern: "**"}}
	}
	return t.List()
}

func kindsOf(r run.TrustRule) feature.Set {
	if r.Signer.IdentityPattern != "" {
		return feature.Signatures | feature.IdentityPatterns
	}
	return feature.Signatures
}

// Kinds returns what any unit may need because of the rules.
func (rules Rules) Kinds() (all feature.Set) {
	for _, r := range rules {
		all |= kindsOf(r)
	}
	return all
}

// OfText returns what a unit with this text needs because of the rules.
func (rules Rules) OfText(name unit.Name, text []byte) (needs feature.Set) {
	if len(rules) == 0 {
		return 0
	}
	images, complete := Images(name, text)
	for _, r := range rules {
		matches := func(image string) bool {
			ref, err := run.ParseImage(image)
			return err != nil || MayBeID(image) || r.Pattern.Matches(ref)
		}
		if !complete || slices.ContainsFunc(images, matches) {
			needs |= kindsOf(r)
		}
	}
	return needs
}

// OfSet returns what a unit needs because a deployer has changed its set. An instance without a
// set has that of its template.
func OfSet(view feature.View, name unit.Name) feature.Set {
	set := feature.Lookup[registry.Unit](view, registry.UnitKey(name)).GetSet()
	if template, ok := name.Template(); ok && set == "" {
		set = feature.Lookup[registry.Unit](view, registry.UnitKey(template)).GetSet()
	}
	if _, deployed := view.Get(registry.DeployedKey(set)); deployed {
		return feature.Confinement
	}
	return 0
}

// InUse returns the protections that a cluster relies on.
func InUse(view feature.View) feature.Set {
	used := ReadRules(view).Kinds()
	if _, scheduled := view.Get(registry.BackupScheduleKey); scheduled {
		used |= feature.Backups
	}
	for range view.Range(registry.Prefix(registry.ReceiversPrefix)) {
		used |= feature.Notifications
		break
	}
	for range view.Range(registry.Prefix(registry.DeployedPrefix)) {
		used |= feature.Confinement
		break
	}
	for rec := range view.Range(registry.Prefix(registry.GrantsPrefix)) {
		g, _ := registry.Decode[registry.Grant](rec)
		if max(g.GetMemoryBytes(), g.GetCpuMillis()) > 0 {
			used |= feature.Limits
		}
		restricted := g.GetIsolated() || g.GetWorkersOnly() || len(g.GetGuards()) > 0
		if restricted || max(g.GetUnitsMax(), g.GetRecordBytes(), g.GetImageBytes()) > 0 {
			used |= feature.Isolation
		}
	}
	return used
}
