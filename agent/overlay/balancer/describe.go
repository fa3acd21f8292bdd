package balancer

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/overlay"
)

// description is all that the table depends on. The zero value is no table.
type description struct {
	bridges  []bridge
	services map[service][]netip.Addr // the ready instances of each name that has some
	running  addresses
	alive    []netip.Prefix // the slices of the machines that aren't lost
}

type addresses map[netip.Addr]bool

// bridge is this machine's part of a network.
type bridge struct {
	slice         netip.Prefix
	blocks, pools []netip.Prefix
}

func (b bridge) equal(other bridge) bool {
	return b.slice == other.slice && slices.Equal(b.blocks, other.blocks) && slices.Equal(b.pools, other.pools)
}

// service is a service address, for the callers in a slice.
type service struct {
	slice   netip.Prefix
	address netip.Addr
}

func linkOf(slice netip.Prefix) string {
	base := network.Address(binary.BigEndian.Uint32(slice.Addr().AsSlice()))
	return network.OverlayLink(network.Prefix{Base: base, Bits: slice.Bits()})
}

// describe leaves out whatever isn't IPv4: one such entry would fail the transaction of all networks.
func describe(states []overlay.State) description {
	names, instances := 0, 0
	for _, s := range states {
		names, instances = names+len(s.Services), instances+len(s.Running)
	}
	d := description{services: make(map[service][]netip.Addr, names), running: make(addresses, instances)}
	for _, s := range states {
		if !s.Own.Slice.Addr().Is4() {
			continue
		}
		d.bridges = append(d.bridges, bridge{s.Own.Slice, onlyIPv4(s.Blocks, netip.Prefix.Addr), onlyIPv4(s.Pools, netip.Prefix.Addr)})
		for _, name := range s.Services {
			if ready := onlyIPv4(name.Ready, netip.Addr.Unmap); name.Address.Is4() && len(ready) > 0 {
				d.services[service{s.Own.Slice, name.Address}] = ready
			}
		}
		for _, a := range s.Running {
			if a.Is4() {
				d.running[a] = true
			}
		}
		for _, p := range s.Peers {
			if !p.Lost || p.Slice == s.Own.Slice {
				d.alive = append(d.alive, p.Slice)
			}
		}
	}
	return d
}

func onlyIPv4[T netip.Addr | netip.Prefix](all []T, address func(T) netip.Addr) []T {
	return slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !address(v).Is4() })
}

func contains(all []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Contains(a) })
}

// change is the difference between two descriptions.
type change struct {
	bridges                 bool           // the rules of the base chains differ
	opened, closed          []netip.Prefix // slices
	added, changed, removed []service
	sweep                   bool // tracked flows may lead to the wrong place now
}

func diff(old, next description) change {
	c := change{bridges: !slices.EqualFunc(old.bridges, next.bridges, bridge.equal)}
	c.opened, c.closed = slicesOnlyIn(next, old), slicesOnlyIn(old, next)
	c.sweep = c.bridges || slices.ContainsFunc(old.alive, func(p netip.Prefix) bool { return !slices.Contains(next.alive, p) })
	for s, ready := range next.services {
		if before, ok := old.services[s]; !ok {
			c.added = append(c.added, s)
		} else if !slices.Equal(before, ready) {
			c.changed = append(c.changed, s)
			c.sweep = c.sweep || slices.ContainsFunc(before, func(a netip.Addr) bool { return !slices.Contains(ready, a) })
		}
	}
	for s := range old.services {
		if next.services[s] == nil {
			c.removed, c.sweep = append(c.removed, s), true
		}
	}
	for _, list := range [][]service{c.added, c.changed, c.removed} {
		slices.SortFunc(list, func(a, b service) int { return a.address.Compare(b.address) })
	}
	c.sweep = c.sweep || len(old.running.without(next.running)) > 0
	return c
}

func slicesOnlyIn(d, other description) (only []netip.Prefix) {
	for _, b := range d.bridges {
		if !slices.ContainsFunc(other.bridges, func(o bridge) bool { return o.slice == b.slice }) {
			only = append(only, b.slice)
		}
	}
	return only
}

func (all addresses) without(others addresses) addresses {
	rest := addresses{}
	for a := range all {
		if !others[a] {
			rest[a] = true
		}
	}
	return rest
}

func (all addresses) sorted() []netip.Addr {
	return slices.SortedFunc(maps.Keys(all), netip.Addr.Compare)
}
