package registry

import (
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

// KeptGuardsKey is the key of the [KeptGuards].
const KeptGuardsKey = "cluster/kept-guards"

// IngressChangeKey is the key of the [IngressChange].
const IngressChangeKey = "cluster/last-ingress-change"

// After reports whether c is a later change than other. nil is the earliest.
func (c *IngressChange) After(other *IngressChange) bool {
	if c.GetEpoch() != other.GetEpoch() {
		return c.GetEpoch() > other.GetEpoch()
	}
	return c.GetRevision() > other.GetRevision()
}
