package engine

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// Units with long histories make large records, and etcd limits the bytes of a request.
func TestBatchesAreCutBySize(t *testing.T) {
	large := state.Change{Ops: []registry.Op{{Key: "units/u", Value: make([]byte, 20_000)}}}
	var got []int
	for _, batch := range batches(slices.Repeat([]state.Change{large}, 120), registry.OpsMin) {
		got = append(got, len(batch))
	}
	if want := []int{52, 52, 16}; !slices.Equal(got, want) {
		t.Errorf("batches of %v, want %v", got, want)
	}
}
