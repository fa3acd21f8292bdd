package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release"
	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

const (
	threeWithOverlays = "machine m1\nmachine m2\nmachine m3\n"
	shopNetwork       = "unit shop-network.service launched Driver=overlay\n"
	inShop            = " Requires=shop-network.service"
	// shopOnTwo has web@1 on m1 and web@2 on m2, at rest.
	shopOnTwo = threeWithOverlays + shopNetwork + `unit web@1.service launched` + inShop + `
		unit web@2.service launched` + inShop + `
		assigned m1 web@1.service launched
		assigned m2 web@2.service launched
		assigned m1 shop-network.service launched global
		assigned m2 shop-network.service launched global
		observed m1 shop-network.service active
		observed m2 shop-network.service active
		`
)

// overlayStory leaves the records of networks to the steps.
func overlayStory(t *testing.T, steps ...step) {
	t.Helper()
	storyWithout(t, says{}, func(c state.Change) bool {
		return strings.HasPrefix(c.Ops[0].Key+c.Ops[0].Delete.From, registry.NetworksPrefix)
	}, steps...)
}

func TestOverlayFollowsItsMembers(t *testing.T) {
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"alone it is nowhere, and it is written before its members", []step{{
			given: threeWithOverlays + shopNetwork,
		}, {
			given: "unit db.service launched" + inShop + "\nunit web@1.service launched" + inShop + "\nunit web@2.service launched" + inShop,
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m2/shop-network.service launched g1
				put assignments/m1/db.service launched g1
				put assignments/m1/web@1.service launched g1
				put assignments/m2/web@2.service launched g1`,
		}, {}}},
		{"one that is only submitted is loaded, also for a global unit", []step{{
			given: "machine m1\nmachine m2 cordoned\nunit shop-network.service inactive Driver=overlay\nunit a.service launched Global=yes" + inShop,
			want: `put assignments/m1/shop-network.service loaded g1
				put assignments/m1/a.service launched g1`,
		}, {}}},
		{"it comes with a handler that is a member", []step{{
			given: threeWithOverlays + shopNetwork + "unit notify.service inactive" + inShop,
		}, {
			given: "unit a.service launched OnFailure=notify.service",
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/a.service launched g1
				put assignments/m1/notify.service loaded g1`,
		}, {}}},
		{"it leaves after its last member", []step{{
			given: shopOnTwo,
		}, {
			given: "drain m1",
			want: `put assignments/m3/shop-network.service launched g1
				put assignments/m3/web@1.service launched g1 + put assignments/m1/web@1.service gone g1`,
		}, {}, {
			given: "observed m1 web@1.service inactive gone",
			want: `put assignments/m3/web@1.service launched g1
				delete assignments/m1/web@1.service + delete observed/m1/web@1.service`,
		}, {
			want: "put assignments/m1/shop-network.service gone g1",
		}}},
		{"it stays until a former member has its new version", []step{{
			given: shopOnTwo + "observed m2 web@2.service active",
		}, {
			given: "unit web@2.service launched g2",
			want:  "put assignments/m2/web@2.service launched g2",
		}, {}, {
			given: "observed m2 web@2.service active g2",
			want:  "put assignments/m2/shop-network.service gone g1",
		}}},
		{"a member waits for a machine that is stopping the network", []step{{
			given: "machine m1\n" + shopNetwork + "assigned m1 shop-network.service gone\nunit db.service launched" + inShop,
		}, {
			given: "observed m1 shop-network.service inactive gone",
			want:  "delete assignments/m1/shop-network.service + delete observed/m1/shop-network.service",
		}, {
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/db.service launched g1`,
		}, {}}},
		{"it waits with a member that may run elsewhere after a restore", []step{{
			given: "machine m1\nmachine m2\nmachine m3 dead\n" + shopNetwork + "unit db.service launched" + inShop + "\nrestored",
			want:  "put pending/db.service m3 is silent, and may run it: the restored cluster store doesn't know; once that machine is off, confirm it: clusterctl machine confirm-dead m3",
		}, {}, {
			after: 31 * time.Second,
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/db.service launched g1 + delete pending/db.service`,
		}}},
		{"it leaves a dead machine with its members", []step{{
			given: shopOnTwo,
		}, {
			given: "shutdown m1", after: time.Second,
			want: `put assignments/m3/shop-network.service launched g1
				delete assignments/m1/shop-network.service
				put assignments/m3/web@1.service launched g1 + delete assignments/m1/web@1.service`,
		}}},
		{"stopped, it stays loaded; destroyed, it leaves", []step{{
			given: shopOnTwo,
		}, {
			given: "unit shop-network.service loaded g2 Driver=overlay",
			want: `put assignments/m1/shop-network.service loaded g2
				put assignments/m2/shop-network.service loaded g2`,
		}, {
			given: "unit shop-network.service gone g3 Driver=overlay",
			want: `put assignments/m1/shop-network.service gone g3
				put assignments/m2/shop-network.service gone g3`,
		}}},
		{"a bridge network keeps its units together", []step{{
			given: threeWithOverlays + "unit shop-network.service launched Driver=bridge\nunit web@1.service launched" + inShop + "\nunit web@2.service launched" + inShop,
			want: `put assignments/m1/shop-network.service launched g1
				put assignments/m1/web@1.service launched g1
				put assignments/m1/web@2.service launched g1`,
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { overlayStory(t, tt.steps...) })
	}
}

