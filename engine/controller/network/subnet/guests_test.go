package subnet

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A /18 has 64 pieces. The network's blocks have 8, 16 and 32, and one piece is its pool.
func TestGuestsLeaveHalfOfTheRange(t *testing.T) {
	c := Cluster{Range: netip.MustParsePrefix("10.48.0.0/18"), Given: &Space{}, Held: &Space{}, Machines: &Space{}}
	want := Demand{Name: "shop.network", Overlay: &unit.Overlay{}, Machines: map[registry.MachineID]Machine{}, Registered: 100}
	for i := range want.Registered {
		want.Machines[registry.MachineID(fmt.Sprint("m", i))] = Machine{Guest: true}
	}
	n := c.Plan(Network{}, want)
	if len(n.MachineSubnets) != 23 || n.Full != "" {
		t.Fatalf("guests have %d slices, want 23; full: %q", len(n.MachineSubnets), n.Full)
	}
	c.Given.Set("shop.network", n.Blocks...)
	want.Machines["member"] = Machine{Wants: true}
	if n = c.Plan(n, want); !n.MachineSubnets["member"].IsValid() {
		t.Errorf("a member has no slice: %s", n.Full)
	}
}
