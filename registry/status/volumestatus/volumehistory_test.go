package volumestatus

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

func TestAdviceExportsAllKeptWritesBeforeItDeletesThem(t *testing.T) {
	p := snapshotOf(t, registry.Op{Key: registry.ReplicaReportsOf("m2") + "rows", Value: registry.Encode(&registry.DatasetReplica{Kept: []string{"kept/1"}})})
	found := ReplicationOf(p).historyProblems(status.Dataset{Name: "rows",
		Dataset: &registry.Dataset{Volumes: []string{"rows", "wal"}, Primary: "m1", Standbys: []string{"m2"}}})
	if len(found) != 1 {
		t.Fatalf("got %+v, want one problem", found)
	}
	before, _, _ := strings.Cut(found[0].Next, "--delete")
	for _, want := range []string{"export rows rows-kept", "export wal wal-kept"} {
		if !strings.Contains(before, want) {
			t.Errorf("the advice lacks %q: %s", want, found[0].Next)
		}
	}
}
