package names

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	views "github.com/clusterd/clusterd/registry/network/overlay"
)

// tasksLabel, before a name, asks for all of its instances, as in docker's Swarm.
const tasksLabel = "tasks."

// about returns the same question for another name.
func (q question) about(name string) question {
	dot := strings.LastIndexByte(name, '.')
	q.one, q.name = name[:max(dot, 0)], name[dot+1:]
	return q
}

// answerDockerName answers the names that docker derives: tasks.NAME, NAME.NETWORK, and a
// container's default host name. A name that a unit declares comes first.
func (s *Server) answerDockerName(ctx context.Context, m *dns.Msg, q question, from netip.Addr, member membership) bool {
	if declared, _ := member.find(q); declared != nil || q.protocol != "" {
		return false
	}
	addresses, ok := s.instances(ctx, member, q, q.short)
	if !ok {
		addresses, ok = s.onNamedNetwork(ctx, q, from, member)
	}
	if !ok {
		return false
	}
	if m.Answer = records(m.Question[0].Name, addresses, m.Question[0].Qtype); len(m.Answer) == 0 {
		s.endSearch(m, q, from)
	}
	return true
}

// instances returns the addresses of tasks.NAME or of a default host name; false: it is neither.
func (s *Server) instances(ctx context.Context, member membership, q question, name string) ([]netip.Addr, bool) {
	if rest, ok := strings.CutPrefix(name, tasksLabel); ok {
		n, service := member.find(q.about(rest))
		if n != nil && s.mayBeNamesake(ctx, q.about(rest), n, service) {
			return nil, true
		}
		// The alias example.org must not hide the host tasks.example.org.
		mayBeOutside := service.Alias && strings.Contains(rest, ".") && name == q.short
		return instancesOf(service), n != nil && !mayBeOutside
	}
	for _, n := range member {
		if a, ok := n.hosts[name]; ok {
			return []netip.Addr{a}, true
		}
	}
	return nil, false
}

// onNamedNetwork returns the addresses of NAME.NETWORK. Only compose services have that name: with
// a file shop.network, web.shop may well be an outside host.
func (s *Server) onNamedNetwork(ctx context.Context, q question, from netip.Addr, member membership) ([]netip.Addr, bool) {
	for _, n := range member {
		name, ok := strings.CutSuffix(q.short, "."+strings.ToLower(strings.TrimSuffix(string(n.name), ".network")))
		if !ok {
			continue
		}
		short := question{set: q.set}.about(name)
		if _, service := (membership{n}).find(short); len(service.Composed) > 0 {
			if s.mayBeNamesake(ctx, short, n, service) {
				return nil, true
			}
			return s.addressesFor(from, n, service), true
		}
		if addresses, ok := s.instances(ctx, membership{n}, q, name); ok {
			return addresses, true
		}
	}
	return nil, false
}

// mayBeNamesake says whether a name on a shared network is, or may be, one that the caller's set has for itself.
func (s *Server) mayBeNamesake(ctx context.Context, q question, n *overlayNetwork, found views.Service) bool {
	shadowed, err := s.setHasOwn(ctx, q, n, found)
	return shadowed || err != nil
}

// addressesFor returns where a name leads for a caller.
func (s *Server) addressesFor(from netip.Addr, n *overlayNetwork, service views.Service) (all []netip.Addr) {
	own, isOwn := s.ownAddress(from, n, service)
	if isOwn {
		all = append(all, own)
	}
	switch {
	case service.Direct, s.isScraped(from, n, service):
		isListed := func(a netip.Addr) bool { return isOwn && a == own }
		return append(all, slices.DeleteFunc(instancesOf(service), isListed)...)
	case isOwn || !service.Address.IsValid():
		return all
	}
	return []netip.Addr{service.Address}
}

// isScraped says whether a caller such as Prometheus asks for a compose service with replicas.
func (s *Server) isScraped(from netip.Addr, n *overlayNetwork, service views.Service) bool {
	if len(n.scrapers) == 0 || len(service.Composed) == 0 {
		return false
	}
	caller, _ := s.attached.member(from, n.own.MachineSubnet)
	caller, _ = caller.StandsInFor()
	replicas := max(len(service.Composed), len(service.Ready)+len(service.Spare)) // a global service is one unit
	return replicas > 1 && slices.Contains(n.scrapers, caller)
}

// ownAddress is the answer for a compose service or a pod that asks for its own name. It can listen
// at that address, even before the cluster has heard of its start.
func (s *Server) ownAddress(from netip.Addr, n *overlayNetwork, service views.Service) (own netip.Addr, ok bool) {
	if len(service.Composed)+len(service.Pods) == 0 {
		return own, false
	}
	caller, own := s.attached.member(from, n.own.MachineSubnet)
	caller, _ = caller.StandsInFor()
	hasName := slices.Contains(service.Composed, caller) || slices.Contains(service.Pods, caller)
	return own, hasName && own.IsValid()
}

// instancesOf shuffles the addresses, since programs take the first.
func instancesOf(service views.Service) []netip.Addr {
	all := slices.Concat(service.Ready, service.Spare)
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

func records(owner string, addresses []netip.Addr, qtype uint16) (all []dns.RR) {
	for _, a := range addresses {
		all = append(all, address(owner, a.String(), qtype)...)
	}
	return all
}
