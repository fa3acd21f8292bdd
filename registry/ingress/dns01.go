package ingress

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// DNS01 says how the ingress proves to the ACME server, by TXT records, that it controls names.
// The zero value turns that off.
type DNS01 struct {
	Provider DNSProvider `json:"provider,omitempty"`
	Secret   string      `json:"secret,omitempty"` // the name of the credentials; only a command may lack them
	// Domains are proved in this way, each with all names below it; none: all names are.
	// A wildcard among them has a certificate even if it has no route.
	Domains []route.Host `json:"domains,omitempty"`
}

// DNS01Of returns the settings in a record; nil if it has none.
func DNS01Of(r *registry.Ingress) *DNS01 {
	if r.GetDnsProvider() == "" || r.GetAcmeDirectory() == "" {
		return nil
	}
	d := &DNS01{Provider: DNSProvider(r.DnsProvider), Secret: r.DnsSecret}
	for _, domain := range r.DnsDomains {
		d.Domains = append(d.Domains, route.Host(domain))
	}
	return d
}

// Includes reports whether the certificate of a host is ordered by DNS-01. d may be nil.
func (d *DNS01) Includes(host route.Host) bool {
	if d == nil || d.Provider == "" {
		return false
	}
	includes := func(domain route.Host) bool { return domain.Includes(host) || ("*." + domain).Includes(host) }
	return len(d.Domains) == 0 || slices.ContainsFunc(d.Domains, includes)
}

// Equal reports whether two settings are the same. Either may be nil.
func (d *DNS01) Equal(other *DNS01) bool {
	a := cmp.Or(d, &DNS01{})
	b := cmp.Or(other, &DNS01{})
	return a.Provider == b.Provider && a.Secret == b.Secret && slices.Equal(a.Domains, b.Domains)
}

// DNSProvider makes the TXT records: cloudflare, rfc2136:SERVER, or a command with its arguments.
type DNSProvider string

// Cloudflare is the provider that calls Cloudflare's API.
const Cloudflare DNSProvider = "cloudflare"

// IsCommand reports whether the provider is a program on the ingress machines.
func (p DNSProvider) IsCommand() bool { return strings.HasPrefix(string(p), "/") }

// Server returns the host and the port of a name server that takes updates; false for other providers.
func (p DNSProvider) Server() (string, bool) {
	server, ok := strings.CutPrefix(string(p), "rfc2136:")
	if _, _, err := net.SplitHostPort(server); err != nil {
		server = net.JoinHostPort(strings.Trim(server, "[]"), "53")
	}
	return server, ok
}

// Check says why a text is no provider. It does not repeat the text, which may be a token.
func (p DNSProvider) Check() error {
	server, isServer := p.Server()
	switch {
	case p == Cloudflare:
		return nil
	case p.IsCommand():
		return floating.CheckCommand(string(p))
	case !isServer:
		return errors.New("write cloudflare, rfc2136:SERVER, or the absolute path of a program on the ingress machines")
	}
	host, port, _ := net.SplitHostPort(server) // an empty host is refused below
	_, addressErr := netip.ParseAddr(host)
	name, nameErr := route.ParseHost(host)
	isHost := addressErr == nil || nameErr == nil && !name.IsWildcard()
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || !isHost {
		return errors.New("write the name server as rfc2136:ns1.example.org or rfc2136:192.0.2.53:5353")
	}
	return nil
}

// DNSAccess is a provider with one revision of its credentials.
type DNSAccess struct {
	Provider DNSProvider `json:"provider,omitempty"`
	Secret   Secret      `json:"secret,omitzero"`
}

// TXTRecordsMax is how many records of one host the cluster remembers until they are removed.
const TXTRecordsMax = 8

// TXTRecord answers a DNS-01 challenge.
type TXTRecord struct {
	Name  string `json:"name"` // in lower case, with a final dot
	Value string `json:"value"`
}

// IsPlain reports whether the record is safe in the arguments of a command. Its name may come from a CNAME record.
func (r TXTRecord) IsPlain() bool {
	const lower = "abcdefghijklmnopqrstuvwxyz0123456789_-"
	isName := len(r.Name) <= 254 && strings.HasSuffix(r.Name, ".") && strings.Trim(r.Name, lower+".") == ""
	isValue := len(r.Value) == 43 && strings.Trim(r.Value, lower+strings.ToUpper(lower)) == "" // SHA-256 in base64url
	return isName && isValue && r.Name[0] != '-'
}

// TXTRecords are the records that the orders for a host may have left at the provider.
type TXTRecords struct {
	Records []TXTRecord `json:"records,omitempty"`
}

// DNSOrder is what a proxy needs for one order by DNS-01.
type DNSOrder struct {
	Access      DNSAccess   `json:"access"`
	Credentials []byte      `json:"credentials,omitempty"`
	Left        []TXTRecord `json:"left,omitempty"` // by earlier orders
}

// The calls for the holder of a host's lock.
var (
	DNSOrderCall = rpc.Call[api.None, DNSOrder]{Method: "GET", Path: ProxyPrefix + "certificates/hosts/{host}/dns",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "The DNS provider and its credentials, for one order; for ingress machines"}
	// TXTRecordsCall replaces the stored records. It comes before a record is made, and after one is removed.
	TXTRecordsCall = rpc.Call[TXTRecords, api.None]{Method: "PUT", Path: ProxyPrefix + "certificates/hosts/{host}/dns",
		Allow: api.ForMachines, Scope: api.ControlOnly,
		Summary: "Store the TXT records of an order that are yet to be removed; for ingress machines"}
)

// CertifiedHosts returns the hosts that need certificates: the routed ones, and then [Table.UnroutedWildcards].
func (t *Table) CertifiedHosts() []Host {
	return append(slices.Clip(t.Hosts), t.UnroutedWildcards()...)
}

// UnroutedWildcards returns the wildcards among the domains of DNS-01 that have no route.
func (t *Table) UnroutedWildcards() (hosts []Host) {
	for _, name := range cmp.Or(t.DNS01, &DNS01{}).Domains {
		if _, isRouted := t.routedHost(name); name.IsWildcard() && !isRouted {
			hosts = append(hosts, Host{Name: name})
		}
	}
	return hosts
}

// CertifiedHost finds one of [Table.CertifiedHosts].
func (t *Table) CertifiedHost(name route.Host) (Host, bool) {
	if h, ok := t.routedHost(name); ok {
		return h, true
	}
	return Host{Name: name}, name.IsWildcard() && t.DNS01 != nil && slices.Contains(t.DNS01.Domains, name)
}

func (t *Table) routedHost(name route.Host) (Host, bool) {
	byName := func(h Host, name route.Host) int { return cmp.Compare(h.Name, name) }
	i, ok := slices.BinarySearchFunc(t.Hosts, name, byName)
	if !ok {
		return Host{}, false
	}
	return t.Hosts[i], true
}

// addDNS01 completes the source of a host that has no certificate of the operator's.
func (t *Table) addDNS01(h Host, s *Source) {
	if h.ClusterCertificate || !t.DNS01.Includes(h.Name) {
		return
	}
	s.DNS = DNSAccess{Provider: t.DNS01.Provider, Secret: Secret{Name: t.DNS01.Secret, Revision: t.DNS01Revision}}
	wildcard, exists := t.CertifiedHost(h.Name.Wildcard())
	isOrdered := wildcard.Certificate.Name == "" && !wildcard.ClusterCertificate && t.DNS01.Includes(wildcard.Name)
	if exists && isOrdered && !h.Name.IsWildcard() {
		s.Wildcard = wildcard.Name
	}
}
