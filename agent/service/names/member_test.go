package names

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry/api"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Slices in which the tests' caller, 127.0.0.1, is a container, is the machine itself, and isn't.
const asContainer, asGateway, elsewhere = "126.0.0.0/7", "127.0.0.0/24", "10.48.0.0/24"

// putOverlay writes a network. Each name is NAME=ADDRESS, with a ~ before it for an alias.
func (r *rig) putOverlay(name unit.Network, slice string, names ...string) {
	s := overlay.State{Own: views.Peer{MachineSubnet: netip.MustParsePrefix(slice)}}
	s.Name, s.Blocks = name, []netip.Prefix{netip.MustParsePrefix("10.48.0.0/21")}
	for _, text := range names {
		text, alias := strings.CutPrefix(text, "~")
		name, at, _ := strings.Cut(text, "=")
		address, _ := netip.ParseAddr(at)
		s.Services = append(s.Services, views.Service{Name: name, Alias: alias, Address: address})
	}
	must(r.t, os.MkdirAll(string(r.overlays), 0o755))
	must(r.t, r.overlays.Put(s))
}

const viaSearch = ".via-search.cluster.internal. "

func TestMemberGetsServiceAddressesWithoutControlMachine(t *testing.T) {
	r := newRig(t)
	r.directory.change(func() { r.directory.away = true })
	r.putOverlay("shop.network", asContainer, "db=10.48.7.1", "2.db=10.48.7.2", "~cache=10.48.7.3", "~pay.example.org=10.48.7.4", "late=")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shop.network\n"), 0o644))
	r.expect(
		"db. A: 10.48.7.1", "DB.cluster.internal. A: 10.48.7.1", "db"+viaSearch+"A: 10.48.7.1, db.cluster.internal.",
		"2.db. A: 10.48.7.2", "2.db.cluster.internal. A: 10.48.7.2", "3.db.cluster.internal. A: NXDOMAIN",
		"cache. A: 10.48.7.3", "cache"+viaSearch+"A: 10.48.7.3", "pay.example.org. A: 10.48.7.4", "pay.example.org"+viaSearch+"A: 10.48.7.4",
		"db"+viaSearch+"AAAA: NOERROR", "db.corp.example. AAAA: NOERROR", "db. AAAA: NOERROR",
		"late"+viaSearch+"A: NOERROR", "late.corp.example. A: NOERROR", "late. A: NOERROR",
		"_pg._tcp.db. SRV: NOERROR", "db.cluster.internal. SRV: NOERROR", "_pg._tcp.db. A: NOERROR",
		"1.7.48.10.in-addr.arpa. PTR: db.cluster.internal.", "3.7.48.10.in-addr.arpa. PTR: cache.", "2.1.48.10.in-addr.arpa. PTR: NXDOMAIN",
	)
	r.cache.mu.Lock()
	defer r.cache.mu.Unlock()
	for name := range r.cache.names {
		if name != api.NearbyName {
			t.Errorf("the control machine was asked for %s", name)
		}
	}
}

func TestOverlayNamesHideTheClustersFromMembersOnly(t *testing.T) {
	r := newRig(t)
	const clusters = "10.0.0.1, 10.0.0.2"
	r.putOverlay("shop.network", asContainer, "~api=10.48.7.1", "org=10.48.7.2")
	r.expect("api. A: 10.48.7.1", "2.api. A: NXDOMAIN", "2.api"+viaSearch+"A: NXDOMAIN", "api.cluster.internal. A: "+clusters,
		"db. A: "+stranger, "wiki.corp.example. A: "+stranger)
	if m := r.ask("tcp", "example.org.", dns.TypeA); len(m.Answer) == 0 {
		t.Errorf("a unit called org hides example.org: %v", m)
	}
	for _, slice := range []string{asGateway, elsewhere} {
		r.putOverlay("shop.network", slice, "api=10.48.7.1")
		r.expect("api. A: "+clusters, "2.api. A: 10.0.0.2", "1.7.48.10.in-addr.arpa. PTR: NXDOMAIN")
	}
}

func TestNetworksAreSearchedInTheOrderOfJoining(t *testing.T) {
	r := newRig(t)
	r.putOverlay("a.network", elsewhere, "~db=10.48.7.1", "only-a=10.48.7.2")
	r.putOverlay("b.network", elsewhere, "~db=10.48.15.1")
	r.putOverlay("c.network", elsewhere, "only-c=10.48.23.1")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 bridge b.network a.network\n"), 0o644))
	r.expect("db. A: 10.48.15.1", "only-a. A: 10.48.7.2", "only-c. A: NXDOMAIN")
}

func TestNothingIsForwardedFromInternalNetworks(t *testing.T) {
	r := newRig(t)
	r.putOverlay("shop.network", asContainer, "db=10.48.7.1")
	r.expect("wiki.corp.example. A: " + stranger)
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shop.network internal=yes set=s\n"), 0o644))
	r.putOverlay("shop.network", asContainer, "s-db=10.48.7.1")
	r.expect("wiki.corp.example. A: NXDOMAIN", "db. A: 10.48.7.1")
}

func TestMemberOfASet(t *testing.T) {
	r := withSets(t, "")
	must(t, os.WriteFile(r.attached, []byte("127.0.0.1 shared.network s-shop.network set=s\n"), 0o644))
	r.putOverlay("shared.network", elsewhere, "web=10.48.15.1", "2.web=10.48.15.2", "db=10.48.15.3", "mail=10.48.15.4", "queue=10.48.15.5", "cache=10.48.15.6")
	r.putOverlay("s-shop.network", asContainer, "s-web=10.48.7.1", "2.s-web=10.48.7.2", "~systemd-s-web=10.48.7.3", "~sql=10.48.7.4")
	r.expect("db. A: 10.0.0.9", "mail. A: 10.48.15.4") // the set's own db is on no overlay network
	r.directory.change(func() { r.directory.fault = api.NoAnswer("away") })
	r.expect(
		"web. A: 10.48.7.1", "2.web.cluster.internal. A: 10.48.7.2", "s-web. A: 10.48.7.1", "systemd-web. A: 10.48.7.3", "sql. A: 10.48.7.4",
		"web.s.in-set.cluster.internal. A: 10.48.7.1, s-web.cluster.internal.", "mail. A: 10.48.15.4",
		"queue. A: 10.48.15.5", // the set's list lacks it
		"cache. A: SERVFAIL",   // the set has its own
	)
}

func TestOverlayFilesAreReadOnlyWhenReplaced(t *testing.T) {
	r := newRig(t)
	o := overlays{dir: r.overlays, log: r.cache.log}
	r.putOverlay("a.network", asContainer, "db=10.48.7.1")
	first := o.all()[0]
	r.putOverlay("b.network", elsewhere)
	if all := o.all(); len(all) != 2 || all[0] != first {
		t.Errorf("after another network was written: %v, want %v first", all, first)
	}

	for _, address := range []string{"10.48.7.2", "10.48.7.3"} {
		r.putOverlay("a.network", asContainer, "db="+address)
		r.expect("db. A: " + address)
	}
	damaged := filepath.Join(t.TempDir(), "damaged")
	must(t, os.WriteFile(damaged, []byte("{"), 0o644))
	must(t, os.Rename(damaged, filepath.Join(string(r.overlays), "a.network")))
	r.expect("db. A: 10.48.7.3")
	must(t, r.overlays.Drop("a.network"))
	r.expect("db. A: " + stranger)
}
