package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/reboot"
	"github.com/clusterd/clusterd/engine/controller/release"
	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	threeProxies = "machine m1\nmachine m2 edge=yes\nmachine m3\n"
	routedWeb    = "unit web.service launched Route=shop.example.org MachineID=m1" + inShop + "\n"
	routedShop   = threeProxies + shopNetwork + routedWeb + "enabled\n"
)

// obedient is a world whose living machines do what they are assigned, unless they are stuck.
type obedient struct {
	*world
	x     *index
	now   time.Time
	stuck []string // as m1/web.service
	wrote string   // since the last step
}

// after says something, lets the engine and the machines come to rest, and returns who has the network.
func (o *obedient) after(given string) string {
	o.t.Helper()
	o.say(given)
	o.wrote = ""
	for pass, idle := 0, 0; idle < 2; pass++ {
		if pass > 100 {
			o.t.Fatalf("after %q it does not settle:\n%s", given, o.wrote)
		}
		o.feed(o.x, o.now)
		wrote := o.carryOut(o.x.decided(o.now))
		if idle++; wrote != "" {
			o.wrote, idle = o.wrote+wrote+"\n", 0
		}
		o.obey()
	}
	var has []string
	for id, a := range o.x.Records.Unit("shop-network.service").Assigned.All() {
		if a.ForIngress && a.Live() {
			has = append(has, "("+string(id)+")")
		} else if a.Live() {
			has = append(has, string(id))
		}
	}
	return strings.Join(has, " ")
}

func (o *obedient) obey() {
	for _, rec := range o.records(registry.Prefix(registry.AssignmentsPrefix)) {
		rest := strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix)
		id, name, _ := registry.CutMachineUnit(rest)
		if slices.Contains(o.stuck, rest) || len(o.records(registry.Single(registry.AliveKey(id)))) == 0 {
			continue
		}
		a, _ := registry.Decode[registry.Assignment](rec)
		seen := &registry.Observed{Load: "loaded", Active: "active", File: a.File, Generation: a.Generation, Incarnation: "boot1", Result: "success"}
		if a.Target == registry.Target_GONE {
			seen.Active, seen.Gone = "inactive", true
		}
		if was := o.records(registry.Single(registry.ObservedKey(id, name))); len(was) == 0 || !slices.Equal(was[0].Value, registry.Encode(seen)) {
			o.put(registry.ObservedKey(id, name), seen)
		}
	}
}

// expect takes pairs of what happens and who has the network then. Guests are in brackets.
func (o *obedient) expect(steps ...string) {
	o.t.Helper()
	for step := range slices.Chunk(steps, 2) {
		if got := o.after(step[0]); got != step[1] {
			o.t.Fatalf("after %q the network is on %q, want %q; it wrote:\n%s", step[0], got, step[1], o.wrote)
		}
	}
}

func newObedient(t *testing.T) *obedient {
	w := newWorld(t, "")
	return &obedient{world: w, x: w.index(nil), now: start}
}

func TestIngressMachinesJoinRoutedNetworks(t *testing.T) {
	for name, steps := range map[string][]string{
		"only with the ingress and a route": {
			threeProxies + shopNetwork + "unit db.service launched" + inShop + "\nenabled", "m1",
			routedWeb, "m1 (m2) (m3)", "disabled", "m1", "enabled", "m1 (m2) (m3)", "unit web.service inactive g2", "m1"},
		"the selection and the metadata count": {
			routedShop, "m1 (m2) (m3)", "enabled edge=yes", "m1 (m2)", "machine m3 edge=yes\nmachine m2", "m1 (m3)",
			"machine m4", "m1 (m3)", "machine m4 edge=yes", "m1 (m3) (m4)"},
		"a guest gets a member and loses it": {
			routedShop, "m1 (m2) (m3)", "unit db.service launched MachineID=m2" + inShop, "m1 m2 (m3)", "unit db.service gone g2", "m1 (m2) (m3)"},
		"members don't follow guests": {routedShop, "m1 (m2) (m3)", "unit a.service launched" + inShop + "\nunit b.service launched" + inShop, "m1 (m2) (m3)"},
		"a refusal lasts as long as its cause": {
			routedShop, "m1 (m2) (m3)", "tunnel m2 shop.network it has a route", "m1 (m3)", "tunnel m2", "m1 (m2) (m3)"},
		"a lost machine leaves":        {routedShop, "m1 (m2) (m3)", "confirmed m3\ndies m3", "m1 (m2)", "removed m3", "m1 (m2)"},
		"a machine that is away stays": {routedShop, "m1 (m2) (m3)", "away m3", "m1 (m2) (m3)"},
		"a destroyed network leaves":   {routedShop, "m1 (m2) (m3)", "unit shop-network.service gone g2 Driver=overlay", ""},
		"guests don't hold old addresses": {
			routedShop + "tunnel m1 shop.network it has a route", "(m2) (m3)",
			"unit shop-network.service launched g2 Driver=overlay Subnet=10.64.0.0/24", "(m2) (m3)"},
	} {
		t.Run(name, func(t *testing.T) {
			o := newObedient(t)
			o.expect(steps...)
			if _, subnet, has := strings.Cut(steps[len(steps)-2], "Subnet="); has {
				if blocks := o.networkRecords("shop.network").rec.GetBlocks(); !slices.Equal(blocks, []string{subnet}) {
					t.Errorf("it has %s, want %s", blocks, subnet)
				}
			}
		})
	}
}

