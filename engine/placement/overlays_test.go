package placement

import (
	"fmt"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const shop unit.Name = "shop-network.service"

// withShop is a cluster with an overlay network, and machines of 4 GiB.
func withShop(machines ...registry.MachineID) *Cluster {
	c := New()
	for _, id := range machines {
		m := Machine{ID: id, Hostname: string(id), Metadata: map[string]string{"hostname": string(id)}, Memory: 4 << 30}
		c.SetMachine(m)
	}
	c.SetUnit(Unit{Name: shop, Overlay: true})
	return c
}

func shopMember(name unit.Name, gib uint64, requires ...unit.Name) Unit {
	return Unit{Name: name, Wanted: true, Requires: append(requires, shop), Needs: unit.Resources{Memory: unit.Resource{Amount: gib << 30}}}
}

func TestOverlayMembers(t *testing.T) {
	for _, tt := range []struct {
		name  string
		units []Unit
		want  string
	}{
		{"together where there is room", []Unit{shopMember("a.service", 2), shopMember("b.service", 2), shopMember("c.service", 2)}, "m1 m1 m2 "},
		{"instances apart", []Unit{shopMember("a.service", 0), shopMember("w@1.service", 0), shopMember("w@2.service", 0), shopMember("w@3.service", 0)}, "m1 m1 m2 m3 "},
		{"Requires= still binds", []Unit{shopMember("a.service", 0), shopMember("w@1.service", 0, "a.service"), shopMember("w@2.service", 0, "a.service")}, "m1 m1 m1 "},
		{"a pod takes its container to the network", []Unit{shopMember("a.service", 0),
			{Name: "b.service", Wanted: true, Requires: []unit.Name{"c-pod.service"}}, shopMember("c-pod.service", 0)}, "m1 m1 m1 "},
	} {
		c := withShop("m1", "m2", "m3")
		got := ""
		var names []unit.Name
		for _, u := range tt.units {
			c.SetUnit(u)
			names = append(names, u.Name)
		}
		c.Plan(names)
		for _, name := range names {
			got += string(c.PlacedOn(name)[0]) + " "
		}
		if got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

// Deciding about a network reads all its copies, so most changes of members must not lead to that.
func TestOverlayIsStaleOnlyForItsMachines(t *testing.T) {
	c := withShop("m1")
	for i, want := range [][]unit.Name{{shop}, nil} {
		u := shopMember(unit.Name(fmt.Sprintf("w@%d.service", i)), 0)
		c.SetUnit(u)
		c.Plan([]unit.Name{u.Name})
		if got := c.StaleOverlays(); !slices.Equal(got, want) {
			t.Fatalf("member %d: stale are %v, want %v", i, got, want)
		}
		c.Follow(shop, nil)
		if c.Put("m1", u.Name, Place{Since: 1}); c.StaleOverlays() != nil {
			t.Fatalf("member %d stays, and the network is stale", i)
		}
	}
}

func TestOverlayAdvice(t *testing.T) {
	c := withShop("m1", "m2")
	c.SetUnit(shopMember("a.service", 0))
	c.Plan([]unit.Name{"a.service"})
	c.Follow(shop, nil)
	drain := Scenario{Drain: []registry.MachineID{"m1"}}
	if o := c.Simulate(drain); len(o.Moves) != 1 || o.Moves[0].Unit != "a.service" || len(o.Pending) > 0 {
		t.Errorf("a drain: %+v, want only the member to move", o)
	}
	c.SetNetwork("shop.network", Network{Full: "it is full", MachineSubnets: map[registry.MachineID]bool{"m1": true}})
	if o := c.Simulate(drain); len(o.Moves) > 0 || len(o.Pending) != 1 || o.Pending[0].Unit != "a.service" {
		t.Errorf("a drain in a full network: %+v, want the member to stay", o)
	}
}
