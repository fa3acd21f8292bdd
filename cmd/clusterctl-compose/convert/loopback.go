package convert

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// deployed returns what the cluster has of the project, and has clusterctl fetch it if it hasn't yet.
func (p *project) deployed() *compose.Deployed {
	p.out.AsksDeployed = true
	return &p.request.Deployed
}

func (s *service) now() compose.DeployedService { return s.p.deployed().Services[s.Name] }

// colocation decides whether a service must, and can, run on the same machine as another one. Services
// may rely on that to reach each other by localhost or host-gateway.
type colocation struct{ *service }

// keepTogether puts the services that may reach each other through their machine on the same one.
// A stack of Swarm can't rely on that.
func (p *project) keepTogether() {
	if p.swarm != "" {
		return
	}
	if !slices.ContainsFunc(p.services, func(s *service) bool { return s.colocation.callsMachine() }) {
		for _, s := range p.services {
			if slices.ContainsFunc(s.Ports, isOnLoopback) && s.colocation.listensOnMachine() {
				p.decide("machine", "%s publishes on loopback, which only programs on its machine reach; MachineID in x-cluster chooses that machine", s.Name)
			}
		}
		return
	}
	members := p.machineSharers()
	if len(members) < 2 {
		return
	}
	lead := slices.MaxFunc(members, func(a, b *service) int {
		return cmp.Compare(a.colocation.weight(), b.colocation.weight())
	})
	machine, together := cmp.Or(lead.colocation.home(), lead.now().Machine), []string{}
	for _, s := range members {
		if s == lead {
			continue
		}
		if why, fix := s.colocation.keptFrom(lead, machine); why != "" {
			p.warn(s.at(), s.Name+" and "+lead.Name+" may not reach each other by localhost or host-gateway, since "+why, "if they need to, "+fix)
		} else if !s.colocation.isSteered() {
			machine, together = cmp.Or(machine, s.colocation.home()), append(together, s.Name)
			s.set(s.at(), cluster, "MachineOf", lead.names()[0]+".service")
		}
	}
	if len(together) > 0 {
		p.decide("machine", "the machine of %s also runs %s, since they may reach each other by its ports", lead.Name, strings.Join(together, ", "))
	}
}

// machineSharers returns the services that use the machine's ports, and will have units.
func (p *project) machineSharers() (members []*service) {
	chosen := map[string]bool{}
	for _, name := range p.request.Only {
		chosen[name] = true
	}
	for _, s := range p.services {
		usesPorts := s.colocation.callsMachine() || s.colocation.listensOnMachine()
		if !usesPorts || s.replicas == 0 || s.global {
			continue
		}
		comes := s.isOneOff() || p.request.OneOff == nil && (len(chosen) == 0 || chosen[s.Name])
		if comes || s.now().Text != "" {
			members = append(members, s)
		}
	}
	return members
}

// keptFrom says why a service can't follow another to its machine, which may be unknown.
func (c colocation) keptFrom(lead *service, machine string) (why, fix string) {
	home := c.home()
	switch {
	case c.replicas > 1 || lead.replicas > 1:
		return "replicas run on several machines", "give both the same MachineID in x-cluster"
	case c.xCluster.has("MachineOf"),
		c.xCluster.has("MachineID") && c.xCluster.value("MachineID") == lead.xCluster.value("MachineID"):
	case c.isSteered():
		return "each has its own placement", "keep constraints, MachineID, Conflicts and Copies in only one of them"
	case home == "" || machine == "" || home == machine:
	case len(c.volumes)+len(c.imageVolumes.paths) > 0:
		return c.Name + " has its data on " + home, "run clusterctl volume move " + strings.Join(c.volumeNames(), " ") + " " + machine + " --stop, and apply again"
	default:
		return c.Name + " has its data or devices on " + home, "bring those to " + machine + ", and give both that MachineID in x-cluster"
	}
	return "", ""
}

// weight is highest for the service that is hardest to move. The others follow that one.
func (c colocation) weight() (w int) {
	hasPath := slices.ContainsFunc(c.lines, func(l line) bool { return l.Key == "HostPath" && unit.HoldsData(strings.Trim(l.Value, "\"")) })
	mayLead := !c.isOneOff() && c.replicas == 1 && !c.xCluster.has("MachineOf")
	for _, counts := range []bool{mayLead, c.isSteered(), !c.job, hasPath || len(c.Devices) > 0, len(c.volumeNames()) > 0, !c.callsMachine()} {
		if w *= 2; counts {
			w++
		}
	}
	return w
}

// home is the machine that the service can't leave without a loss; empty: there is none.
func (c colocation) home() string {
	if now := c.now(); now.Machine != "" && (now.Stays || len(c.p.request.ImageVolumes[c.Name].Unkept) > 0) {
		return now.Machine
	}
	for _, name := range c.volumeNames() {
		if at := c.p.request.VolumePlaces[name]; at.Machine != "" && !c.xCluster.hasDataPolicy() {
			return at.Machine
		}
	}
	return ""
}

func (c colocation) volumeNames() (names []string) {
	for _, name := range slices.Concat(c.volumes, c.imageVolumes.all()) {
		names = append(names, strings.TrimSuffix(name, ".volume"))
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// isSteered says whether the file itself chooses the service's machine.
func (c colocation) isSteered() bool {
	return len(c.Deploy.Placement.Constraints) > 0 || slices.ContainsFunc(strings.Fields("MachineID MachineOf MachineMetadata Conflicts Copies"), c.xCluster.has)
}

// callsMachine says whether the service has a name or address for its own machine.
func (c colocation) callsMachine() bool {
	return slices.ContainsFunc(c.lines, func(l line) bool {
		return l.Key == "Network" && l.Value == "host" || l.Key == "AddHost" && strings.HasSuffix(l.Value, ":host-gateway")
	})
}

func (c colocation) listensOnMachine() bool {
	return c.has(container.Section, "PublishPort") && slices.ContainsFunc(c.Ports, func(p types.ServicePortConfig) bool { return p.Published != "" })
}

func isOnLoopback(p types.ServicePortConfig) bool {
	address, _ := netip.ParseAddr(p.HostIP) // none is not loopback
	return address.IsLoopback()
}
