package names

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
)

// routedFiles are the present file of a unit that may have routes, and the one before it during a rollout.
type routedFiles [2]unit.Hash

// noteRoutes is given a unit's changed record, which is nil if it is gone.
func (d *Directory) noteRoutes(name unit.Name, u *registry.Unit, view registry.View) {
	files := routedFiles{unit.Hash(u.GetFile())}
	if u != nil && registry.UnderWay(u) {
		files[1] = unit.Hash(u.GetRollout().GetBefore().GetFile())
	}
	mayRoute := func(file unit.Hash) bool { return file != "" && bytes.Contains(view.File(file), []byte("Route")) }
	if name.IsTemplate() || !slices.ContainsFunc(files[:], mayRoute) {
		files = routedFiles{}
	}
	if files == d.routed[name] {
		return
	}
	if d.routed[name] = files; files[0] == "" {
		delete(d.routed, name)
	}
	d.touch(inside.HostsName)
	d.touch(inside.MachinesName)
}

// floatingForSSH returns the floating addresses while a route has port 22. At a machine's own address,
// a container that calls a site's name there would reach that machine's sshd.
func (d *Directory) floatingForSSH(p *status.Snapshot, settings *registry.Ingress) (addresses []string) {
	const sshPort = 22
	if len(settings.Addresses) == 0 {
		return nil
	}
	isRouted := false
	for name, files := range d.routed {
		isRouted = isRouted || slices.Contains(p.UnitRecords.RoutingIn(name, string(files[0])).TCPPorts(), sshPort)
	}
	for _, text := range settings.Addresses {
		if address, _, _ := strings.Cut(text, "/"); isRouted {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// findIngress answers the two names of package inside; nil for other names, or without an ingress.
func (d *Directory) findIngress(n *followedName, p *status.Snapshot) *api.IngressNames {
	if n.name != inside.HostsName && n.name != inside.MachinesName {
		return nil
	}
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	if settings == nil {
		return nil
	}
	if n.name == inside.MachinesName {
		machines := ingressstatus.Machines(p)
		clear(d.ingressStates)
		for _, m := range machines {
			d.ingressStates[m] = p.Machine(m).State
		}
		if floating := d.floatingForSSH(p, settings); floating != nil {
			return &api.IngressNames{Addresses: floating}
		}
		return &api.IngressNames{Addresses: netstatus.InstancesOf(p).FittestAddresses(machines)}
	}
	hosts := map[string]bool{}
	for name, files := range d.routed {
		for _, file := range files {
			for _, r := range p.UnitRecords.RoutingIn(name, string(file)).Routes {
				hosts[inside.Digest(r.Host)] = true
			}
		}
	}
	return &api.IngressNames{Hosts: slices.Sorted(maps.Keys(hosts)), Inside: settings.GetResolveInside()}
}

// ingressChanged notes that the ingress has other settings, or none.
func (d *Directory) ingressChanged() {
	clear(d.ingressStates)
	d.touch(inside.HostsName)
	d.touch(inside.MachinesName)
}

// checkIngressMachines is checkMachines for the ingress.
func (d *Directory) checkIngressMachines(p *status.Snapshot) {
	for m, state := range d.ingressStates {
		if p.Machine(m).State != state {
			d.touch(inside.MachinesName)
			return
		}
	}
}
