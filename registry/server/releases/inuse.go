package releases

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// secretsInUse says what still needs some secrets after the sorted units are destroyed.
func secretsInUse(p *status.Snapshot, names []string, destroyed []unit.Name) map[string]string {
	if len(names) == 0 {
		return nil
	}
	inUse := map[string]string{}
	users := p.Secrets.Users()
	for _, name := range names {
		switch others := remaining(users[name], destroyed); {
		case secrets.IsForClusterBackup(p.View, name):
			inUse[name] = "the backups of the cluster"
		case registry.IsDNSSecret(p.View, name):
			inUse[name] = "the ingress"
		case len(others) > 0:
			inUse[name] = phrase.SomeOf(others)
		}
	}
	return inUse
}

// volumesInUse says which units still need some volumes after the sorted units are destroyed.
func volumesInUse(p *status.Snapshot, names []string, destroyed []unit.Name) map[string]string {
	users := map[string][]unit.Name{}
	for rest, rec := range registry.Under[string](p.View, registry.VolumesPrefix) {
		_, volume, _ := strings.Cut(rest, "/")
		if !slices.Contains(names, volume) {
			continue
		}
		v, _ := registry.Decode[registry.Volume](rec) // a damaged one names no units
		for _, user := range v.GetUnits() {
			if _, exists := p.View.Get(registry.UnitKey(unit.Name(user))); exists {
				users[volume] = append(users[volume], unit.Name(user))
			}
		}
	}
	inUse := map[string]string{}
	for volume, all := range users {
		if others := remaining(all, destroyed); len(others) > 0 {
			inUse[volume] = phrase.SomeOf(others)
		}
	}
	return inUse
}

// remaining returns the users that are not among the sorted destroyed units, each once.
func remaining(users, destroyed []unit.Name) []unit.Name {
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(users))), func(name unit.Name) bool {
		_, isDestroyed := slices.BinarySearch(destroyed, name)
		return isDestroyed
	})
}
