package controller

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestWatchRefusesRecordsThatItWouldMiss(t *testing.T) {
	for prefix, want := range map[string]bool{
		registry.UnitsPrefix:               true,
		registry.AssignmentsPrefix + "m1/": true,
		registry.ObservedPrefix:            true,
		registry.MachinesPrefix:            false,
	} {
		t.Run(prefix, func(t *testing.T) {
			defer func() {
				if refused := recover() != nil; refused != want {
					t.Errorf("refused is %t, want %t", refused, want)
				}
			}()
			new(Hooks).Watch(prefix, func(string, registry.Event) {})
		})
	}
}
