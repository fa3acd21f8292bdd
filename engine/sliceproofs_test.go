package engine

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
)

const subnetKey = "of the control machines"

func (w *world) needProofs(x *index) {
	x.SubnetKey = overlay.SubnetKey(subnetKey)
	w.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 2, SubnetProofs: true})
}

// copied returns the registry as the API sees it.
func (w *world) copied() registry.View {
	mirror := registry.NewCache(w.store, []registry.Range{registry.Everything()}, w.log)
	var running sync.WaitGroup
	w.t.Cleanup(running.Wait)
	running.Go(func() { _ = mirror.Run(w.t.Context()) })
	must(w.t, mirror.Fresh(w.t.Context()))
	return mirror.View()
}

func TestSliceThatTheBackupLacksNeedsAProof(t *testing.T) {
	const slice = "10.48.3.0/24"
	key := overlay.SubnetKey(subnetKey)
	for name, tt := range map[string]struct{ proof, want string }{
		"its own":           {key.Proof("shop.network", "m2", slice), "[m1 m2] [web]"},
		"none":              {"", "[m1] [web]"},
		"another machine's": {key.Proof("shop.network", "m1", slice), "[m1] [web]"},
		"another network's": {key.Proof("blog.network", "m2", slice), "[m1] [web]"},
		"another slice's":   {key.Proof("shop.network", "m2", "10.48.5.0/24"), "[m1] [web]"},
		"another cluster's": {overlay.SubnetKey("other").Proof("shop.network", "m2", slice), "[m1] [web]"},
	} {
		for _, delay := range []time.Duration{0, time.Minute} {
			t.Run(name+" after "+delay.String(), func(t *testing.T) {
				w, m1, m2 := backUp(t)
				w.needProofs(w.x)
				w.holds("m1", 2, m1) // the backup has its slice
				w.say("returns m1 boot1")
				w.settle()
				w.now = w.now.Add(delay)
				w.settle()
				m2.Proof = tt.proof
				w.holds("m2", 2, m2)
				w.say("returns m2 boot1")
				s := w.expect("all have reported", tt.want)
				_, believed := s.MachineSubnets["m2"]
				if !believed && (len(s.Blocks) > 1 || s.Addresses["web"].String() == m2.Addresses["web"]) {
					t.Errorf("m2 has changed the network: %v, %v", s.Blocks, s.Addresses)
				}
				problems := netstatus.NetworksOf(status.New(w.copied(), nil, status.Health{}, w.now)).Problems()
				if named := len(problems) == 1 && strings.Contains(problems[0].Text, "m2 reports a subnet that it was not given"); named == believed {
					t.Errorf("the problems are %v", problems)
				}
				w.say("assigned m2 shop-network.service loaded")
				if s := w.expect("it is assigned a member", "[m1 m2] [web]"); s.MachineSubnets["m2"].String() != slice {
					t.Errorf("it has to renumber its members to %s", s.MachineSubnets["m2"])
				}
			})
		}
	}
}

func TestNetworkThatTheBackupLacksNeedsProofs(t *testing.T) {
	w := newAddressWorld(t, "machine m1\nmachine m2")
	w.needProofs(w.x)
	w.holds("m1", 2, &registry.HeldNetwork{Name: "shop.network", Blocks: []string{"10.48.0.0/21"},
		MachineSubnet: "10.48.3.0/24"})
	w.holds("m2", 2, &registry.HeldNetwork{Name: "shop.network", Blocks: []string{"10.48.0.0/21"},
		MachineSubnet: "10.48.3.0/24",
		Proof:         w.x.SubnetKey.Proof("shop.network", "m2", "10.48.3.0/24")})
	w.expect("both name one slice", "[m2] []")
	w.network("shop.network")
	w.expect("the network is adopted", "[m2] []")
}

func TestReportedMemberGivesNoNetwork(t *testing.T) {
	for name, tt := range map[string]struct{ m2, want string }{
		"it runs where the backup has the network": {"observed m2 db.service active unclaimed\n", "m2/db | m2/shop-network"},
		"it has left the network since the backup": {"", "m1/db | m1/shop-network"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "machine m1\nmachine m2 dead\n"+shopNetwork+"unit db.service launched"+inShop)
			w.put(registry.NetworkKey("shop.network"), &registry.Network{Epoch: 1, Blocks: []string{"10.48.0.0/21"}, PieceBits: 24, Pools: []string{"10.48.0.0/24"}})
			w.put(registry.SubnetKey("shop.network", "m2"), &registry.MachineSubnet{Prefix: "10.48.2.0/24"})
			x := w.index(nil)
			w.needProofs(x)
			w.decideAt(x, 0, "observed m1 db.service active unclaimed")
			if got := w.places(); !strings.HasPrefix(got, "m2 is silent") {
				t.Fatalf("before m2 has reported: %s", got)
			}
			w.put(registry.TunnelKey("m2"), &registry.Tunnel{Epoch: 2, Networks: []*registry.HeldNetwork{{Name: "shop.network", Blocks: []string{"10.48.0.0/21"}, MachineSubnet: "10.48.2.0/24"}}})
			w.decideAt(x, time.Second, tt.m2+"returns m2 boot1")
			w.decideAt(x, time.Second, "")
			if got := w.places(); got != tt.want {
				t.Errorf("got %s, want %s", got, tt.want)
			}
		})
	}
}
