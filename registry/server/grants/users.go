package grants

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// user is a unit whose file names a port, a volume or a secret.
type user struct {
	name unit.Name
	set  string
	port unit.Port // unset for a volume or a secret
}

// users are the units that use what a request names, each list sorted by name.
type users struct {
	ports            []user
	volumes, secrets map[string][]user
}

// findUsers reads all units once. Until a new version has settled, the previous one counts too,
// because the unit may go back to it. So do the versions of releases under way.
func (pl *plan) findUsers() users {
	found := users{volumes: map[string][]user{}, secrets: map[string][]user{}}
	if len(pl.ports)+len(pl.volumes)+len(pl.secrets) == 0 {
		return found
	}
	all := slices.Collect(status.UnderRelease(pl.View))
	for name, u := range pl.UnitRecords.Stored() {
		all = append(all, status.Released{Name: name, Set: u.Set, File: unit.Hash(u.File)})
		if registry.UnderWay(u) {
			all = append(all, status.Released{Name: name, Set: u.Set, File: unit.Hash(u.Rollout.Before.GetFile())})
		}
	}
	slices.SortFunc(all, func(a, b status.Released) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Set, b.Set), cmp.Compare(a.File, b.File))
	})
	for _, v := range slices.Compact(all) {
		about := pl.Files.About(pl.View, v.File, v.Name)
		ports := slices.Clone(about.Ports())
		for _, number := range about.Routing.TCPPorts() {
			ports = append(ports, unit.TCPPort(number))
		}
		for _, port := range ports {
			if slices.ContainsFunc(pl.ports, port.Clashes) {
				found.ports = append(found.ports, user{v.Name, v.Set, port})
			}
		}
		for _, volume := range pl.volumes {
			if about.NamesVolume(volume) {
				found.volumes[volume] = append(found.volumes[volume], user{name: v.Name, set: v.Set})
			}
		}
		for _, secret := range about.AllSecrets() {
			if slices.Contains(pl.secrets, secret) {
				found.secrets[secret] = append(found.secrets[secret], user{name: v.Name, set: v.Set})
			}
		}
	}
	return found
}

func (us users) ofPort(port unit.Port) []user {
	return slices.DeleteFunc(slices.Clone(us.ports), func(u user) bool { return !u.port.Clashes(port) })
}

// ofSet returns the users that belong to a set, each once.
func ofSet(all []user, set string) (names []unit.Name) {
	for _, u := range all {
		if u.set == set {
			names = append(names, u.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// someOf names the first few units, and counts the rest.
func someOf(names []unit.Name) string { return phrase.FirstOf(names, 10) }
