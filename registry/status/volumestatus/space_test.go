package volumestatus

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

func TestSpaceProblems(t *testing.T) {
	type report = registry.DatasetReplica
	for _, tt := range []struct {
		name   string
		limit  int64
		report *report
		want   string
	}{
		{"below the limit", 1 << 30, &report{}, ""},
		{"the writer is named, and not its volume's file", 1 << 30, &report{AtLimit: true}, "1.0 GiB, beyond which the writes of db.service fail"},
		{"the key was just taken out", 0, &report{AtLimit: true}, ""},
		{"quotas fail", 1 << 30, &report{LimitProblem: "it has simple quotas"}, "it has simple quotas"},
		{"data is left out", 0, &report{LeftOut: []string{"a", "b"}}, "lack: a; b"},
		{"a lost machine's pressure is out of date", 0, &report{Pressure: "it took much"}, ""},
	} {
		p := snapshotOf(t,
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{})},
			registry.Op{Key: registry.ReplicaReportsOf("m1") + "db", Value: registry.Encode(tt.report)})
		got := ""
		for _, problem := range ReplicationOf(p).spaceProblems(status.Dataset{Name: "db", Dataset: &registry.Dataset{
			Volumes: []string{"db"}, Primary: "m1", DataMaxBytes: tt.limit, Units: []string{"db-volume.service"},
			Users: []string{"db-volume.service", "db.service"},
		}}) {
			got += problem.What
		}
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
