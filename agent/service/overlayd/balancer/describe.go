package balancer

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
)

// description is all that the table depends on. The zero value is no table.
type description struct {
	bridges []bridge
	names   []name // those with ready instances
	running []netip.Addr
	alive   []netip.Prefix                     // the machine subnets of the machines that aren't lost
	leases  map[netip.Prefix]registry.Revision // the AliveSince of these machines
	ingress ingress
}

type name struct {
	service
	ready []netip.Addr
}

func byService(names []name) map[service][]netip.Addr {
	all := make(map[service][]netip.Addr, len(names))
	for _, n := range names {
		all[n.service] = n.ready
	}
	return all
}

type addresses map[netip.Addr]bool

func setOf(list []netip.Addr) addresses {
	all := make(addresses, len(list))
	for _, a := range list {
		all[a] = true
	}
	return all
}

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
	d := description{leases: map[netip.Prefix]registry.Revision{}}
	for _, s := range states {
		if !s.Own.MachineSubnet.Addr().Is4() {
			continue
		}
		d.bridges = append(d.bridges, bridge{s.Own.MachineSubnet, onlyIPv4(s.Blocks, netip.Prefix.Addr), onlyIPv4(s.Pools, netip.Prefix.Addr)})
		d.names = slices.Grow(d.names, len(s.Services))
		for _, n := range s.Services {
			if ready := onlyIPv4(n.Ready, itself); n.Address.Is4() && len(ready) > 0 {
				d.names = append(d.names, name{service{s.Own.MachineSubnet, n.Address}, ready})
			}
		}
		d.ingress.add(s)
		d.running = append(d.running, onlyIPv4(s.Running, itself)...)
		for _, p := range s.Peers {
			if !p.Lost || p.MachineSubnet == s.Own.MachineSubnet {
				d.alive = append(d.alive, p.MachineSubnet)
				d.leases[p.MachineSubnet] = p.AliveSince
			}
		}
	}
	return d
}

func onlyIPv4[T netip.Addr | netip.Prefix](all []T, address func(T) netip.Addr) []T {
	if other := func(v T) bool { return !address(v).Is4() }; slices.ContainsFunc(all, other) {
		return slices.DeleteFunc(slices.Clone(all), other)
	}
	return all
}

func itself(a netip.Addr) netip.Addr { return a }

func contains(all []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(all, func(p netip.Prefix) bool { return p.Contains(a) })
}

// change is the difference between two descriptions.
type change struct {
	bridges                 bool           // the rules of the base chains differ
	opened, closed          []netip.Prefix // machine subnets
	added, changed, removed []name
	started                 addresses
	sweep                   bool // tracked flows may lead to the wrong place now
}

func diff(old, next description) change {
	c := change{bridges: !slices.EqualFunc(old.bridges, next.bridges, bridge.equal)}
	c.opened, c.closed = subnetsOnlyIn(next, old), subnetsOnlyIn(old, next)
	oldNames, nextNames := trimEqual(old.names, next.names, func(a, b name) bool { return a.service == b.service && slices.Equal(a.ready, b.ready) })
	before, after := byService(oldNames), byService(nextNames)
	for _, n := range nextNames {
		if ready, ok := before[n.service]; !ok {
			c.added = append(c.added, n)
		} else if !slices.Equal(ready, n.ready) {
			c.changed = append(c.changed, n)
			c.sweep = c.sweep || len(setOf(ready).without(setOf(n.ready))) > 0
		}
	}
	for _, n := range oldNames {
		if after[n.service] == nil {
			c.removed, c.sweep = append(c.removed, n), true
		}
	}
	ran, runs := trimEqual(old.running, next.running, func(a, b netip.Addr) bool { return a == b })
	c.started = setOf(runs).without(setOf(ran))
	lived, lives := trimEqual(old.alive, next.alive, func(a, b netip.Prefix) bool { return a == b })
	c.sweep = c.sweep || c.bridges || len(setOf(ran).without(setOf(runs))) > 0 ||
		slices.ContainsFunc(lived, func(p netip.Prefix) bool { return !slices.Contains(lives, p) })
	c.sweep = c.sweep || !maps.Equal(old.leases, next.leases)
	return c
}

// trimEqual cuts off what two lists have in common at their start and end. Views are sorted, so
// after a small change little is left.
func trimEqual[T name | netip.Addr | netip.Prefix](a, b []T, equal func(T, T) bool) ([]T, []T) {
	for len(a) > 0 && len(b) > 0 && equal(a[0], b[0]) {
		a, b = a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && equal(a[len(a)-1], b[len(b)-1]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return a, b
}

func subnetsOnlyIn(d, other description) (only []netip.Prefix) {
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
