package routes

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
)

// encryptionWarnings names the machines between which requests travel unencrypted.
func (x *index) encryptionWarnings(p *status.Snapshot) (warnings []string) {
	hosts := map[registry.MachineID]bool{} // of units outside of overlay networks; true: all are relayed
	for _, u := range x.units {
		for c, b := range u.copies {
			if relayed, known := hosts[c.Machine]; b.OnMachine {
				hosts[c.Machine] = b.Relayed && (relayed || !known)
			}
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	failed := map[string]bool{}
	blocked := map[string]bool{}
	proxies := slices.DeleteFunc(slices.Clone(p.IngressMachines()), p.IsLost)
	for _, proxy := range proxies {
		for _, m := range ingress.UnencryptedBy(p.Machine(proxy).Record) {
			if hosts[m] {
				blocked[p.Called(m)] = true
			}
		}
	}
	for m, relayed := range hosts {
		if !relayed && slices.ContainsFunc(proxies, func(proxy registry.MachineID) bool { return proxy != m }) {
			failed[p.Called(m)] = true
		}
	}
	add := func(machines map[string]bool, before, after string) {
		if len(machines) > 0 {
			warnings = append(warnings, before+phrase.SomeOf(slices.Sorted(maps.Keys(machines)))+after)
		}
	}
	add(failed, "requests to ", " are unencrypted: clusterd-backends.socket did not start; see journalctl -u clusterd there")
	add(blocked, "requests to ", " are unencrypted: port 7428/tcp is closed; open it: clusterctl doctor has the command")
	return warnings
}
