package registry

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// Matches says whether the settings select a machine; nil selects none. A worker must be named: an ingress
// machine gets the keys of all sites, and a machine chooses its own metadata.
func (i *Ingress) Matches(id MachineID, worker bool, metadata map[string]string) bool {
	mustBeNamed := worker || len(i.GetMachineIds()) > 0
	if i == nil || mustBeNamed && !slices.Contains(i.MachineIds, string(id)) {
		return false
	}
	if i.Metadata == "" {
		return true
	}
	required, err := unit.ParseRequirements(i.Metadata)
	return err == nil && !slices.ContainsFunc(required, func(r unit.Requirement) bool { return !r.Matches(metadata) })
}

// Selects is [Ingress.Matches] for a machine's record, which may be missing. metadata includes what
// operators have set.
func (i *Ingress) Selects(id MachineID, m *Machine, metadata map[string]string) bool {
	return m != nil && i.Matches(id, m.IsWorker(), metadata)
}

// IngressPorts are the ports for HTTP and HTTPS of a proxy that listens on 127.0.0.1, behind another web
// server. Zero: it has ports 80 and 443 of all addresses. Visitors call 80 and 443 in both cases.
type IngressPorts [2]uint16

// IsLocal reports whether the proxy stands behind another web server.
func (p IngressPorts) IsLocal() bool { return p != IngressPorts{} }

// Numbers returns the ports that the proxy has.
func (p IngressPorts) Numbers() [2]uint16 {
	if p.IsLocal() {
		return p
	}
	return [2]uint16{80, 443}
}

// Ports returns where the proxies listen.
func (i *Ingress) Ports() IngressPorts {
	if ports := i.GetLocalPorts(); len(ports) == 2 {
		return IngressPorts{uint16(ports[0]), uint16(ports[1])}
	}
	return IngressPorts{}
}

// IsDNSSecret reports whether a secret has the credentials of the ingress's DNS provider. With them, one
// could get certificates for all its domains, so no unit and no set may have that secret.
func IsDNSSecret(view View, name string) bool {
	return name != "" && Lookup[Ingress](view, IngressKey).GetDnsSecret() == name
}

// KeptAccessRulesKey is the key of the [KeptAccessRules].
const KeptAccessRulesKey = "cluster/kept-guards"

// IngressChangeKey is the key of the [IngressChange].
const IngressChangeKey = "cluster/last-ingress-change"

// SealName is the name under which the change's settings are sealed. It ties them to their cluster and epoch.
func (c *IngressChange) SealName(cluster string) string {
	return fmt.Sprintf("%s/%s/%d", IngressChangeKey, cluster, c.Epoch)
}

// After reports whether c is a later change than other. nil is the earliest.
func (c *IngressChange) After(other *IngressChange) bool {
	if c.GetEpoch() != other.GetEpoch() {
		return c.GetEpoch() > other.GetEpoch()
	}
	return c.GetRevision() > other.GetRevision()
}
