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

// keepTogether puts the services that may reach each other through their machine on the same one.
// A stack of Swarm can't rely on that.
func (p *project) keepTogether() {
	if p.swarm != "" {
		return
	}
	if !slices.ContainsFunc(p.services, (*service).callsMachine) {
		for _, s := range p.services {
			if slices.ContainsFunc(s.Ports, isOnLoopback) && s.listensOnMachine() {
				p.decide("machine", "%s publishes on loopback, which only programs on its machine reach; MachineID in x-cluster chooses that machine", s.Name)
			}
		}
		return
	}
	members := p.machineSharers()
	if len(members) < 2 {
		return
	}
	lead := slices.MaxFunc(members, func(a, b *service) int { return cmp.Compare(a.weight(), b.weight()) })
	machine, together := cmp.Or(lead.home(), lead.now().Machine), []string{}
	for _, s := range members {
		if s == lead {
			continue
		}
		if why, fix := s.keptFrom(lead, machine); why != "" {
			p.warn(s.at(), s.Name+" and "+lead.Name+" may not reach each other by localhost or host-gateway, since "+why, "if they need to, "+fix)
		} else if !s.isSteered() {
			machine, together = cmp.Or(machine, s.home()), append(together, s.Name)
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
		usesPorts := s.callsMachine() || s.listensOnMachine()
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
func (s *service) keptFrom(lead *service, machine string) (why, fix string) {
	home := s.home()
	switch {
	case s.replicas > 1 || lead.replicas > 1:
		return "replicas run on several machines", "give both the same MachineID in x-cluster"
	case s.extends("MachineOf"), s.extends("MachineID") && s.value("MachineID") == lead.value("MachineID"):
	case s.isSteered():
		return "each has its own placement", "keep constraints, MachineID, Conflicts and Copies in only one of them"
	case home == "" || machine == "" || home == machine:
	case len(s.volumes)+len(s.imagePaths) > 0:
		return s.Name + " has its data on " + home, "run clusterctl volume move " + strings.Join(s.volumeNames(), " ") + " " + machine + " --stop, and apply again"
	default:
		return s.Name + " has its data or devices on " + home, "bring those to " + machine + ", and give both that MachineID in x-cluster"
	}
	return "", ""
}

// weight is highest for the service that is hardest to move. The others follow that one.
func (s *service) weight() (w int) {
	hasPath := slices.ContainsFunc(s.lines, func(l line) bool { return l.Key == "HostPath" && unit.HoldsData(strings.Trim(l.Value, "\"")) })
	mayLead := !s.isOneOff() && s.replicas == 1 && !s.extends("MachineOf")
	for _, counts := range []bool{mayLead, s.isSteered(), !s.job, hasPath || len(s.Devices) > 0, len(s.volumeNames()) > 0, !s.callsMachine()} {
		if w *= 2; counts {
			w++
		}
	}
	return w
}

// home is the machine that the service can't leave without a loss; empty: there is none.
func (s *service) home() string {
	if now := s.now(); now.Machine != "" && (now.Stays || len(s.p.request.ImageVolumes[s.Name].Unkept) > 0) {
		return now.Machine
	}
	for _, name := range s.volumeNames() {
		if at := s.p.request.VolumePlaces[name]; at.Machine != "" && !s.hasDataPolicy() {
			return at.Machine
		}
	}
	return ""
}

func (s *service) volumeNames() (names []string) {
	for _, name := range slices.Concat(s.volumes, s.imageVolumes()) {
		names = append(names, strings.TrimSuffix(name, ".volume"))
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// value is that of a key in x-cluster.
func (s *service) value(key string) (last string) {
	for _, l := range s.cluster {
		if l.Key == key {
			last = l.Value
		}
	}
	return last
}

// isSteered says whether the file itself chooses the service's machine.
func (s *service) isSteered() bool {
	return len(s.Deploy.Placement.Constraints) > 0 || slices.ContainsFunc(strings.Fields("MachineID MachineOf MachineMetadata Conflicts Copies"), s.extends)
}

// callsMachine says whether the service has a name or address for its own machine.
func (s *service) callsMachine() bool {
	return slices.ContainsFunc(s.lines, func(l line) bool {
		return l.Key == "Network" && l.Value == "host" || l.Key == "AddHost" && strings.HasSuffix(l.Value, ":host-gateway")
	})
}

func (s *service) listensOnMachine() bool {
	return s.has(container.Section, "PublishPort") && slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool { return p.Published != "" })
}

func isOnLoopback(p types.ServicePortConfig) bool {
	address, _ := netip.ParseAddr(p.HostIP) // none is not loopback
	return address.IsLoopback()
}
