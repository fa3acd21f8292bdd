package volumestatus

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

func TestTheRightMemberIsBlamed(t *testing.T) {
	type report = registry.DatasetReplica
	well, broken := &report{InSync: []string{"m2"}}, &report{Broken: "bad disk", Problem: "bad disk"}
	for _, tt := range []struct {
		primary, standby *report
		unready          map[string]string
		want             string
	}{
		{well, &report{}, nil, ""},
		{well, &report{}, map[string]string{"m2": "is cordoned"}, "has a standby that is not ready: m2 is cordoned"},
		{well, &report{}, map[string]string{"m1": "is cordoned"}, "is on m1, which is cordoned"},
		{broken, &report{}, nil, "can't use the pool on m1: bad disk"},
		{&report{}, broken, map[string]string{"m2": "has a broken pool"}, "can't use the pool on m2: bad disk"},
		{&report{StandbyProblems: map[string]string{"m2": "port"}}, &report{Problem: "no socket"}, nil, "is not replicated to m2: no socket"},
	} {
		d := &registry.Dataset{Volumes: []string{"db"}, Copies: 2, Primary: "m1", Standbys: []string{"m2"}, Unready: tt.unready}
		records := d.Puts("db")
		for m, r := range map[registry.MachineID]*report{"m1": tt.primary, "m2": tt.standby} {
			records = append(records,
				registry.Op{Key: registry.MachineKey(m), Value: registry.Encode(&registry.Machine{Hostname: string(m)})},
				registry.Op{Key: registry.AliveKey(m), Value: registry.Encode(&registry.Alive{})},
				registry.Op{Key: registry.ReplicaReportsOf(m) + "db", Value: registry.Encode(r)})
		}
		p := snapshotOf(t, records...)
		var said []string
		for _, problem := range ReplicationOf(p).problemsOf(status.Datasets(p.View)["db"]) {
			said = append(said, problem.What)
		}
		if got := strings.Join(said, "\n"); got != tt.want {
			t.Errorf("got %q, want %q", got, tt.want)
		}
	}
}
