package engine

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestOneMachineAtATimeHasAnAddress(t *testing.T) {
	const (
		machines = "machine m1 fences at:192.0.2.1/24\nmachine m2 fences at:192.0.2.2/24\n"
		address  = " Address=192.0.2.53/24"
		running  = "\nassigned m1 a.service launched\nobserved m1 a.service active"
		begin    = machines + "unit a.service launched" + address + running
		collect  = "delete assignments/m1/a.service + delete observed/m1/a.service"
		stuck    = "put pending/a.service [unreachable m1 m2] it should leave m1, but no machine fits: has no carrier on its link for 192.0.2.53 (m1, m2)"
		taken    = "its address 192.0.2.53 belongs to a.service; choose another Address=, or unload that unit"
	)
	for name, steps := range map[string][]step{
		"a drain stops first, and then takes one step": {{given: begin},
			{given: "drain m1", want: "put assignments/m1/a.service gone g1"},
			{given: "observed m1 a.service deactivating"},
			{given: "observed m1 a.service inactive gone", want: "put assignments/m2/a.service launched g1\n" + collect}},
		"a machine that is down is not awaited": {{given: begin},
			{given: "confirmed m1\ndies m1", want: "put assignments/m2/a.service launched g1 + delete assignments/m1/a.service"}},
		"a new name waits for the old one": {{given: begin},
			{given: "unit a.service gone g2" + address + "\nunit b.service launched" + address, want: "put assignments/m1/a.service gone g2"},
			{given: "observed m1 a.service inactive gone g2", want: collect + "\nput assignments/m1/b.service launched g1"}},
		"a unit waits until the other's new file is on its machine": {{given: begin},
			{given: "unit a.service launched g2\nunit b.service launched" + address, want: "put assignments/m1/a.service launched g2"},
			{given: "observed m1 a.service active g2", want: "put assignments/m2/b.service launched g1"}},
		"of two new units only the older gets it": {
			{given: machines + "unit a.service launched" + address + "\nunit 0.service launched" + address,
				want: "put pending/0.service " + taken + "\nput assignments/m2/a.service launched g1"}},
		"a copy that was cut off goes at once": {{given: begin + "\nobserved m1 a.service activating"},
			{given: "observed m2 a.service active unclaimed", want: "put assignments/m2/a.service gone g1"}},
		"only machines on its network take it": {
			{given: "machine m2 at:198.51.100.2/24\nunit a.service launched" + address,
				want: "put pending/a.service [address m2] no machine fits: is on no network that has 192.0.2.53 (m2)"},
			{given: "machine m2 at:192.0.2.2/32", want: "put assignments/m2/a.service launched g1 + delete pending/a.service"}},
		"with Fencing=manual a new name waits for a machine that is down": {
			{given: machines + "unit a.service launched Fencing=manual" + address + running},
			{given: "shutdown m1\nunit a.service gone g2 Fencing=manual" + address + "\nunit b.service launched" + address, want: "put assignments/m1/a.service gone g2\n" +
				"put pending/b.service m1 is shut down, and a.service may still have the address 192.0.2.53 there; once that machine is off, confirm it: clusterctl machine confirm-dead m1"},
			{given: "confirmed m1", want: "put assignments/m2/b.service launched g1 + delete pending/b.service"}},
		"the ingress's own stays on ingress machines": {
			{given: "machine m1 edge=1 at:192.0.2.1/24\nmachine m2 edge=2 at:192.0.2.2/24\nenabled edge=1\nunit ingress-address.service launched" + address,
				want: "put assignments/m1/ingress-address.service launched g1"},
			{given: "observed m1 ingress-address.service active\nenabled edge=2", want: "put assignments/m1/ingress-address.service gone g1"}},
		"it leaves a link without a carrier": {{given: begin},
			{given: "machine m1 unplugged:192.0.2.1/24", want: "put assignments/m1/a.service gone g1"},
			{given: "observed m1 a.service inactive gone", want: "put assignments/m2/a.service launched g1\n" + collect}},
		"it stays if a second link works, or only the proxy is down": {{given: begin},
			{given: "machine m1 unplugged:192.0.2.1/24 at:192.0.2.9/24"},
			{given: "machine m1 unplugged:198.51.100.1/24 at:192.0.2.1/24"},
			{given: "machine m1 proxy-down at:192.0.2.1/24"}},
		"it stays, and takes updates, until another machine has a carrier": {{given: begin},
			{given: "machine m1 unplugged:192.0.2.1/24\nmachine m2 unplugged:192.0.2.2/24", want: stuck},
			{given: "unit a.service launched g2 Priority=1" + address, want: "put assignments/m1/a.service launched g2 + " + stuck},
			{given: "observed m1 a.service active g2\nmachine m2 at:192.0.2.2/24", want: "put assignments/m1/a.service gone g2 + delete pending/a.service"}},
		"a unit that follows it leaves a dead link, too": {
			{given: begin + "\nunit b.service launched MachineOf=a.service\nassigned m1 b.service launched\nobserved m1 b.service active"},
			{given: "machine m1 unplugged:192.0.2.1/24", want: "put assignments/m1/a.service gone g1\nput assignments/m2/b.service launched g1 + put assignments/m1/b.service gone g1"}},
		"the ingress's own leaves a dead proxy": {
			{given: "machine m1 edge=1 at:192.0.2.1/24\nmachine m2 edge=1 proxy-down at:192.0.2.2/24\nenabled edge=1\nunit ingress-address.service launched" + address,
				want: "put assignments/m1/ingress-address.service launched g1"},
			{given: "observed m1 ingress-address.service active\nmachine m2 edge=1 at:192.0.2.2/24"},
			{given: "machine m1 edge=1 proxy-down at:192.0.2.1/24", want: "put assignments/m1/ingress-address.service gone g1"}},
		"it leaves a machine that has lost its network": {{given: begin},
			{given: "machine m1 at:198.51.100.1/24", want: "put assignments/m1/a.service gone g1"}},
	} {
		t.Run(name, func(t *testing.T) { story(t, nil, steps...) })
	}
}

// A machine that was cut off before its first report returns with a unit that has no record any more.
func TestAddressOfAUnitWithoutARecord(t *testing.T) {
	w := newWorld(t, "machine m1 fences at:192.0.2.1/24\nunit b.service launched Address=192.0.2.53/24")
	x := w.index(nil)
	for _, tt := range []struct{ active, want string }{
		{"active", "clusterctl adopt a.service"},
		{"inactive", "put assignments/m1/b.service launched g1"},
	} {
		w.put(registry.ObservedKey("m1", "a.service"), &registry.Observed{
			Load: "loaded", Active: tt.active, File: w.fileOf("b.service"), Incarnation: "boot1", Unclaimed: true,
		})
		w.feed(x, start)
		if got := w.carryOut(x.decided(start)); !strings.Contains(got, tt.want) {
			t.Errorf("while it is %s: got %q, want %q in it", tt.active, got, tt.want)
		}
	}
}
