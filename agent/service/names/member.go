package names

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// membership has the overlay networks of a caller, in the order in which they are searched.
type membership []*overlayNetwork

// membership returns the networks of the container with an address, in the order in which it has
// joined them. It asks from one of its addresses, which may be on a network of another kind.
func (s *Server) membership(from netip.Addr) (member membership) {
	all := s.overlays.all()
	if len(all) == 0 {
		return nil
	}
	add := func(is func(*overlayNetwork) bool) {
		if i := slices.IndexFunc(all, is); i >= 0 && !slices.Contains(member, all[i]) {
			member = append(member, all[i])
		}
	}
	for _, name := range s.attached.networks(from) {
		add(func(n *overlayNetwork) bool { return string(n.name) == name })
	}
	add(func(n *overlayNetwork) bool { return n.own.MachineSubnet.Contains(from) && from != n.own.Gateway() })
	return member
}

// includes says whether a name from the attached file is that of one of the networks.
func (member membership) includes(network string) bool {
	return slices.ContainsFunc(member, func(n *overlayNetwork) bool { return string(n.name) == network })
}

// find returns the first network that has a name, as the question spells it; nil: none has. The
// names of the caller's set come first.
func (member membership) find(q question) (*overlayNetwork, views.Service) {
	instance := ""
	if q.one != "" {
		instance = q.one + "."
	}
	spellings := []string{instance + q.name}
	if q.set != "" {
		spellings = []string{instance + scope.Name(q.set, q.name), scope.Object(q.set, spellings[0]), spellings[0]}
		member = member.ownFirst(q.set)
	}
	inFull := q.inZone && (q.labelled || !q.searched)
	for _, name := range spellings {
		for _, n := range member {
			if service, ok := n.names[name]; ok && !(service.Alias && inFull) {
				return n, service
			}
		}
	}
	return nil, views.Service{}
}

// ownFirst puts the networks of a set before those that it shares.
func (member membership) ownFirst(set string) (sorted membership) {
	for _, own := range []bool{true, false} {
		for _, n := range member {
			if scope.OwnsNetwork(set, string(n.name)) == own {
				sorted = append(sorted, n)
			}
		}
	}
	return sorted
}

// hides says whether a question is for an instance of a name that the networks have. No other
// unit of that name answers for the instances that they lack.
func (member membership) hides(q question) bool {
	if q.one == "" {
		return false
	}
	q.one = ""
	n, _ := member.find(q)
	return n != nil
}

// answerOverlay answers for the names of the caller's overlay networks. They have an IPv4 address
// and nothing else: every port is open, so there is none to put in an SRV record.
func (s *Server) answerOverlay(ctx context.Context, m *dns.Msg, q question, from netip.Addr, member membership) bool {
	n, service := member.find(q)
	if n == nil {
		if !q.inZone || !member.hides(q) {
			return false
		}
		m.Rcode = dns.RcodeNameError // and the search goes on, since example.app is no instance of app
		return true
	}
	switch shadowed, err := s.setHasOwn(ctx, q, n, service); {
	case err != nil:
		m.Rcode = dns.RcodeServerFailure
	case shadowed:
		return s.answerUnit(ctx, m, q, from)
	case q.protocol == "":
		asked := m.Question[0]
		owner := asked.Name
		if q.searched && !service.Alias {
			owner = service.Name + "." + string(s.Zone)
		}
		if m.Answer = records(owner, s.addressesFor(from, n, service), asked.Qtype); len(m.Answer) > 0 && owner != asked.Name {
			m.Answer = slices.Insert(m.Answer, 0, dns.RR(&dns.CNAME{Hdr: header(asked.Name, dns.TypeCNAME), Target: owner}))
		}
	}
	if len(m.Answer) == 0 {
		s.endSearch(m, q, from)
	}
	return true
}

// setHasOwn says whether the caller's set has a unit that the question means, although the name
// was found on a network that the set shares with others.
func (s *Server) setHasOwn(ctx context.Context, q question, n *overlayNetwork, found views.Service) (bool, error) {
	own := scope.Name(q.set, q.name)
	if q.set == "" || !unit.IsLabel(own) || scope.OwnsNetwork(q.set, string(n.name)) {
		return false, nil
	}
	if _, ofSet := scope.ShortObject(q.set, found.Name); ofSet || strings.HasSuffix(found.Name, "."+own) || found.Alias && q.one != "" {
		return false, nil
	}
	units, err := s.lookupOwn(ctx, own, q)
	return isTaken(units), err
}

// answerOverlayReverse answers for the addresses of the caller's overlay networks, which no other
// server knows. Only a service address has a name: none leads back to an instance's own address.
func (s *Server) answerOverlayReverse(m *dns.Msg, member membership) bool {
	asked := m.Question[0]
	if len(member) == 0 || asked.Qtype != dns.TypePTR {
		return false
	}
	text, _ := reversed(asked.Name)
	a, _ := netip.ParseAddr(text) // the zero address is in no block
	for _, n := range member {
		if !slices.ContainsFunc(n.blocks, func(p netip.Prefix) bool { return p.Contains(a) }) {
			continue
		}
		service, ok := n.at[a]
		if name := service.Name + "."; !ok {
			m.Rcode = dns.RcodeNameError
		} else if _, valid := dns.IsDomainName(name); valid {
			if !service.Alias {
				name += string(s.Zone)
			}
			m.Answer = []dns.RR{&dns.PTR{Hdr: header(asked.Name, dns.TypePTR), Ptr: name}}
		}
		return true
	}
	return false
}
