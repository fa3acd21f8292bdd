package status

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
)

// gapsOf returns the ways in which a machine that is in reach falls short of the cluster's rules.
func (p *Snapshot) gapsOf(id registry.MachineID, m *registry.Machine) (all []api.ProtectionGap) {
	if floor := version.MinVersion(p.View); m.GetSoftware() != "" && version.IsOutdated(m, floor) {
		cause := fmt.Sprintf("is below the cluster's minimum version, %v", floor)
		if floor < version.Previous {
			cause = fmt.Sprintf("can't run beside %v", version.Current)
		}
		all = append(all, api.ProtectionGap{
			Kind: "floor",
			What: fmt.Sprintf("gets no new units, and can't be a control machine: its clusterd %v %s",
				version.OfMachine(m), cause),
			Fix: upgradeAdvice(p.Called(id), version.OfMachine(m)),
		})
	}
	if patterns := m.GetFacts()[registry.FactKeptRules]; patterns != "" {
		all = append(all, api.ProtectionGap{
			Kind: "restore",
			What: "keeps rules for signatures that the cluster has lost in a restore: " + patterns,
			Fix:  "set the rules for all these patterns again; any change of a rule replaces the machine's",
		})
	}
	return all
}

func upgradeAdvice(machine string, has version.Number) string {
	if has < version.Previous {
		return fmt.Sprintf("on %s: systemctl stop clusterd, install %v, and reboot", machine, version.Current)
	}
	return "clusterctl machine upgrade " + machine
}
