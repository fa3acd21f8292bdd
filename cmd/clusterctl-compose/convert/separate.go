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
func (s *service) aliasesOn(key string, member types.ServiceNetworkConfig) []string {
	names := s.aliases(member)
	if !s.p.request.Separate || !bool(s.p.Networks[key].External) {
		return names
	}
	s.p.decide("network", "%s is shared, so other projects find this copy's services there only as %s", key, scope.Name(s.p.Name, "NAME"))
	if unit.IsLabel(strings.ToLower(s.Hostname)) && !slices.Contains(names, s.Hostname) {
		names = append(names, s.Hostname) // see unit.File.NetworkNames
	}
	for i, name := range names {
		if _, hasPrefix := scope.ShortObject(s.p.Name, name); !hasPrefix {
			names[i] = scope.Object(s.p.Name, name)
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
