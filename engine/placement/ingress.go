package placement

import (
	"iter"
	"maps"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// RuleIngress keeps the ports of the ingress free on its machines.
const RuleIngress = "ingress"

// ingressPort returns the first port of the ingress that is among some; false: there is none.
func ingressPort(proxy registry.IngressPorts, ports []unit.Port) (unit.Port, bool) {
	for _, number := range proxy.Numbers() {
		reserved := unit.Port{Protocol: "tcp", Number: number, Last: number}
		for _, p := range ports {
			if p.Clashes(reserved) {
				return reserved, true
			}
		}
	}
	return unit.Port{}, false
}

func reservation(p unit.Port) string {
	return "reserves port " + p.String() + " for the ingress; use Route= or another port, or leave the machine out with clusterctl ingress enable --machines"
}

// sparesIngress says that u takes no port of m's proxy. A unit that is there stays until it changes.
func (c *Cluster) sparesIngress(k *checks, u *member, m *machine) bool {
	if !m.Ingress {
		return true
	}
	p, needs := ingressPort(m.ProxyPorts, u.class.ports)
	return !needs || u.keepsPortsOn(m) || k.add(RuleIngress, reservation(p))
}

// yieldsToIngress is sparesIngress for a machine that u is on, or runs on without an assignment.
func (c *Cluster) yieldsToIngress(k *checks, u *member, m *machine) bool {
	return !u.changed || c.sparesIngress(k, u, m)
}

func (u *member) keepsPortsOn(m *machine) bool {
	s := u.on(m)
	return s != nil && !s.leaving && !u.changed
}

// ingressPorts names the machines that reserve one of the unit's ports.
func (r *refusals) ingressPorts() {
	p, needs := ingressPort(r.c.proxyPorts, r.u.class.ports)
	if !needs {
		return
	}
	on := r.c.ingress.clone()
	for s := range r.u.spots() {
		if r.u.keepsPortsOn(s.m) {
			on.remove(s.m.slot)
		}
	}
	r.add(RuleIngress, reservation(p), &on)
}

// AllOverlays yields the units of the overlay networks, in no order.
func (c *Cluster) AllOverlays() iter.Seq[unit.Name] { return maps.Keys(c.overlays) }

// HasMembers says whether a member of the overlay network with this unit is placed anywhere.
func (c *Cluster) HasMembers(network unit.Name) bool {
	c.settle()
	return c.IsOverlay(network) && c.overlays[network].members.n > 0
}

// HasMember says whether a member of the overlay network with this unit is placed on a machine.
func (c *Cluster) HasMember(network unit.Name, id registry.MachineID) bool {
	c.settle()
	m := c.machines[id]
	return m != nil && c.IsOverlay(network) && c.overlays[network].members.has(m.slot)
}
