package names

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/api"
)

// Zone is the domain in which the cluster's names are, such as "cluster.internal.".
type Zone string

// question is what is asked about the cluster's units.
type question struct {
	name     string // the units' name; empty: the domain itself
	one      string // one of them; empty: all
	protocol string // whose ports are asked for; empty: any
	inZone   bool   // nobody else has an answer
	short    string // all that was asked for, without the cluster's domain and the last dot
	searched bool   // the domain was added by the resolver of a container on a named network

	set        string // the renamed set of the caller; empty: it has none
	labelled   bool   // the set was in the question, and is taken off
	setUnknown bool   // the caller has such a set, and the question doesn't say which
}

// read takes a question apart. One for a name without the domain may be meant for others.
func (z Zone) read(asked string) (q question, ours bool) {
	asked = strings.ToLower(dns.Fqdn(asked))
	q.inZone = dns.IsSubDomain(string(z), asked)
	if q.inZone {
		asked = asked[:len(asked)-len(z)]
	}
	labels := strings.FieldsFunc(asked, func(r rune) bool { return r == '.' })
	if last := len(labels) - 1; q.inZone && last > 0 && labels[last] == network.SearchLabel {
		q.searched, labels = true, labels[:last]
	}
	q.short = strings.Join(labels, ".")
	for len(labels) > 1 && labels[0][0] == '_' { // _http._tcp.api
		q.protocol, labels = labels[0][1:], labels[1:]
	}
	if last := len(labels) - 1; last >= 0 {
		q.name, q.one = labels[last], strings.Join(labels[:last], ".")
	}
	return q, q.inZone || len(labels) == 1 || len(labels) == 2
}

// choose returns the places that a question is about. None means that there is no such name.
func (q question) choose(places []api.Place) []api.Place {
	return slices.DeleteFunc(slices.Clone(places), func(p api.Place) bool {
		instance, _ := p.Unit.Instance()
		return q.one != "" && q.one != strings.ToLower(instance) && q.one != label(p.Address)
	})
}

// label is an address as a part of a name, which gives each of several machines its own name.
func label(address string) string { return strings.NewReplacer(".", "-", ":", "-").Replace(address) }

// answer returns the records that answer a question of a type, in the order of the places. Those
// that are left out have none; extra is what the client will want to know next.
func (z Zone) answer(asked dns.Question, q question, places []api.Place) (answer, extra []dns.RR) {
	places = slices.DeleteFunc(places, func(p api.Place) bool { return p.LeftOut != "" })
	type end struct {
		address string
		port    uint16
	}
	known := map[end]bool{} // two units of a machine share its address
	first := func(e end) bool {
		before := known[e]
		known[e] = true
		return !before
	}
	for _, p := range places {
		fresh := first(end{address: p.Address})
		if asked.Qtype != dns.TypeSRV {
			if fresh {
				answer = append(answer, address(asked.Name, p.Address, asked.Qtype)...)
			}
			continue
		}
		target := label(p.Address) + "." + q.name + "." + string(z)
		for _, port := range p.Ports {
			if (q.protocol == "" || q.protocol == port.Protocol) && first(end{p.Address, port.Number}) {
				answer = append(answer, &dns.SRV{Hdr: header(asked.Name, dns.TypeSRV), Weight: 1, Port: port.Number, Target: target})
			}
		}
		if fresh {
			extra = append(extra, address(target, p.Address, dns.TypeANY)...)
		}
	}
	return answer, extra
}

// address is the record for an address, if it is of the type that is asked for.
func address(name, text string, qtype uint16) []dns.RR {
	a, err := netip.ParseAddr(text)
	switch {
	case err != nil:
	case a.Is4() && (qtype == dns.TypeA || qtype == dns.TypeANY):
		return []dns.RR{&dns.A{Hdr: header(name, dns.TypeA), A: a.AsSlice()}}
	case a.Is6() && (qtype == dns.TypeAAAA || qtype == dns.TypeANY):
		return []dns.RR{&dns.AAAA{Hdr: header(name, dns.TypeAAAA), AAAA: a.AsSlice()}}
	}
	return nil
}

// header is that of a record which nobody may cache: the unit may be elsewhere by then.
func header(name string, qtype uint16) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: qtype, Class: dns.ClassINET}
}

// authority is the record that comes with "there is none".
func (z Zone) authority() dns.RR {
	return &dns.SOA{Hdr: header(string(z), dns.TypeSOA), Ns: string(z), Mbox: "hostmaster." + string(z), Serial: 1, Refresh: 1, Retry: 1, Expire: 1}
}

// apex returns the records of the domain itself. It is its own name server, as in RFC 6303,
// and its address lets anybody test that look-ups arrive here.
func (z Zone) apex(asked dns.Question) []dns.RR {
	switch asked.Qtype {
	case dns.TypeSOA:
		return []dns.RR{z.authority()}
	case dns.TypeNS:
		return []dns.RR{&dns.NS{Hdr: header(string(z), dns.TypeNS), Ns: string(z)}}
	}
	return address(asked.Name, Far.String(), asked.Qtype)
}

// appended is the domain in which a resolver looks for full names of the cluster after it has
// appended a search domain. It is false for a zone of one label: lan.example.com may well exist.
func (z Zone) appended(search string) (string, bool) {
	return string(z) + search, dns.CountLabel(string(z)) > 1
}

// reversed is the address that a name such as 5.0.0.10.in-addr.arpa. asks for.
func reversed(name string) (string, bool) {
	name = strings.ToLower(name)
	if rest, ok := strings.CutSuffix(name, ".in-addr.arpa."); ok {
		parts := strings.Split(rest, ".")
		slices.Reverse(parts)
		a, err := netip.ParseAddr(strings.Join(parts, "."))
		return a.String(), err == nil
	}
	rest, ok := strings.CutSuffix(name, ".ip6.arpa.")
	digits := strings.Split(rest, ".")
	if !ok || len(digits) != 32 {
		return "", false
	}
	slices.Reverse(digits)
	var b strings.Builder
	for i, d := range digits {
		if i > 0 && i%4 == 0 {
			b.WriteByte(':')
		}
		b.WriteString(d)
	}
	a, err := netip.ParseAddr(b.String())
	return a.String(), err == nil
}
