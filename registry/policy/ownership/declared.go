package ownership

import (
	"path"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/confine"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Data outlives units, and a unit's text doesn't say whether a secret is external. So each apply sends what
// its files declare, and the cluster keeps that in a [registry.DeclaredData]. Only that record lets a purge
// delete data. A [registry.Owner] does not: it lets a set's deployers use a volume, which may be external.

// Declared answers what one set has declared. Make it with [DeclaredBy].
type Declared struct {
	view   registry.View
	set    string
	record *registry.DeclaredData // nil: nothing
	owners map[string]string      // see status.DeclaringSets
}

// DeclaredBy reads the declarations of a set.
func DeclaredBy(view registry.View, set string) Declared {
	return Declared{view, set, declaredData(view, set), status.DeclaringSets(view)}
}

func declaredData(view registry.View, set string) *registry.DeclaredData {
	return registry.Lookup[registry.DeclaredData](view, registry.DeclaredDataKey(set))
}

// isPattern says that a declared name stands for those of a template's instances.
func isPattern(name string) bool { return strings.Contains(name, "*") }

func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, name) // a malformed pattern matches nothing
		return matches
	})
}

// OwnsVolume says that the set is the recorded owner of a volume or a state directory.
func (d Declared) OwnsVolume(volume string) bool {
	name := status.DeclaredName(volume)
	if owner, isOwned := d.owners[name]; isOwned {
		return owner == d.set
	}
	if d.IsExternalVolume(volume) || !matchesAny(d.record.GetVolumes(), name) {
		return false
	}
	// A deployer's pattern must not reach a volume that the set was never given.
	return status.VolumeOwner(d.view, volume) == d.set || !HasDeployers(d.view, d.set)
}

// IsExternalVolume says that the set's files have last called a volume external.
func (d Declared) IsExternalVolume(volume string) bool {
	return slices.Contains(d.record.GetExternalVolumes(), status.DeclaredName(volume))
}

// IsForeignVolume says that a volume belongs to another set: that set has declared it, or else has
// created it or was granted it, and does not call it external.
func (d Declared) IsForeignVolume(volume string) bool {
	if owner, isOwned := d.owners[status.DeclaredName(volume)]; isOwned && owner != d.set {
		return true
	}
	return d.isGivenToAnother(volume)
}

func (d Declared) isGivenToAnother(volume string) bool {
	other := status.VolumeOwner(d.view, volume)
	if other == "" || other == d.set {
		return false
	}
	return !slices.Contains(declaredData(d.view, other).GetExternalVolumes(), status.DeclaredName(volume))
}

// HasSecret says that the set's files have named a secret, other than as external.
func (d Declared) HasSecret(name string) bool {
	return matchesAny(d.record.GetSecrets(), name) && !d.IsExternalSecret(name)
}

// IsExternalSecret says that the set's files have last called a secret external.
func (d Declared) IsExternalSecret(name string) bool {
	return slices.Contains(d.record.GetExternalSecrets(), name)
}

// Declare returns the writes that add the declarations of an apply to those of its set; none if they
// are known. An apply may cover only some services, so earlier declarations stay while their data does.
// A volume that the set can't own is left out.
func Declare(
	view registry.View, set string, asked *registry.DeclaredData, byDeployer bool,
) (preconditions []registry.Precondition, ops []registry.Op) {
	l := New(view, nil)
	d := DeclaredBy(view, set)
	next := &registry.DeclaredData{}
	if d.record != nil {
		next = proto.CloneOf(d.record)
	}
	others := map[string]*registry.DeclaredData{} // that lose a volume
	var own, external []string
	for _, volume := range asked.ExternalVolumes {
		external = append(external, status.DeclaredName(volume))
	}
	for _, volume := range asked.Volumes {
		name := status.DeclaredName(volume)
		if slices.Contains(external, name) || !l.mayDeclare(d, volume, byDeployer) {
			continue
		}
		own = append(own, name)
		if other := d.owners[name]; other != "" && other != set && !isPattern(name) {
			if others[other] == nil {
				others[other] = declaredData(view, other)
			}
			others[other].Volumes = without(others[other].Volumes, []string{name})
		}
	}
	secrets := without(asked.Secrets, asked.ExternalSecrets)
	if byDeployer {
		secrets = slices.DeleteFunc(secrets, func(name string) bool {
			secret := registry.Lookup[registry.Secret](view, registry.SecretKey(name))
			return isPattern(name) || secret != nil && secret.Set != set
		})
	}
	isVolumeGone := func(volume string) bool { return !isPattern(volume) && !l.isInUse(set, volume) }
	isSecretGone := func(name string) bool {
		_, exists := view.Get(registry.SecretKey(name))
		return !isPattern(name) && !exists
	}
	next.Volumes = merge(next.Volumes, isVolumeGone, external, own)
	next.ExternalVolumes = merge(next.ExternalVolumes, isVolumeGone, own, external)
	next.Secrets = merge(next.Secrets, isSecretGone, asked.ExternalSecrets, secrets)
	next.ExternalSecrets = merge(next.ExternalSecrets, isSecretGone, secrets, asked.ExternalSecrets)
	if preconditions, ops = storeDeclared(view, set, next); len(ops) == 0 {
		return nil, nil
	}
	for other, record := range others {
		moreGuards, moreOps := storeDeclared(view, other, record)
		preconditions = append(preconditions, moreGuards...)
		ops = append(ops, moreOps...)
	}
	precondition, op := l.Serialize(set) // of two sets that declare a volume at once, one is judged again
	return append(preconditions, precondition), append(ops, op)
}

