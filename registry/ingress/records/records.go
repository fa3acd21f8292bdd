package records

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/reach"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// AnyHost stands for the host names of routes while there are none.
const AnyHost = "YOUR-HOST"

// Record is a DNS record to create.
type Record struct {
	Name    string     `json:"name"`
	Type    string     `json:"type"` // A or AAAA
	Address netip.Addr `json:"address"`
	Machine string     `json:"machine,omitempty"` // its host name; empty for a floating address
}

// List is the records, and the reasons why they may not work.
type List struct {
	Records  []Record `json:"records"`
	Warnings []string `json:"warnings,omitempty"`
}

// IsPublic says whether an address can be reached from the internet.
func IsPublic(ip netip.Addr) bool {
	shared := netip.MustParsePrefix("100.64.0.0/10") // carrier-grade NAT, and VPNs such as Tailscale
	return ip.IsGlobalUnicast() && !ip.IsPrivate() && !shared.Contains(ip)
}

// AddressesOf chooses a machine's addresses for visitors, one of each family at most: a public one,
// or else the one by which the cluster knows it. own are those of its links.
func AddressesOf(known netip.Addr, own []netip.Prefix) (chosen []netip.Addr) {
	all := []netip.Addr{known}
	for _, p := range own {
		all = append(all, p.Addr())
	}
	for _, inFamily := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		if i := slices.IndexFunc(all, func(ip netip.Addr) bool { return inFamily(ip) && IsPublic(ip) }); i >= 0 {
			chosen = append(chosen, all[i])
		} else if inFamily(known) && len(chosen) == 0 {
			chosen = append(chosen, known)
		}
	}
	return chosen
}

// OfMachine is AddressesOf for a machine's record.
func OfMachine(m *registry.Machine) []netip.Addr {
	var own []netip.Prefix
	for _, text := range m.GetAddresses() {
		if p, err := netip.ParsePrefix(text); err == nil {
			own = append(own, p)
		}
	}
	known, _ := netip.ParseAddr(m.GetAddress()) // one that is not valid is not chosen
	return AddressesOf(known.Unmap(), own)
}

// HasClosedPorts reports whether a machine has measured its port 80 or 443 as closed.
func HasClosedPorts(m *registry.Machine) bool {
	isOfIngress := func(f *registry.PathFault) bool { return f.Kind == reach.KindIngress }
	return slices.ContainsFunc(m.GetPathFaults(), isOfIngress)
}

// TypeOf returns the type of the record for an address.
func TypeOf(address netip.Addr) string {
	if address.Is6() {
		return "AAAA"
	}
	return "A"
}

// For returns the records of the routed hosts.
func For(state ingress.State, hosts []string) List {
	targets, warnings := targetsOf(state)
	list := List{Records: []Record{}, Warnings: warnings}
	if len(hosts) == 0 {
		hosts = []string{AnyHost}
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		for _, r := range targets {
			r.Name = host
			r.Type = TypeOf(r.Address)
			list.Records = append(list.Records, r)
		}
	}
	var private []string
	for _, r := range targets {
		if !IsPublic(r.Address) {
			private = append(private, r.Address.String())
		}
	}
	dns01 := state.Settings.DNS01
	needsPorts := func(host string) bool { return host != AnyHost && !dns01.Includes(route.Host(host)) }
	isCalled := dns01 == nil || slices.ContainsFunc(hosts, needsPorts)
	if len(state.Settings.TrustedProxies) > 0 && len(state.Settings.LocalPorts) == 0 {
		list.Warnings = append(list.Warnings, "if visitors come through the trusted proxy, point the records at it, and give it these addresses")
	} else if len(private) > 0 && isCalled && IsPublicAuthority(state.Settings.ACME.Directory) {
		list.Warnings = append(list.Warnings, "a public ACME server can't reach the private address "+phrase.SomeOf(private)+
			"; put a public address that forwards ports 80 and 443 there into the records instead")
	}
	return list
}

// targetsOf returns records that have only addresses and machines.
func targetsOf(state ingress.State) (targets []Record, warnings []string) {
	for _, floating := range state.Settings.Addresses {
		targets = append(targets, Record{Address: floating.Addr()})
	}
	if len(targets) > 0 {
		return targets, nil
	}
	isPublic := func(m ingress.Machine) bool { return slices.ContainsFunc(m.Addresses, IsPublic) }
	anyPublic := slices.ContainsFunc(state.Machines, isPublic)
	var omitted, down []string
	for _, m := range state.Machines {
		switch {
		case m.State == api.StateDead:
			omitted = append(omitted, m.Hostname+" (dead)")
		case m.Down:
			down = append(down, m.Hostname)
		case len(m.Addresses) == 0:
			omitted = append(omitted, m.Hostname+" (address not reported)")
		case anyPublic && !isPublic(m):
			omitted = append(omitted, m.Hostname+" (no public address)")
		default:
			for _, ip := range m.Addresses {
				targets = append(targets, Record{Address: ip, Machine: m.Hostname})
			}
		}
	}
	if len(omitted) > 0 {
		warnings = []string{"the records leave out " + phrase.SomeOf(omitted) + "; see clusterctl list-machines"}
	}
	if len(down) > 0 {
		warnings = append(warnings, "the records leave out "+phrase.SomeOf(down)+" (not serving); see clusterctl ingress show")
	}
	return targets, warnings
}

// IsPublicAuthority looks at the whole URL, as certmagic does when it refuses private names. Any
// other server may be a private one that signs them.
func IsPublicAuthority(directory string) bool {
	public := []string{"api.letsencrypt.org", "acme.zerossl.com", "api.pki.goog", "api.buypass.com", "acme.ssl.com"}
	return slices.ContainsFunc(public, func(name string) bool { return strings.Contains(strings.ToLower(directory), name) })
}
