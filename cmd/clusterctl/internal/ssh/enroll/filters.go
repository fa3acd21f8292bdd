package enroll

import (
	"slices"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// warnOfFilters names the firewalls that the plan leaves alone: it can't know where their rules are saved.
func (p *Plan) warnOfFilters(m *Machine) {
	ports := firewall.Cluster().Ports
	if !m.hasOtherWebServer() {
		ports = slices.Concat(ports, firewall.Ingress().Ports)
	}
	for _, f := range m.filters {
		p.warn(m, "its rules in %s drop calls by default, and are not changed; to open the ports there: %s",
			f.Program, firewall.Filters{f}.OpenPorts(ports))
	}
}