func TestOverlayLimitsItsMembers(t *testing.T) {
	const db = "unit db.service launched" + inShop
	const onM1 = `put assignments/m1/shop-network.service launched g1
		put assignments/m1/db.service launched g1`
	const leavesM1 = "observed m1 db.service inactive gone"
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"a problem refuses all machines until it ends", []step{{
			given: threeWithOverlays + shopNetwork + "network shop.network problem it overlaps\n" + db,
			want:  "put pending/db.service [network m1 m2 m3] no machine fits: can't join shop.network: it overlaps (m1, m2, m3)",
		}, {
			given: "network shop.network usable",
			want:  onM1 + " + delete pending/db.service",
		}}},
		{"of two machines only one gets the last slice", []step{{
			given: shopOnTwo,
		}, {
			given: "slice shop.network m1\nnetwork shop.network full it is full",
			want:  "put assignments/m1/web@2.service launched g1 + put assignments/m2/web@2.service gone g1",
		}}},
		{"a member that runs stays", []step{{
			given: shopOnTwo + "observed m2 web@2.service active",
		}, {
			given: "tunnel m2 shop.network it has a route",
		}}},
		{"a refusal lasts as long as the machine's record has it", []step{{
			given: "machine m1\n" + shopNetwork + db,
			want:  onM1,
		}, {
			given: "tunnel m1 shop.network remove the route",
			want: "put assignments/m1/db.service gone g1 + put pending/db.service [network m1] " +
				"no machine fits: can't join shop.network: remove the route (m1)",
		}, {
			given: leavesM1,
			want:  "delete assignments/m1/db.service + delete observed/m1/db.service",
		}, {
			want: "put assignments/m1/shop-network.service gone g1",
		}, {
			given: "observed m1 shop-network.service inactive gone",
			want:  "delete assignments/m1/shop-network.service + delete observed/m1/shop-network.service",
		}, {}, {
			given: "tunnel m1",
			want:  onM1 + " + delete pending/db.service",
		}}},
	} {
		t.Run(tt.name, func(t *testing.T) { overlayStory(t, tt.steps...) })
	}
}

