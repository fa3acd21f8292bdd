package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/network/provider"
	"github.com/clusterd/clusterd/unit"
)

// putRented registers a machine behind NAT. link may be empty.
func (r *rig) putRented(id registry.MachineID, hostname, link string) {
	m := &registry.Machine{Hostname: hostname, Address: "198.51.100." + hostname[1:], Api: r.tcp,
		Addresses: []string{"192.168.0.2/24"}}
	if link != "" {
		m.Facts = map[string]string{provider.FactLinks: link + "=192.168.0.2/24"}
	}
	r.put(registry.MachineKey(id), m)
}

// Each row meets what the rows above it have left.
func TestAddressOutsideTheNetworks(t *testing.T) {
	r := newFrontendRig(t)
	apply := func(name, lines string) string {
		return exitAndError(r.client.Apply(r.ctx, intoSet("shop", name, fronted("shop", lines))))
	}
	r.putRented(machineA, "m1", "eth0")
	r.setCertificate("blog", "blog-token")
	const linked = "Address=203.0.113.7/32 2001:db8:7::1/64\nAddressLink=eth0"
	for _, tt := range []struct{ name, unit, lines, want string }{
		{"without a link", "a.service", "Address=203.0.113.7/32", "name their link with AddressLink="},
		{"a mistyped link", "a.service", linked + "0", "2 a.service:6: no machine has a link eth00 with an address of its own; choose one of: eth0"},
		{"a machine's public address", "a.service", "Address=198.51.100.1/32\nAddressLink=eth0", "is the own address of the machine m1"},
		{"both families", "a.service", linked, "0 <nil>"},
		{"an update loses the link", "a.service", linked + "\nAddressLink=", "outside the networks"},
		{"an update mistypes it", "a.service", linked + "0", "no machine has a link eth00"},
		{"the address is still exclusive", "b.service", linked, "belongs to a.service"},
		{"a link without an address", "b.service", "AddressLink=eth0", "has no effect without Address="},
		{"another set's token", "a.service", linked + "\nAddressCommand=/bin/a\nAddressSecret=blog-token", "blog-token"},
	} {
		if got := apply(tt.unit, tt.lines); !strings.Contains(got, tt.want) {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}

// Each row meets what the rows above it have left.
func TestProviderOfTheIngress(t *testing.T) {
	r := newRig(t)
	r.putRented(machineA, "m1", "eth0")
	r.putRented(machineB, "m2", "")
	r.setCertificate("", "token")
	const address, lines = `"addresses":["203.0.113.7/32"]`, "AddressLink=eth0\nAddressCommand=/bin/a 7\nAddressSecret=token\n"
	for _, tt := range []struct{ name, settings, want string }{
		{"no link", address, "name their link with --address-link"},
		{"no address", `"provider":{"link":"eth0"}`, "name one with --address"},
		{"a link that no machine has", address + `,"provider":{"link":"eth1"}`, "no ingress machine can have the floating address: m1 has no link eth1, m2 has no link eth1"},
		{"two lines as a link", address + `,"provider":{"link":"eth0\nGlobal=yes"}`, "the name of a link has"},
		{"two lines as a command", address + `,"provider":{"command":"/bin/a\nGlobal=yes"}`, "plain words"},
		{"a secret without a command", address + `,"provider":{"link":"eth0","secret":"token"}`, "name one with --address-command"},
		{"the token in place of its name", address + `,"provider":{"command":"/bin/a","secret":"hunter2"}`, "--address-secret names no secret"},
		{"all three", address + `,"provider":{"link":"eth0","command":"/bin/a 7","secret":"token"}`, lines},
		{"a request without them keeps them", address + `,"trustedProxies":["192.0.2.0/24"]`, lines},
		{"the unit's machine gets the secret", address, "secrets map[token:"},
		{"a machine without the link is named", address, "can't move to all ingress machines: m2 has no link eth0"},
		{"the address needs its link", address + `,"provider":{}`, "outside the networks"},
		{"they go with the last address", "", "provider <nil>"},
	} {
		var settings ingress.Settings
		must(t, json.Unmarshal([]byte("{"+tt.settings+"}"), &settings))
		state, err := rpc.Do(r.ctx, r.client, ingress.EnableCall, settings)
		got := fmt.Sprint(err)
		if err == nil {
			must(t, r.cache.Fresh(r.ctx))
			u := registry.Lookup[registry.Unit](r.cache.View(), registry.UnitKey(unit.IngressAddress))
			got = fmt.Sprintf("provider %v secrets %v %v\n%s", state.Settings.Provider, u.GetSecrets(), state.Warnings, r.cache.View().File(unit.Hash(u.GetFile())))
		} else if api.ExitCode(err) != 2 {
			t.Errorf("%s: exit code %d, want 2", tt.name, api.ExitCode(err))
		}
		if !strings.Contains(got, tt.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
