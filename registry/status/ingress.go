package status

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// ControlHasIngress returns an error if a control machine is too old for the ingress, floating
// addresses and UpdateOrder=.
func (p *Snapshot) ControlHasIngress() error {
	const lacks = "has an older clusterd, which doesn't have the ingress and floating addresses"
	if leader := registry.Lookup[registry.Leader](p.View, registry.LeaderKey); leader != nil && !leader.Ingress {
		return api.OlderClusterd.Errorf("the leading control machine %s; upgrade the control machines", lacks)
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if r := p.Machine(m).Record; r.GetGate() != "" && !r.HasIngress() {
			return api.OlderClusterd.Errorf("the control machine %s %s; upgrade it, or remove it if it is permanently gone", p.Called(m), lacks)
		}
	}
	return nil
}
