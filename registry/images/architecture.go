package images

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// Architecture returns the processors that most machines have; empty if none says.
func Architecture(view registry.View) (most string) {
	counts := map[string]int{}
	for architecture := range eachArchitecture(view) {
		counts[architecture]++
		if counts[architecture] > counts[most] {
			most = architecture
		}
	}
	return most
}

// Architectures returns the processors that machines have, in order.
func Architectures(view registry.View) []string {
	return slices.Compact(slices.Sorted(eachArchitecture(view)))
}

func eachArchitecture(view registry.View) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, rec := range registry.Under[registry.MachineID](view, registry.MachinesPrefix) {
			m, _ := registry.Decode[registry.Machine](rec) // one that can't be read has no facts
			if architecture := m.GetFacts()[registry.FactArch]; architecture != "" && !yield(architecture) {
				return
			}
		}
	}
}