// mayDeclare says whether a set owns a volume that it declares. A declaration of another set is void
// if it has led to neither a unit nor data.
func (l *Ledger) mayDeclare(d Declared, volume string, byDeployer bool) bool {
	name := status.DeclaredName(volume)
	switch owner := d.owners[name]; {
	case owner == d.set, isPattern(name):
		return true
	case owner != "" && l.isInUse(owner, name), d.isGivenToAnother(volume):
		return false
	}
	return !byDeployer || !unit.IsDirectory(name) && l.mayUseVolume(d.set, volume)
}

// hasData is exists for a declared name.
func (l *Ledger) hasData(name string) bool {
	return l.exists(name) || unit.IsDirectory(name) && l.exists(unit.StateVolume(name))
}

// isInUse says that a declared volume exists, or that a unit of the set would create it.
func (l *Ledger) isInUse(set, name string) bool {
	return l.hasData(name) || slices.Contains(l.users(confine.Claim{Kind: confine.Volume, Name: name}), set)
}

// merge returns the sorted names that are added, and the earlier ones that are neither gone nor withdrawn.
func merge(earlier []string, isGone func(string) bool, withdrawn, added []string) []string {
	kept := slices.DeleteFunc(without(earlier, slices.Concat(withdrawn, added)), isGone)
	return slices.Compact(slices.Sorted(slices.Values(append(kept, added...))))
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

// storeDeclared returns the write that replaces a set's record, if it differs. An empty record is deleted.
func storeDeclared(
	view registry.View, set string, next *registry.DeclaredData,
) ([]registry.Precondition, []registry.Op) {
	key := registry.DeclaredDataKey(set)
	_, exists := view.Get(key)
	preconditions := []registry.Precondition{view.Unchanged(key)}
	isEmpty := len(next.Volumes)+len(next.Secrets)+len(next.ExternalVolumes)+len(next.ExternalSecrets) == 0
	switch {
	case isEmpty && exists:
		return preconditions, []registry.Op{{Delete: registry.Single(key)}}
	case isEmpty, proto.Equal(next, declaredData(view, set)):
		return nil, nil
	}
	return preconditions, []registry.Op{{Key: key, Value: registry.Encode(next)}}
}

// releaseDeclared returns the write that ends the ownership of a volume that is gone.
func (l *Ledger) releaseDeclared(volume string) ([]registry.Precondition, []registry.Op) {
	name := status.DeclaredName(volume)
	set := status.DeclaringSets(l.view)[name]
	if set == "" || l.isInUse(set, name) || l.isInUse(set, volume) {
		return nil, nil
	}
	next := declaredData(l.view, set)
	next.Volumes = without(next.Volumes, []string{name})
	return storeDeclared(l.view, set, next)
}

// TrimDeclared returns the write that ends a purge's work on a set's record. The set stays the owner of
// the volumes that were kept. A mark as external stays where a second purge would otherwise delete the data.
func TrimDeclared(view registry.View, set string) ([]registry.Precondition, []registry.Op) {
	next := declaredData(view, set)
	if next == nil {
		return nil, nil
	}
	l := New(view, nil)
	next.Volumes = slices.DeleteFunc(next.Volumes, func(name string) bool { return !l.hasData(name) })
	next.ExternalVolumes = slices.DeleteFunc(next.ExternalVolumes, func(name string) bool {
		return !l.exists(name) || !implicit.Is(name) || status.VolumeOwner(view, name) != set
	})
	next.Secrets = nil
	next.ExternalSecrets = slices.DeleteFunc(next.ExternalSecrets, func(name string) bool {
		return registry.Lookup[registry.Secret](view, registry.SecretKey(name)).GetSet() != set
	})
	return storeDeclared(view, set, next)
}
