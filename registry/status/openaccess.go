package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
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

// openAccess returns what is known to be open in a unit that runs a text from before it was closed by default.
func (p *Snapshot) openAccess(u *registry.Unit, access exposure.Access) []api.OpenAccess {
	isPlaced := u.GetTarget() == registry.Target_LAUNCHED || u.GetTarget() == registry.Target_LOADED
	if !isPlaced || !access.MayBeOpen() || registry.IsClosed(u, u.File) {
		return nil
	}
	site := p.Site()
	site.Unexamined = false
	return access.Open(site)
}
