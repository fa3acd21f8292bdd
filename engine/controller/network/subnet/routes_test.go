package subnet

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

func besideRoutes(routes string) Cluster {
	c := Cluster{
		Range: DefaultRange(), Fallbacks: FallbackRanges(), Given: &Space{}, Held: &Space{}, Machines: &Space{},
		Hostname: func(id registry.MachineID) string { return string(id) },
	}
	c.Routes.Set("other", ReadPrefixes(strings.Fields(routes))...)
	return c
}

func shopOn(machines int, m Machine) Demand {
	want := Demand{Name: "shop_default.network", Overlay: &unit.Overlay{}, Machines: map[registry.MachineID]Machine{}}
	for i := range machines {
		want.Machines[registry.MachineID(fmt.Sprint("m", i))] = m
	}
	return want
}

func TestBlocksAvoidRoutes(t *testing.T) {
	for routes, within := range map[string]string{
		"":                         "10.48.0.0/16",
		"10.48.0.0/16":             "10.49.0.0/16",
		"10.0.0.0/8":               "172.24.0.0/14",
		"10.0.0.0/8 172.24.0.0/15": "172.26.0.0/15",
		"10.0.0.0/8 172.16.0.0/12": "192.168.192.0/18",
		"10.0.0.0/8 172.16.0.0/12 192.168.0.0/16": "10.48.0.0/16",
	} {
		c := besideRoutes(routes)
		want := shopOn(20, Machine{Wants: true}) // the network grows
		n := c.Plan(Network{}, want)
		if len(n.MachineSubnets) != 20 || piecesIn(netip.MustParsePrefix(within), n.Blocks) != 24 {
			t.Errorf("beside %q: %d slices in %v, want 20 in %s", routes, len(n.MachineSubnets), n.Blocks, within)
		}
		for _, later := range []Cluster{c, besideRoutes("")} {
			if again := later.Plan(n, want); fmt.Sprint(again) != fmt.Sprint(n) {
				t.Errorf("beside %q: %v became %v", routes, n, again)
			}
		}
		claims := map[registry.MachineID]Claim{"m0": {Blocks: n.Blocks, MachineSubnet: n.MachineSubnets["m0"],
			Pools: n.Pools}}
		if restored, _ := c.Adopt(want.Name, Network{}, claims, nil); restored.Range != n.Range {
			t.Errorf("beside %q: the range %s is %s after a restore", routes, n.Range, restored.Range)
		}
	}
}

func TestALaterRouteMovesOnlyUnusedNetworks(t *testing.T) {
	fixed := shopOn(0, Machine{})
	fixed.Overlay.Subnet = "10.48.240.0/21"
	for name, c := range map[string]struct {
		want           Demand
		moves, hasNote bool
	}{
		"in use":     {shopOn(1, Machine{Wants: true}), false, true},
		"refused":    {shopOn(1, Machine{Wants: true, Refuses: true}), true, false},
		"no members": {shopOn(0, Machine{}), true, false},
		"Subnet=":    {fixed, false, false},
	} {
		was := besideRoutes("").Plan(Network{}, shopOn(1, Machine{Wants: true}))
		is := besideRoutes("10.48.0.0/16").Plan(was, c.want)
		if moved := is.Blocks[0] != was.Blocks[0]; moved != c.moves || (is.Note != "") != c.hasNote {
			t.Errorf("%s: %v became %v, with the note %q", name, was.Blocks, is.Blocks, is.Note)
		}
	}
}
