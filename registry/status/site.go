package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/ingress/inside"
)

// Site returns what the access to units depends on in this cluster. It reads the machines once.
func (p *Snapshot) Site() exposure.Site {
	if known := p.site.Load(); known != nil {
		return *known
	}
	site := exposure.Site{Machines: inside.MachineAddresses(p.View), Naming: inside.NamingOf(p.View)}
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		switch p.Machine(id).Record.GetFirewall() {
		case registry.Firewall_FIREWALL_DENIES:
			site.Firewalled = append(site.Firewalled, p.Called(id))
		case registry.Firewall_FIREWALL_UNSPECIFIED:
			site.Unexamined = true
		}
	}
	p.site.Store(&site)
	return site
}
