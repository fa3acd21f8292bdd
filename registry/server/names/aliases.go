package names

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// aliases is an index of the names that units declare on container networks. A name server
// needs them while their containers are down: see api.NamedUnits.Aliases.
type aliases struct {
	of map[unit.Name]unitAliases // only of units on such networks
	by map[string]map[string]int // by network and name: how often it is declared
}

// unitAliases are the names in one unit's file.
type unitAliases struct {
	file  string // its key
	names map[string][]string
}

func newAliases() aliases {
	return aliases{of: map[unit.Name]unitAliases{}, by: map[string]map[string]int{}}
}

// set records the names in a unit's file, except its own in the cluster, and returns the
// networks that may have changed. The file of a unit that is gone is the zero record.
func (a aliases) set(name unit.Name, file registry.Record, own []string) (networks []string) {
	before := a.of[name]
	if before.file == file.Key && file.Key != "" {
		return nil
	}
	now := status.NetworkNames(name, file.Value)
	for network, names := range now {
		now[network] = slices.DeleteFunc(names, func(alias string) bool { return slices.Contains(own, alias) })
	}
	delete(a.of, name)
	if len(now) > 0 {
		a.of[name] = unitAliases{file.Key, now}
	}
	return append(a.count(before.names, -1), a.count(now, 1)...)
}

// count adds step to the count of each name, and returns their networks.
func (a aliases) count(byNetwork map[string][]string, step int) (networks []string) {
	for network, names := range byNetwork {
		if a.by[network] == nil {
			a.by[network] = map[string]int{}
		}
		for _, alias := range names {
			if a.by[network][alias] += step; a.by[network][alias] == 0 {
				delete(a.by[network], alias)
			}
		}
		if len(a.by[network]) == 0 {
			delete(a.by, network)
		}
		networks = append(networks, network)
	}
	return networks
}

// on are the names that are declared on a network, sorted.
func (a aliases) on(network string) []string { return slices.Sorted(maps.Keys(a.by[network])) }
