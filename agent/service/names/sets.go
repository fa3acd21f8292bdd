package names

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// A unit of a set that was applied with --as asks for db, and means its set's own. A container on
// a bridge is known by its address. Other units have the set in their search list, and ask at an
// address of their own; see network.ResolvOfSet. Those that ask elsewhere are known by their socket.

// socket is where a question comes from.
type socket struct {
	network string
	at      netip.AddrPort
}

// cutSet takes the search domain of a set off a name; set is empty if the name has none.
func (z Zone) cutSet(asked string) (name, set string) {
	rest, ok := strings.CutSuffix(strings.ToLower(dns.Fqdn(asked)), "."+network.SetLabel+"."+string(z))
	dot := strings.LastIndexByte(rest, '.')
	if !ok || dot <= 0 {
		return asked, ""
	}
	return rest[:dot+1], rest[dot+1:]
}

// readFrom takes a question apart, and finds out which set asks it. to is the address that was asked.
func (s *Server) readFrom(asked string, client socket, to netip.Addr) (q question, maybeUnit bool) {
	name, set := s.Zone.cutSet(asked)
	q, maybeUnit = s.Zone.read(name)
	if q.set, q.labelled = set, set != ""; q.labelled {
		q.searched = true
	} else if q.setUnknown = to == OfSets; !q.setUnknown {
		from := client.at.Addr().Unmap()
		q.set = s.attached.set(from)
		if isLocal := from.IsLoopback() || from == Far; isLocal && maybeUnit && q.set == "" {
			q.set = s.askers.Of(client.network, client.at)
		}
	}
	return q, maybeUnit
}

// lookupInSet is lookup for the name of a unit. It returns the name that was found: the caller's
// set comes first, and while it is unknown whether that has the name, no other unit is an answer.
func (s *Server) lookupInSet(ctx context.Context, q question, qtype uint16) (name string, found api.NamedUnits, err error) {
	if own := scope.Name(q.set, q.name); q.set != "" && unit.IsLabel(own) {
		if found, err = s.lookupOwn(ctx, own, q); err != nil || isTaken(found) {
			found.Places = placesInSet(found, qtype)
			return own, found, err
		}
	}
	found, err = s.lookup(ctx, q.name, q)
	return q.name, found, err
}

// lookupOwn is lookup for own, the name that a question has in its caller's set. In an outage, the
// set's list of names tells which of them it doesn't have.
func (s *Server) lookupOwn(ctx context.Context, own string, q question) (api.NamedUnits, error) {
	if !s.Cache.setLacks(q.set, q.name) {
		return s.lookup(ctx, own, q)
	}
	ctx, cancel := context.WithTimeout(ctx, guessMax)
	defer cancel()
	found, _ := s.Cache.Lookup(ctx, own, false) // unknown is like empty
	return found, nil
}

// isTaken says whether a set has a name, with or without a unit.
func isTaken(found api.NamedUnits) bool { return len(found.Places) > 0 || found.Reserved }

// placesInSet returns where a set's short name leads. A machine on which the caller might reach
// another set's port is left out, except from SRV records, which have the right port.
func placesInSet(found api.NamedUnits, qtype uint16) []api.Place {
	if found.Reserved && len(found.Places) == 0 {
		return []api.Place{{LeftOut: "no unit has the name"}}
	}
	places := slices.Clone(found.Places)
	for i, p := range places {
		if p.Namesake != "" && qtype != dns.TypeSRV {
			places[i].LeftOut = "its machine also has " + string(p.Namesake)
		}
	}
	return places
}

// declares says whether a name, as the caller knows it, is among the sorted aliases of a network.
func (q question) declares(aliases []string, name string) bool {
	_, declared := slices.BinarySearch(aliases, name)
	if !declared && q.set != "" {
		_, declared = slices.BinarySearch(aliases, scope.Object(q.set, name))
	}
	return declared
}

// withholds says whether places are kept from a caller whose set is unknown. The target of an SRV
// record is answered: it only spells out an address.
func (q question) withholds(places []api.Place) bool {
	return q.setUnknown && len(places) > 0 && q.one != label(places[0].Address)
}

// answerSetSearch answers the rest of a search that has a set's label first.
func (s *Server) answerSetSearch(m *dns.Msg, q question, from netip.Addr) bool {
	asked := search{from, q.short, m.Question[0].Qtype}
	switch dotted := strings.Contains(q.short, "."); {
	case q.labelled:
		if m.Rcode = dns.RcodeNameError; dotted {
			// The high ndots must not make a wildcard in the machine's search domains catch every name.
			s.searches.end(asked, dns.RcodeNameError)
		}
		return true
	case q.setUnknown && !dotted:
		rcode, ended := s.searches.ended(asked)
		m.Rcode = rcode
		return ended
	}
	return false
}