func TestOverlayChanges(t *testing.T) {
	const bridged = threeWithOverlays + `unit shop-network.service launched Driver=bridge
		unit web@1.service launched` + inShop + `
		assigned m1 shop-network.service launched
		assigned m1 web@1.service launched
		observed m1 shop-network.service active
		observed m1 web@1.service active`
	const toOverlay = "unit shop-network.service launched g2 Driver=overlay was:Driver=bridge"
	const running = shopOnTwo + "observed m1 web@1.service active\nobserved m2 web@2.service active"
	for _, tt := range []struct {
		name  string
		steps []step
	}{
		{"a bridge becomes an overlay where it is, and new members spread", []step{
			{given: bridged},
			{given: toOverlay, want: "put assignments/m1/shop-network.service launched g2"},
			{after: time.Second, given: "observed m1 shop-network.service active g2"},
			{after: 11 * time.Second, want: "put units/shop-network.service"},
			{after: 12 * time.Second, given: "unit web@2.service launched" + inShop, want: `
				put assignments/m2/shop-network.service launched g2
				put assignments/m2/web@2.service launched g1`},
		}},
		{"members stay on a machine that refuses it, and get the bridge back", []step{
			{given: bridged},
			{given: toOverlay, want: "put assignments/m1/shop-network.service launched g2"},
			{given: "tunnel m1 shop.network it has a route\nobserved m1 web@1.service failed"},
			{given: "observed m1 shop-network.service failed g2 reason=exit-code", want: "put units/shop-network.service g3 taken back: shop-network.service on m1: exit-code"},
			{want: "put assignments/m1/shop-network.service launched g3"},
			{},
		}},
		{"an overlay that becomes a bridge gathers its members", []step{
			{given: running},
			{given: "unit shop-network.service launched g2 Driver=bridge was:Driver=overlay", want: `
				put assignments/m1/shop-network.service launched g2 + put assignments/m2/shop-network.service gone g2
				put assignments/m1/web@2.service launched g1 + put assignments/m2/web@2.service gone g1`},
			{after: time.Second, given: "observed m1 shop-network.service active g2"},
			{after: 11 * time.Second, want: "put units/shop-network.service"},
		}},
		{"a new text that restarts members goes to one machine after the other", []step{
			{given: running},
			{given: "unit shop-network.service launched g2 Driver=overlay Nice=1 was:Driver=overlay", want: "put assignments/m1/shop-network.service launched g2"},
			{after: time.Second, given: "observed m1 shop-network.service active g2"},
			{after: 11 * time.Second, want: "put assignments/m2/shop-network.service launched g2"},
		}},
		{"without members a new version settles at once", []step{
			{given: threeWithOverlays + toOverlay, want: "put units/shop-network.service"},
		}},
	} {
		t.Run(tt.name, func(t *testing.T) { overlayStory(t, tt.steps...) })
	}
}

func TestOverlayWithoutMembersIsReleased(t *testing.T) {
	w := newWorld(t, shopNetwork)
	x := w.index(nil)
	w.feed(x, start)
	x.decided(start)
	if got := controllerOf[*release.Controller](x).ConditionOf(x.Records.Unit("shop-network.service")); got.State != steps.Done || !got.Told {
		t.Errorf("its condition is %+v, want done", got)
	}
}

// A leader that has only listed the registry knows the members, also one that is leaving.
func TestOverlayStaysWithANewLeader(t *testing.T) {
	w := newWorld(t, shopOnTwo+"unit web@2.service inactive g2"+inShop+"\nassigned m2 web@2.service gone g2")
	x, all := w.index(nil), w.records(registry.Everything())
	x.Records.SetView(snapshot(all))
	for _, rec := range all {
		x.load(rec, start)
	}
	x.finishLoad(start)
	if got := w.carryOut(x.decided(start)); strings.Contains(got, registry.AssignmentsPrefix) {
		t.Errorf("it writes\n%s", got)
	}
}

// More machines get members in one pass than the subnet has slices.
func TestOverlayMembersEndUpWithSlices(t *testing.T) {
	const members = 12
	w := newWorld(t, "unit shop-network.service launched Driver=overlay Subnet=10.64.0.0/25")
	for i := range members {
		w.say(fmt.Sprintf("machine m%d\nunit web@%[1]d.service launched"+inShop, i))
	}
	x := w.index(nil)
	for pass, wrote := 0, "something"; wrote != ""; pass++ {
		if pass > 20 {
			t.Fatalf("it does not settle:\n%s", wrote)
		}
		w.feed(x, start)
		wrote = w.carryOut(x.decided(start))
		for _, rec := range w.records(registry.Prefix(registry.AssignmentsPrefix)) {
			if a, _ := registry.Decode[registry.Assignment](rec); a.Target == registry.Target_GONE {
				id, name, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
				w.observed(id, name, "inactive", []string{"gone"})
			}
		}
	}
	assigned, slices := w.records(registry.Prefix(registry.AssignmentsPrefix)), len(w.records(registry.Prefix(registry.SubnetsOf("shop.network"))))
	if slices >= members || len(assigned) != members+slices {
		t.Errorf("%d assignments on %d slices, want each member, and the network on each slice", len(assigned), slices)
	}
	for _, rec := range assigned {
		id, _, _ := registry.CutMachineUnit(strings.TrimPrefix(rec.Key, registry.AssignmentsPrefix))
		if len(w.records(registry.Single(registry.SubnetKey("shop.network", id)))) == 0 {
			t.Errorf("%s is on a machine without a slice", rec.Key)
		}
	}
}
