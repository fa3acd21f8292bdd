package names

import (
	"net/netip"
	"os"
	"testing"

	"github.com/clusterd/clusterd/agent/network/overlay"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// project has two networks, and a caller on both that belongs to a unit.
func project(t *testing.T, caller unit.Name) *rig {
	r, at := newRig(t), netip.MustParseAddr
	web, db := []unit.Name{"shop-web@1.service", "shop-web@2.service"}, []unit.Name{"shop-db.service"}
	front := overlay.State{Own: views.Peer{MachineSubnet: netip.MustParsePrefix(asContainer)}}
	front.Name, front.Hosts = "shop_front.network", map[string]netip.Addr{"0123456789ab": at("10.48.1.2")}
	front.Services = []views.Service{
		{Name: "web", Alias: true, Address: at("10.48.7.1"), Composed: web, Ready: []netip.Addr{at("10.48.1.2")}, Spare: []netip.Addr{at("10.48.2.2")}},
		{Name: "shop-web-2", Alias: true, Address: at("10.48.7.2"), Composed: web[1:]},
		{Name: "plain", Address: at("10.48.7.3"), Ready: []netip.Addr{at("10.48.1.3")}},
		{Name: "worker", Address: at("10.48.7.4"), Ready: []netip.Addr{at("10.48.1.4")}},
		{Name: "tasks.worker", Address: at("10.48.7.5")},
		{Name: "app", Alias: true, Address: at("10.48.7.7"), Composed: db, Direct: true,
			Ready: []netip.Addr{at("10.48.1.8")}, Spare: []netip.Addr{at("10.48.2.8")}},
		{Name: "stopped", Alias: true, Address: at("10.48.7.8"), Composed: db, Direct: true},
		{Name: "pod", Alias: true, Address: at("10.48.7.9"), Pods: []unit.Name{"shop-pod.service"}},
		{Name: "new", Alias: true, Composed: web},
		{Name: "example.org", Alias: true, Address: at("10.48.7.6"), Composed: web, Ready: []netip.Addr{at("10.48.1.2")}},
	}
	front.Scrapers = []unit.Name{"metrics.service"}
	back := overlay.State{Own: views.Peer{MachineSubnet: netip.MustParsePrefix("10.48.9.0/24")}}
	back.Name, back.Services = "shop_Back.network", []views.Service{
		{Name: "web", Alias: true, Address: at("10.48.15.1"), Composed: web, Ready: []netip.Addr{at("10.48.9.7")}},
		{Name: "db", Alias: true, Address: at("10.48.15.2"), Composed: db},
	}
	must(t, os.MkdirAll(string(r.overlays), 0o755))
	must(t, r.overlays.Put(front))
	must(t, r.overlays.Put(back))
	line := " shop_front.network shop_Back.network unit=" + string(caller) + " internal=yes\n"
	must(t, os.WriteFile(r.attached, []byte("10.48.9.3 shop_Back.network unit=other.service\n127.0.0.1"+line+"10.48.9.2"+line), 0o644))
	return r
}

func TestComposeServiceFindsItself(t *testing.T) {
	const first = unit.Name("shop-web@1.service")
	for _, caller := range []unit.Name{first, first.StandIn()} {
		project(t, caller).expect("web. A: 127.0.0.1", "web"+viaSearch+"A: 127.0.0.1", "web. AAAA: NOERROR", "new. A: 127.0.0.1",
			"web.shop_back. A: 10.48.9.2", "shop-web-2. A: 10.48.7.2", "db. A: 10.48.15.2")
	}
	project(t, "shop-db.service").expect("db. A: 10.48.9.2", "web. A: 10.48.7.1", "new. A: NOERROR")
	project(t, "plain.service").expect("plain. A: 10.48.7.3")
}

func TestTasksListsInstances(t *testing.T) {
	project(t, "plain.service").expect(
		"tasks.web. A: 10.48.1.2, 10.48.2.2", "tasks.web"+viaSearch+"A: 10.48.1.2, 10.48.2.2", "tasks.web. AAAA: NOERROR",
		"tasks.plain.cluster.internal. A: 10.48.1.3", "tasks.web.shop_back. A: 10.48.9.7",
		"tasks.db. A: NOERROR", "tasks.nobody. A: NXDOMAIN",
		"tasks.example.org. A: NXDOMAIN", "tasks.example.org.shop_front. A: 10.48.1.2",
		"tasks.worker. A: 10.48.7.5", // the instance worker@tasks keeps its name
	)
}

func TestDockersOtherNames(t *testing.T) {
	project(t, "plain.service").expect(
		"web.shop_front. A: 10.48.7.1", "web.shop_back"+viaSearch+"A: 10.48.15.1", "shop-web-2.shop_front. A: 10.48.7.2",
		"db.shop_front. A: NXDOMAIN", "plain.shop_front. A: NXDOMAIN",
		"0123456789ab"+viaSearch+"A: 10.48.1.2", "0123456789ab.shop_front. A: 10.48.1.2", "0123456789ab.shop_back. A: NXDOMAIN",
	)
}

func TestDirectNameListsInstances(t *testing.T) {
	project(t, "plain.service").expect("app. A: 10.48.1.8, 10.48.2.8", "app.shop_front. A: 10.48.1.8, 10.48.2.8",
		"stopped. A: NOERROR")
	project(t, "shop-db.service").expect("app. A: 10.48.1.8, 10.48.2.8, 127.0.0.1", "stopped. A: 127.0.0.1")
}

func TestOnlyAScraperSeesEachReplica(t *testing.T) {
	project(t, "metrics.service").expect("web. A: 10.48.1.2, 10.48.2.2", "shop-web-2. A: 10.48.7.2", "plain. A: 10.48.7.3")
	project(t, "plain.service").expect("web. A: 10.48.7.1")
}

func TestPodFindsItselfBeforeItIsReady(t *testing.T) {
	project(t, "shop-pod.service").expect("pod. A: 127.0.0.1")
	project(t, "plain.service").expect("pod. A: 10.48.7.9")
}
