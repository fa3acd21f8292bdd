package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/unit"
)

// linkNetwork takes the place of docker's default bridge for services that are linked on it.
const linkNetwork = "bridge-links"

// nameIndex has what services say about each other's names and networks.
type nameIndex struct {
	containers map[string]string   // services, by container_name
	linkedAs   map[string][]string // the aliases in links, by the linked service
	fixed      map[string]bool     // the networks on which a service has a fixed address
}

// indexNames fills the index, and reports names that two services have.
func (p *project) indexNames() {
	p.named = nameIndex{map[string]string{}, map[string][]string{}, map[string]bool{}}
	byName := map[string]*service{}
	for _, s := range p.services {
		byName[s.Name] = s
		if other, taken := p.named.containers[s.ContainerName]; taken {
			p.reportSharedName(s, other)
		} else if s.ContainerName != "" {
			p.named.containers[s.ContainerName] = s.Name
		}
		for key, member := range s.Networks {
			if member != nil && member.Ipv4Address+member.Ipv6Address != "" {
				p.named.fixed[key] = true
			}
		}
	}
	p.indexLinks(byName)
}

// reportSharedName warns of a container_name that another service has, too. It is an error only if
// a service joins the network of that container, and so might join the wrong one.
func (p *project) reportSharedName(s *service, other string) {
	report := p.warn
	joins := func(third *service) bool { return third.NetworkMode == types.ContainerPrefix+s.ContainerName }
	if slices.ContainsFunc(p.services, joins) {
		report = p.fail
	}
	report(s.at("container_name"), other+" has the container_name "+s.ContainerName+", too, so it leads to both",
		"rename one, or share the name with aliases in networks")
}

func (p *project) indexLinks(byName map[string]*service) {
	var onBridge []*service
	byAlias := map[string]*service{}
	for _, s := range p.services {
		for _, link := range s.Links {
			name, alias, _ := strings.Cut(link, ":")
			target := byName[name]
			if target == nil {
				continue // it is left out of the project, and the plan says so
			}
			if s.NetworkMode == "bridge" && target.NetworkMode == "bridge" {
				onBridge = append(onBridge, s, target)
			}
			if alias == "" {
				continue
			}
			if other := cmp.Or(byName[alias], byAlias[alias], target); other != target {
				p.warn(s.item("links", link), "a link's name holds for the whole network, so "+alias+" can lead to both "+other.Name+" and "+name, "choose another name")
			}
			byAlias[alias], p.named.linkedAs[name] = target, append(p.named.linkedAs[name], alias)
		}
	}
	if len(onBridge) == 0 {
		return
	}
	if p.Networks == nil {
		p.Networks = types.Networks{}
	}
	p.Networks[linkNetwork] = types.NetworkConfig{Name: p.Name + "_" + linkNetwork}
	p.decide("network", "linked services with network_mode: bridge join %s instead, so that they find each other on any machine", p.Networks[linkNetwork].Name)
	for _, s := range onBridge {
		s.NetworkMode, s.Networks = "", map[string]*types.ServiceNetworkConfig{linkNetwork: nil}
	}
}

// hostAlias is the service's hostname if HostName= doesn't make it a name on the network.
func hostAlias(s *types.ServiceConfig) string {
	notLabel := func(part string) bool { return !unit.IsLabel(part) }
	parts := strings.Split(strings.ToLower(s.Hostname), ".")
	if hasDomain := len(parts) > 1 || s.DomainName != ""; !hasDomain || slices.ContainsFunc(parts, notLabel) {
		return ""
	}
	return s.Hostname
}
