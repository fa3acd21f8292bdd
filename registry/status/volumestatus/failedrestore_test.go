package volumestatus

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestFailedRestoreIsAProblem(t *testing.T) {
	const canceled = "it was canceled by ann"
	ended := func(volume, failure string, ago time.Duration) registry.Op {
		at := time.Now().Add(-ago).UnixMilli()
		o := &registry.Operation{Id: "op-" + ago.String(), Kind: registry.OperationKind_OPERATION_RESTORE_BACKUP, Phase: registry.OperationPhase_OPERATION_ENDED,
			Replace: true, Failure: failure, BegunUnixMs: at, EndedUnixMs: at, Parts: []*registry.OperationPart{{Volumes: []string{volume}}}}
		if failure == canceled {
			o.Cancellation = failure
		}
		return registry.Op{Key: registry.OperationKey(o.Id), Value: registry.Encode(o)}
	}
	failed := ended("rows", "damaged", time.Hour)
	withUser, _ := registry.Decode[registry.Operation](registry.Record{Value: failed.Value})
	withUser.Users = []string{"db.service"}
	used := registry.Op{Key: failed.Key, Value: registry.Encode(withUser)}
	user := registry.Op{Key: registry.UnitKey("db.service"), Value: registry.Encode(&registry.Unit{})}
	for _, row := range []struct {
		name string
		ops  []registry.Op
		want int
	}{
		{"it failed", []registry.Op{failed}, 1},
		{"its unit exists", []registry.Op{used, user}, 1},
		{"its unit was destroyed", []registry.Op{used}, 0},
		{"twice", []registry.Op{failed, ended("rows", "damaged", 0)}, 1},
		{"another volume was restored", []registry.Op{failed, ended("wal", "", 0)}, 1},
		{"the next attempt succeeded", []registry.Op{failed, ended("rows", "", 0)}, 0},
		{"it was canceled", []registry.Op{ended("rows", canceled, 0)}, 0},
		{"long ago", []registry.Op{ended("rows", "damaged", 2*failedRestoreFor)}, 0},
	} {
		got := operationProblems(snapshotOf(t, row.ops...))
		if len(got) != row.want || len(got) > 0 && !strings.HasSuffix(got[0].What, "UTC: damaged") {
			t.Errorf("%s: got %+v", row.name, got)
		}
	}
}
