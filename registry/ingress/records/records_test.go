package records

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func prefixes(text string) (all []netip.Prefix) {
	for word := range strings.FieldsSeq(text) {
		all = append(all, netip.MustParsePrefix(word))
	}
	return all
}

func TestAddressesOf(t *testing.T) {
	for _, tt := range []struct{ name, known, own, want string }{
		{"behind NAT, the announced address", "203.0.113.1", "192.168.0.2/24", "[203.0.113.1]"},
		{"a cluster on a private network", "10.0.0.1", "10.0.0.1/24 203.0.113.1/32", "[203.0.113.1]"},
		{"a cluster on a VPN", "100.64.0.1", "203.0.113.1/24", "[203.0.113.1]"},
		{"a VPN with IPv6 gives no AAAA record", "fd7a::1", "203.0.113.1/24", "[203.0.113.1]"},
		{"both families, one of each", "203.0.113.2", "2001:db8::1/64 2001:db8::2/64 203.0.113.1/24", "[203.0.113.2 2001:db8::1]"},
		{"IPv6 alone", "2001:db8::1", "10.0.0.1/24", "[2001:db8::1]"},
		{"at home", "192.168.0.2", "172.18.0.1/16 fd00::2/64", "[192.168.0.2]"},
		{"at home, with public IPv6", "192.168.0.2", "2001:db8::1/64", "[192.168.0.2 2001:db8::1]"},
		{"a damaged record", "", "", "[]"},
	} {
		known, _ := netip.ParseAddr(tt.known)
		if got := fmt.Sprint(AddressesOf(known, prefixes(tt.own))); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// machinesIn reads the states and addresses of m1, m2 and so on.
func machinesIn(text string) (all []ingress.Machine) {
	for i, words := range strings.Split(text, ",") {
		m := ingress.Machine{MachineName: api.MachineName{Hostname: fmt.Sprint("m", i+1)}, State: api.StateAlive}
		for word := range strings.FieldsSeq(words) {
			if ip, err := netip.ParseAddr(word); err == nil {
				m.Addresses = append(m.Addresses, ip)
			} else if word == "down" {
				m.Down = true
			} else {
				m.State = word
			}
		}
		all = append(all, m)
	}
	return all
}

func TestFor(t *testing.T) {
	const public = "https://acme-v02.api.letsencrypt.org/directory"
	for _, tt := range []struct{ name, machines, floating, acme, proxies, hosts, want, warning string }{
		{name: "before the first route", machines: "203.0.113.1", acme: public,
			want: "[{YOUR-HOST A 203.0.113.1 m1}]"},
		{name: "each host once, wildcards too", machines: "203.0.113.1", hosts: "b.org *.a.org b.org",
			want: "[{*.a.org A 203.0.113.1 m1} {b.org A 203.0.113.1 m1}]"},
		{name: "all machines and families", machines: "203.0.113.1 2001:db8::1, 203.0.113.2", hosts: "a.org",
			want: "[{a.org A 203.0.113.1 m1} {a.org AAAA 2001:db8::1 m1} {a.org A 203.0.113.2 m2}]"},
		{name: "floating addresses replace them", machines: "10.0.0.1, dead", floating: "203.0.113.7/32 2001:db8::7/64", acme: public, hosts: "a.org",
			want: "[{a.org A 203.0.113.7 } {a.org AAAA 2001:db8::7 }]"},
		{name: "a dead machine", machines: "dead 203.0.113.1, 203.0.113.2", hosts: "a.org",
			want: "[{a.org A 203.0.113.2 m2}]", warning: "leave out m1 (dead)"},
		{name: "a machine that doesn't serve", machines: "down 203.0.113.1, 203.0.113.2", hosts: "a.org",
			want: "[{a.org A 203.0.113.2 m2}]", warning: "leave out m1 (not serving)"},
		{name: "a proxy serves while clusterd is away", machines: "away 203.0.113.1", hosts: "a.org",
			want: "[{a.org A 203.0.113.1 m1}]"},
		{name: "a private machine among public ones", machines: "203.0.113.1, 10.0.0.2", acme: public, hosts: "a.org",
			want: "[{a.org A 203.0.113.1 m1}]", warning: "leave out m2 (no public address)"},
		{name: "a machine without an address", machines: "alive",
			want: "[]", warning: "m1 (address not reported)"},
		{name: "a private address and a public authority", machines: "10.0.0.1", acme: public, hosts: "a.org",
			want: "[{a.org A 10.0.0.1 m1}]", warning: "can't reach the private address 10.0.0.1;"},
		{name: "a private floating address", machines: "203.0.113.1", floating: "fd00::7/64", acme: public, hosts: "a.org",
			want: "[{a.org AAAA fd00::7 }]", warning: "can't reach the private address fd00::7;"},
		{name: "a private authority", machines: "10.0.0.1", acme: "https://ca.example.org/acme", hosts: "a.org",
			want: "[{a.org A 10.0.0.1 m1}]"},
		{name: "the cluster's authority", machines: "10.0.0.1", hosts: "a.org",
			want: "[{a.org A 10.0.0.1 m1}]"},
		{name: "a proxy in front", machines: "10.0.0.1", acme: public, proxies: "10.0.0.9/32", hosts: "a.org",
			want: "[{a.org A 10.0.0.1 m1}]", warning: "point the records at it"},
	} {
		settings := ingress.Settings{Addresses: prefixes(tt.floating), ACME: ingress.ACME{Directory: tt.acme}, TrustedProxies: prefixes(tt.proxies)}
		list := For(ingress.State{Settings: settings, Machines: machinesIn(tt.machines)}, strings.Fields(tt.hosts))
		if got := fmt.Sprint(list.Records); got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
		if got := strings.Join(list.Warnings, "\n"); !strings.Contains(got, tt.warning) || (got == "") != (tt.warning == "") {
			t.Errorf("%s: got the warnings %q, want %q", tt.name, got, tt.warning)
		}
	}
}

func TestNamesProvedByDNSMayHavePrivateAddresses(t *testing.T) {
	settings := ingress.Settings{ACME: ingress.ACME{Directory: "https://acme-v02.api.letsencrypt.org/directory"},
		DNS01: &ingress.DNS01{Provider: ingress.Cloudflare, Domains: []route.Host{"a.org"}}}
	for hosts, warnings := range map[string]int{"": 0, "a.org *.a.org x.y.a.org": 0, "a.org ba.org": 1} {
		list := For(ingress.State{Settings: settings, Machines: machinesIn("10.0.0.1")}, strings.Fields(hosts))
		if len(list.Warnings) != warnings {
			t.Errorf("%q: got the warnings %q, want %d", hosts, list.Warnings, warnings)
		}
	}
}
