package convert

import (
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// aliasesOn returns the service's names on a network. A separate copy shares an external network
// with its original, so its names there have its prefix. The name server adds that for its services.
func (nw networking) aliasesOn(key string, member types.ServiceNetworkConfig) []string {
	names := nw.aliases(member)
	if !nw.p.request.Separate || !bool(nw.p.Networks[key].External) {
		return names
	}
	nw.p.decide("network", "%s is shared, so other projects find this copy's services there only as %s", key, scope.Name(nw.p.Name, "NAME"))
	if unit.IsLabel(strings.ToLower(nw.Hostname)) && !slices.Contains(names, nw.Hostname) {
		names = append(names, nw.Hostname) // see unit.File.NetworkNames
	}
	for i, name := range names {
		if _, hasPrefix := scope.ShortObject(nw.p.Name, name); !hasPrefix {
			names[i] = scope.Object(nw.p.Name, name)
		}
	}
	return names
}

// leftOutNames returns the names of the services that a separate copy doesn't run.
func (p *project) leftOutNames() []string {
	if !p.request.Separate {
		return nil
	}
	found := map[string]bool{}
	for name, s := range p.DisabledServices {
		names := []string{name, s.ContainerName, s.Hostname}
		for _, member := range s.Networks {
			if member != nil {
				names = append(names, member.Aliases...)
			}
		}
		for _, name := range names {
			found[strings.ToLower(name)] = true
		}
	}
	delete(found, "")
	return slices.Sorted(maps.Keys(found))
}