func TestIngressMachinesKeepTheNetwork(t *testing.T) {
	const web = "unit web.service launched Route=shop.example.org" + inShop
	o := newObedient(t)
	o.expect(threeProxies+shopNetwork+"enabled\n"+web, "m1 (m2) (m3)")
	for _, step := range [][]string{{web + " g2 Nice=1", "m1 (m2) (m3)"}, {"drain m1", "(m1) m2 (m3)"}} {
		if o.expect(step...); strings.Contains(o.wrote, "shop-network.service gone") || strings.Contains(o.wrote, registry.NetworksPrefix) {
			t.Errorf("after %q it wrote:\n%s", step[0], o.wrote)
		}
	}
	if got := controllerOf[*reboot.Controller](o.x).DepartureOf("m1", "shop-network.service"); got != reboot.Unconcerned {
		t.Errorf("the network holds up the drain: %v", got)
	}
	o.x, o.known = o.index(nil), map[string]registry.Revision{}
	all := o.records(registry.Everything())
	o.x.Records.SetView(snapshot(all))
	for _, rec := range all {
		o.x.load(rec, start)
		o.known[rec.Key] = rec.Modified
	}
	o.x.finishLoad(start)
	if o.expect("", "(m1) m2 (m3)"); o.wrote != "" {
		t.Errorf("a new leader wrote:\n%s", o.wrote)
	}
	o.stuck = []string{"m2/web.service"} // it finishes its requests
	o.expect("unit web.service gone g3 Route=shop.example.org"+inShop, "(m1) m2 (m3)")
	o.stuck = nil
	o.expect("", "")
	if left := o.records(registry.Prefix(registry.SubnetsOf("shop.network"))); len(left) > 0 {
		t.Errorf("slices are left: %v", left)
	}
}

func TestGuestsHoldUpNoUpdate(t *testing.T) {
	o := newObedient(t)
	o.stuck = []string{"m2/shop-network.service"}
	o.expect(routedShop, "m1 (m2) (m3)", "away m3\nunit shop-network.service launched g2 Driver=overlay Nice=1 was:Driver=overlay", "m1 (m2) (m3)")
	o.now = o.now.Add(11 * time.Second)
	o.after("")
	u := o.x.Records.Unit("shop-network.service")
	if got := controllerOf[*release.Controller](o.x).ConditionOf(u); u.Record.Rollout != nil || got.State != steps.Healthy || !got.Told || u.Assigned.At("m2").Generation != 2 {
		t.Errorf("its rollout is %v, its condition %+v, and a guest has %v", u.Record.Rollout, got, u.Assigned.At("m2"))
	}
}

func TestRoutedOverlayBecomesABridgeWhereItsMemberIs(t *testing.T) {
	newObedient(t).expect(threeProxies+shopNetwork+"enabled\ndrain m1\nunit web.service launched Route=shop.example.org"+inShop, "(m1) m2 (m3)",
		"restore m1", "(m1) m2 (m3)", "unit shop-network.service launched g2 Driver=bridge was:Driver=overlay", "m2")
}

// A /25 has seven slices.
func TestGuestsLeaveSlicesToMembers(t *testing.T) {
	o := newObedient(t)
	for i := range 7 {
		o.say(fmt.Sprintf("machine m%d", i+1))
	}
	o.expect("unit shop-network.service launched Driver=overlay Subnet=10.64.0.0/25\nenabled\n"+routedWeb, "m1 (m2) (m3) (m4) (m5) (m6) (m7)",
		"machine m8\nmachine m9", "m1 (m3) (m4) (m5) (m6) (m7)",
		"unit a.service launched MachineID=m8"+inShop+"\nunit b.service launched MachineID=m9"+inShop, "m1 (m5) (m6) (m7) m8 m9")
	for i := range 20 { // their names need a second pool
		o.say(fmt.Sprintf("unit c%d.service launched MachineID=m1 Network=shop.network", i))
	}
	o.after("")
	for i := range 20 {
		if name := fmt.Sprint("c", i); len(o.records(registry.Single(registry.ServiceAddressKey("shop.network", name)))) == 0 {
			t.Fatalf("%s has no service address; it wrote:\n%s", name, o.wrote)
		}
	}
}

func TestIngressReservesItsPorts(t *testing.T) {
	o := newObedient(t)
	socket := func(name unit.Name, port int) {
		text := fmt.Appendf(nil, "[Socket]\nListenStream=%d\nAccept=yes\n", port)
		o.commit(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
		o.put(registry.UnitKey(name), &registry.Unit{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Generation: 1})
	}
	on := func(name unit.Name) string { return fmt.Sprint(o.x.Cluster.PlacedOn(name)) }
	socket("old.socket", 80)
	o.after(threeProxies)
	socket("new.socket", 443)
	o.after("enabled")
	if on("old.socket") != "[m1]" || on("new.socket") != "[]" || !strings.Contains(o.wrote, "[ingress m1 m2 m3] no machine fits: reserves port 443/tcp for the ingress; use Route=") {
		t.Fatalf("the old one is on %s, the new one on %s; it wrote:\n%s", on("old.socket"), on("new.socket"), o.wrote)
	}
	if e, _ := o.x.Cluster.ExplainUnit("new.socket"); !strings.Contains(e.String(), "one change: leave m1 out of the ingress") {
		t.Errorf("explain says:\n%s", e)
	}
	if o.after("enabled edge=yes"); on("new.socket") != "[m3]" {
		t.Errorf("with one ingress machine it is on %s", on("new.socket"))
	}
}
