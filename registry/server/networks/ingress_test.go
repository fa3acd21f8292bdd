package networks

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

func TestViewsFollowTheIngress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		backend := func(m member, network string, port uint32, edit func(*registry.Observed)) registry.Op {
			return m.reported(func(o *registry.Observed) { o.Backend = &registry.Backend{Port: port, Network: network}; edit(o) })
		}
		assigned := func(m registry.MachineID, guest bool) registry.Op {
			return put(registry.AssignmentKey(m, shop.Service()), &registry.Assignment{Target: registry.Target_LAUNCHED, ForIngress: guest})
		}
		proxy := func(m registry.MachineID) registry.Op {
			return put(registry.MachineKey(m), &registry.Machine{Hostname: string(m), Address: "192.0.2.1"})
		}
		c.write(proxy("a"), proxy("c"), proxy("d"), put(registry.AliveKey("d"), &registry.Alive{}), assigned("a", false), backend(webA, string(shop), 8080, unhealthy))
		f := c.join("a", shop)
		var last overlay.View
		for _, step := range []struct {
			name string
			op   registry.Op
			want string // the ingress machines, the guests and the routed ports
		}{
			{"without the ingress", assigned("b", false), "[] [] []"},
			{"enabled", put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"a", "c", "d"}}), "[a c] [c] [10.48.1.2:8080]"},
			{"a member is placed on the guest", assigned("c", false), "[a c] [] [10.48.1.2:8080]"},
			{"it leaves", assigned("c", true), "[a c] [c] [10.48.1.2:8080]"},
			{"a port of the machine", backend(webB, "", 80, unhealthy), "[a c] [c] [10.48.1.2:8080]"},
			{"no port", backend(webB, string(shop), 1<<16+22, unhealthy), "[a c] [c] [10.48.1.2:8080]"},
			{"another machine's address", backend(webB, string(shop), 22, func(o *registry.Observed) { o.Addresses[string(shop)] = webA.address }), "[a c] [c] [10.48.1.2:8080]"},
			{"a stopping instance", backend(webB, string(shop), 80, func(o *registry.Observed) { o.Active = "deactivating" }), "[a c] [c] [10.48.1.2:8080 10.48.2.2:80]"},
			{"several ports", backend(webB, string(shop), 80, func(o *registry.Observed) { o.Backend.Ports = map[uint32]uint32{80: 80, 81: 81, 22: 1<<16 + 22} }),
				"[a c] [c] [10.48.1.2:8080 10.48.2.2:80 10.48.2.2:81]"},
			{"a stopped one", backend(webB, string(shop), 80, func(o *registry.Observed) { o.Active = "inactive" }), "[a c] [c] [10.48.1.2:8080]"},
			{"another selection", put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"a", "d"}}), "[a] [c] [10.48.1.2:8080]"},
		} {
			c.write(step.op)
			for _, last = range c.received(f) {
			}
			var ingress, guests []registry.MachineID
			for _, p := range last.Peers {
				if p.Ingress {
					ingress = append(ingress, p.Machine)
				}
				if p.Guest {
					guests = append(guests, p.Machine)
				}
			}
			if got := fmt.Sprint(ingress, guests, last.Routed); got != step.want {
				t.Fatalf("%s: got %s, want %s", step.name, got, step.want)
			}
		}
		c.write(put(registry.TunnelKey("d"), &registry.Tunnel{Networks: []*registry.HeldNetwork{{Name: string(shop), Refusal: "it has a route"}}}))
		c.received(f)
		want := []string{"the proxy on d can't reach its members: it refuses the network: it has a route"}
		if got := c.describe(c.see(c.view), shop, nil).Notes; !slices.Equal(got, want) {
			t.Errorf("the list says %q, want %q", got, want)
		}
	})
}

func TestEachMachineGetsOnlyItsOwnProof(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := shopCluster(t)
		c.SubnetKey = overlay.SubnetKey("key")
		for _, m := range []registry.MachineID{"a", "b"} {
			v := c.received(c.join(m, shop))[0]
			for _, peer := range v.Peers {
				held := &registry.HeldNetwork{Name: string(shop), MachineSubnet: peer.MachineSubnet.String(), Proof: v.Proof}
				if proves := c.SubnetKey.Proves(peer.Machine, held); proves != (peer.Machine == m) {
					t.Errorf("the view of %s proves the slice of %s: %v", m, peer.Machine, proves)
				}
			}
		}
	})
}
