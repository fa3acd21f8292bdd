package status

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestSpaceProblems(t *testing.T) {
	type report = registry.DatasetCopy
	for _, tt := range []struct {
		name   string
		limit  int64
		fact   string
		report *report
		want   string
	}{
		{"below the limit", 1 << 30, "yes", &report{}, ""},
		{"the writer is named, and not its volume's file", 1 << 30, "yes", &report{AtLimit: true}, "1.0 GiB, beyond which the writes of db.service fail"},
		{"the key was just taken out", 0, "yes", &report{AtLimit: true}, ""},
		{"quotas fail", 1 << 30, "yes", &report{LimitProblem: "it has simple quotas"}, "it has simple quotas"},
		{"an older holder", 1 << 30, "", &report{}, "doesn't know DataMax="},
		{"an older holder without a limit", 0, "", &report{}, ""},
		{"data is left out", 0, "yes", &report{LeftOut: []string{"a", "b"}}, "lack: a; b"},
		{"a lost machine's pressure is out of date", 0, "yes", &report{Pressure: "it took much"}, ""},
	} {
		p := snapshotOf(t,
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{Facts: map[string]string{registry.FactLimits: tt.fact}})},
			registry.Op{Key: registry.CopyReportsOf("m1") + "db", Value: registry.Encode(tt.report)})
		got := ""
		for _, problem := range p.spaceProblems(Dataset{Name: "db", Dataset: &registry.Dataset{
			Volumes: []string{"db"}, Holder: "m1", DataMaxBytes: tt.limit, Units: []string{"db-volume.service"}, Users: []string{"db-volume.service", "db.service"},
		}}) {
			got += problem.What
		}
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
