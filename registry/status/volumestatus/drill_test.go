package volumestatus

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

func TestADrillMissesNoBackup(t *testing.T) {
	dataset := newBackedUpSite().dataset
	dataset.LastBackups = nil
	for id, want := range map[string]int{"0123": 1, "drill-0123": 0} {
		p := snapshotOf(t, append(dataset.Puts("rows"),
			registry.Op{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{Id: id, Epoch: 1})})...)
		if got := BackupsOf(p).backupProblems(status.Datasets(p.View)["rows"]); len(got) != want {
			t.Errorf("cluster %s has the problems %v", id, got)
		}
	}
}
