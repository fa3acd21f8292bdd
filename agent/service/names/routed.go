package names

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	// outsideMax is how long outside DNS has for a routed name. musl asks again after 2.5 seconds.
	outsideMax = 2 * time.Second
	// ingressAddressesMax is how many ingress machines an answer has.
	ingressAddressesMax = 8
	// elsewhereMax bounds the routed names that are remembered to have another address.
	elsewhereMax = 10_000
)

// routed is what the server remembers about routed names.
type routed struct {
	mu        sync.Mutex
	elsewhere map[string]bool // the names whose last outside address was no ingress machine's
	own       []string        // this machine's addresses
	listed    time.Time       // when own was
}

// forward returns the answer to a question that is not about units: the ingress for some routed
// names, and otherwise that of the machine's own servers. to is the address that was asked.
func (s *Server) forward(ctx context.Context, network string, r *dns.Msg, to netip.Addr) ([]byte, error) {
	policy := s.policyFor(ctx, r, to)
	if policy == inside.Never {
		return s.others.ask(ctx, network, r)
	}
	asked := r.Question[0]
	machines, _ := s.lookup(ctx, inside.MachinesName, question{}) // unknown is like none
	if machines.Ingress == nil || len(machines.Ingress.Addresses) == 0 {
		return s.others.ask(ctx, network, r)
	}
	addresses := machines.Ingress.Addresses
	if policy == inside.Fallback && s.resolvesOutside(ctx, network, asked.Name, addresses) {
		return s.others.ask(ctx, network, r)
	}
	m := new(dns.Msg).SetReply(r)
	m.RecursionAvailable, m.Compress = true, true
	for _, a := range s.routed.choose(addresses) {
		m.Answer = append(m.Answer, address(asked.Name, a, asked.Qtype)...)
	}
	if opt := r.IsEdns0(); opt != nil {
		m.SetEdns0(dns.DefaultMsgSize, opt.Do())
	}
	return m.Pack()
}

// policyFor judges a question. Only the types that tell a web client where to connect are ours.
// Programs of the machine keep their view, as they do with systemd-resolved.
func (s *Server) policyFor(ctx context.Context, r *dns.Msg, to netip.Addr) inside.Policy {
	asked := r.Question[0]
	isQuery := r.Opcode == dns.OpcodeQuery && asked.Qclass == dns.ClassINET
	locates := slices.Contains([]uint16{dns.TypeA, dns.TypeAAAA, dns.TypeHTTPS}, asked.Qtype)
	if !isQuery || !locates || to == Near {
		return inside.Never
	}
	known := s.Cache.lookupBriefly(ctx, inside.HostsName).Ingress
	if known == nil {
		return inside.Never
	}
	s.Cache.prefetch(inside.MachinesName)
	name := strings.ToLower(asked.Name)
	_, domain, _ := strings.Cut(name, ".")
	return inside.Judge(known, route.Host(strings.TrimSuffix(name, ".")), slices.Contains(s.others.searchList(), domain))
}

// resolvesOutside says whether outside DNS has an address of either family for a name. While it gives
// no answer, a name that it last placed on another host doesn't move to the ingress.
func (s *Server) resolvesOutside(ctx context.Context, network, name string, ingress []string) bool {
	ctx, cancel := context.WithTimeout(ctx, outsideMax)
	defer cancel()
	name = strings.ToLower(name)
	for _, qtype := range []uint16{dns.TypeA, dns.TypeAAAA} {
		var m dns.Msg
		packed, err := s.others.ask(ctx, network, new(dns.Msg).SetQuestion(name, qtype))
		if err != nil || isServerFailure(packed) || m.Unpack(packed) != nil {
			return s.routed.wasElsewhere(name)
		}
		if i := slices.IndexFunc(m.Answer, func(rr dns.RR) bool { return rr.Header().Rrtype == qtype }); i >= 0 {
			s.routed.note(name, !slices.Contains(ingress, dns.Field(m.Answer[i], 1)))
			return true
		}
		if m.Truncated {
			return true
		}
	}
	s.routed.note(name, false)
	return false
}

func (r *routed) wasElsewhere(name string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.elsewhere[name]
}

func (r *routed) note(name string, elsewhere bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !elsewhere {
		delete(r.elsewhere, name)
	} else if len(r.elsewhere) < elsewhereMax {
		r.elsewhere[name] = true
	}
}

// choose returns this machine if it is among the ingress machines, since it can't die without its
// containers. Otherwise it returns some of them in random order.
func (r *routed) choose(ingress []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.listed) > insideFor {
		all, _ := net.InterfaceAddrs() // without them, any ingress machine will do
		r.own, r.listed = nil, time.Now()
		for _, a := range all {
			own, _, _ := strings.Cut(a.String(), "/")
			r.own = append(r.own, own)
		}
	}
	for _, own := range r.own {
		if slices.Contains(ingress, own) {
			return []string{own}
		}
	}
	some := slices.Clone(ingress)
	rand.Shuffle(len(some), func(i, j int) { some[i], some[j] = some[j], some[i] })
	return some[:min(len(some), ingressAddressesMax)]
}
