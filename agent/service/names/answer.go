package names

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/api"
)

// own returns the answer to a question about the cluster's names; nil: it isn't one.
func (s *Server) own(ctx context.Context, r *dns.Msg, client socket, to netip.Addr) *dns.Msg {
	from := client.at.Addr().Unmap()
	m := new(dns.Msg).SetReply(r)
	m.Authoritative, m.RecursionAvailable = true, true
	q, maybeUnit := s.readFrom(r.Question[0].Name, client, to)
	member := s.membership(from)
	maybeUnit = maybeUnit && (q.inZone || !member.hides(q))
	answered := s.answerOverlayReverse(m, member) || s.answerReverse(ctx, m) ||
		s.answerDockerName(ctx, m, q, from, member) || s.answerOverlay(ctx, m, q, from, member) ||
		s.answerSearch(m, q, from) || s.answerAlias(ctx, m, q, from, member) ||
		maybeUnit && s.answerUnit(ctx, m, q, from) || s.answerSetSearch(m, q, from)
	if !answered {
		return nil
	}
	if len(m.Answer) == 0 && m.Rcode != dns.RcodeServerFailure {
		m.Ns = []dns.RR{s.Zone.authority()}
	}
	if opt := r.IsEdns0(); opt != nil {
		if opt.Version() != 0 { // RFC 6891, 6.1.3
			m = new(dns.Msg).SetRcode(r, dns.RcodeBadVers)
		}
		m.SetEdns0(dns.DefaultMsgSize, opt.Do())
	}
	return m
}

// answerReverse answers for the address of a machine with units. Like the functions below it
// fills in m, the reply, and is false if the question is not for it.
func (s *Server) answerReverse(ctx context.Context, m *dns.Msg) bool {
	asked := m.Question[0]
	if asked.Qtype != dns.TypePTR {
		return false
	}
	if address, ok := reversed(asked.Name); ok {
		ctx, cancel := context.WithTimeout(ctx, guessMax)
		defer cancel()
		for _, name := range s.Cache.At(ctx, address) {
			m.Answer = append(m.Answer, &dns.PTR{Hdr: header(asked.Name, dns.TypePTR), Ptr: name + "." + string(s.Zone)})
		}
	}
	return len(m.Answer) > 0
}

// answerSearch keeps a resolver that got no address for a name of ours from finding somebody
// else's under the machine's search domains.
func (s *Server) answerSearch(m *dns.Msg, q question, from netip.Addr) bool {
	if q.inZone || q.labelled {
		return false
	}
	name := "." + q.short + "."
	for _, domain := range s.others.searchList() {
		short, ok := strings.CutSuffix(name, "."+domain)
		if !ok || short == "" {
			continue
		}
		if appended, ok := s.Zone.appended(domain); ok && strings.HasSuffix(name, "."+appended) {
			m.Rcode = dns.RcodeNameError
			return true
		}
		if rcode, ok := s.searches.ended(search{from, short[1:], m.Question[0].Qtype}); ok {
			m.Rcode = rcode
			return true
		}
	}
	return false
}

// endSearch notes that a question below the cluster's domain has got no answer, although the
// name is ours or may be.
func (s *Server) endSearch(m *dns.Msg, q question, from netip.Addr) {
	if !q.inZone && !q.labelled {
		return
	}
	rcode := m.Rcode
	if rcode == dns.RcodeServerFailure {
		rcode = dns.RcodeNameError // after a failure a resolver would ask the machine's next server
	}
	qtype := m.Question[0].Qtype
	s.searches.end(search{from, q.short, qtype}, rcode)
	if _, covered := s.Zone.appended(""); !covered {
		s.searches.end(search{from, q.short + "." + strings.TrimSuffix(string(s.Zone), "."), qtype}, rcode)
	}
}

// answerAlias answers "no address" for a name that a unit declares on one of the caller's
// networks. While its container runs, the caller has it in /etc/hosts and doesn't ask.
func (s *Server) answerAlias(ctx context.Context, m *dns.Msg, q question, from netip.Addr, member membership) bool {
	name, short := q.short, q.one == ""
	if short {
		name = q.name // also for _http._tcp.NAME
	}
	if name == "" || q.inZone && !q.searched || !short && !isAddress(m.Question[0].Qtype) {
		return false
	}
	for _, network := range s.attached.networks(from) {
		if member.includes(network) {
			continue // answerOverlay knows its names without asking
		}
		found, err := s.lookup(ctx, api.NetworkName(network), q)
		if !q.declares(found.Aliases, name) {
			if err == nil || !mustKnow(m, q) {
				continue
			}
			m.Rcode = dns.RcodeServerFailure
		}
		s.endSearch(m, q, from)
		return true
	}
	return false
}

// answerUnit answers for the domain itself, and for the names of units.
func (s *Server) answerUnit(ctx context.Context, m *dns.Msg, q question, from netip.Addr) bool {
	asked := m.Question[0]
	if q.name == "" {
		m.Answer = s.Zone.apex(asked)
		return q.inZone
	}
	// Under a search domain, the set's db may well be production's.
	mayBeOfSet := q.set != "" && q.one == "" && s.Cache.setMayHave(q.set, q.name)
	name, found, err := s.lookupInSet(ctx, q, asked.Qtype)
	places := q.choose(found.Places)
	mayBeOfSet = mayBeOfSet && name != q.name
	switch {
	case err != nil && s.Cache.isAway() && !mayBeOfSet:
		// The search goes on: the short names of outside hosts must work without the cluster.
		m.Rcode = dns.RcodeServerFailure
		return q.inZone
	case err != nil && mustKnow(m, q):
		m.Rcode = dns.RcodeServerFailure
	case len(places) == 0 && !q.inZone:
		return false
	case len(places) == 0, q.withholds(places):
		m.Rcode = dns.RcodeNameError
		return true
	default:
		// Programs take the first, so the order is shuffled.
		rand.Shuffle(len(places), func(i, j int) { places[i], places[j] = places[j], places[i] })
		if q.searched {
			asked.Name = strings.TrimSuffix(q.short, q.name) + name + "." + string(s.Zone)
		}
		q.name = name
		m.Answer, m.Extra = s.Zone.answer(asked, q, places)
	}
	if len(m.Answer) == 0 {
		s.endSearch(m, q, from)
	} else if q.searched {
		m.Answer = slices.Insert(m.Answer, 0, dns.RR(&dns.CNAME{Hdr: header(m.Question[0].Name, dns.TypeCNAME), Target: asked.Name}))
	}
	return true
}

// lookup asks the cache, and waits less for a name that is probably somebody else's.
func (s *Server) lookup(ctx context.Context, name string, q question) (api.NamedUnits, error) {
	most := guessMax
	if q.inZone || q.one == "" {
		most = lookMax
	}
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	return s.Cache.Lookup(ctx, name, q.inZone)
}

// mustKnow says whether a question must not be passed on while it is unknown if the name is
// ours. Names with a domain are passed on: programs must reach the world without the cluster.
func mustKnow(m *dns.Msg, q question) bool {
	return q.inZone || q.one == "" && isAddress(m.Question[0].Qtype)
}

func isAddress(qtype uint16) bool {
	return qtype == dns.TypeA || qtype == dns.TypeAAAA || qtype == dns.TypeANY
}
