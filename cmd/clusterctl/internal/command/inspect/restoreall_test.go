package inspect

import (
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

func TestRestoreOfAllSparesIntactData(t *testing.T) {
	for second, want := range map[string]bool{"clusterctl restore wiki": true, "clusterctl restore --set shop": false, "clusterctl volume backup pages": false} {
		data := api.DataProblems{
			Copies: []api.CopyProblem{
				{Volume: "rows, wal", Next: "clusterctl restore --set shop", Restores: true},
				{Volume: "pages", Next: second, Restores: second != "clusterctl volume backup pages"},
			},
			Backups: []api.BackupStatus{{Volume: "rows"}, {Volume: "wal"}, {Volume: "pages"}},
		}
		if needsRestoreOfAll(data) != want {
			t.Errorf("with %q: want %t", second, want)
		}
		data.Backups = append(data.Backups, api.BackupStatus{Volume: "intact"})
		if needsRestoreOfAll(data) {
			t.Errorf("with %q, it is offered beside an intact volume", second)
		}
	}
}
