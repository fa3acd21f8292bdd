package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestADiscardCountsOnceAndNotAfterARestore(t *testing.T) {
	for epoch, accepted := range map[uint64]int{0: 0, 1: 1} {
		w := newGroupWorld(t, groupDB)
		w.put(registry.DiscardedPrefix+"base", &registry.Discarded{Epoch: epoch})
		w.becomes("[base] on m1")
		got, left := w.datasets()["base"].Accepted, w.records(registry.Prefix(registry.DiscardedPrefix))
		if len(got) != accepted || len(left) != 0 {
			t.Errorf("epoch %d: %v is accepted, and %d records are left", epoch, got, len(left))
		}
	}
}
