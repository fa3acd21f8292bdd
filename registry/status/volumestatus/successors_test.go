package volumestatus

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestNoSuccessorWhileASkippedBarrierIsPending(t *testing.T) {
	reportOf := func(string) *registry.DatasetReplica { return &registry.DatasetReplica{InSync: []string{"m2"}} }
	for passed, want := range map[uint64]int{4: 0, 5: 1} {
		d := &registry.Dataset{Primary: "m1", Standbys: []string{"m2"}, BarrierSkipped: 5, BarrierPassed: passed}
		if got := Successors(d, reportOf, nil); len(got) != want {
			t.Errorf("after barrier %d: got %v", passed, got)
		}
	}
}
