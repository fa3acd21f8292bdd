package images

import "github.com/clusterd/clusterd/registry"

// Architecture returns the processors that most machines have; empty if none says.
func Architecture(view registry.View) (most string) {
	counts := map[string]int{}
	for _, rec := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
		m, _ := registry.Decode[registry.Machine](rec) // one that can't be read has no facts
		architecture := m.GetFacts()[registry.FactArch]
		if counts[architecture]++; architecture != "" && (most == "" || counts[architecture] > counts[most]) {
			most = architecture
		}
	}
	return most
}
