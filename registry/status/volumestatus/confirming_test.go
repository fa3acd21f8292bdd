package volumestatus

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

func TestAdviceForUnconfirmedCopiesFitsTheCause(t *testing.T) {
	type dataset = registry.Dataset
	alone := func(d *dataset) { d.Standbys, d.Waits = nil, "it has 1 of 2 copies" }
	electing := func(d *dataset) {
		d.Phase, d.Waits = registry.DatasetPhase_DATASET_ELECTING, "it is behind; promote it"
	}
	for _, tt := range []struct {
		name, living, full string
		change             func(*dataset)
		want, never        string
	}{
		{"a spare machine", "m1 m3", "", nil, "bring m2 back, or make m3 fit", "minutes"},
		{"another standby is left", "m1 m3 m4", "", func(d *dataset) {
			d.Copies = 3
			d.Standbys = []string{"m2", "m3"}
			d.Confirming.Standbys = []string{"m3"}
		}, "bring m2 back, or wait: after 5 minutes", "add a machine"},
		{"no spare machine", "m1", "", nil, "bring m2 back, or add a machine", "minutes"},
		{"a full standby", "m1 m2", "m2", nil, "free some space in the pool on m2", "bring"},
		{"a full holder", "m1 m2", "m1", nil, "free some space in the pool on m1", "bring"},
		{"a replacement", "m1 m3", "", func(d *dataset) { d.Standbys = []string{"m2", "m3"} }, "wait until the copy on m3 has caught up", "bring"},
		{"there never was a standby", "m1", "", alone, "bring m2 back, or add a machine", "lower Copies="},
		{"the routed unit is concerned", "m1", "", nil, "[db.service web.service] none confirms", "lower Copies="},
		{"the holder dies, too", "m2", "", electing, "confirmed writes may be only on m1; promote it", "bring"},
		{"the standby has them all", "m2", "", func(d *dataset) { electing(d); d.Confirming.Standbys = d.Standbys }, "promote it", "confirmed"},
	} {
		d := &dataset{Volumes: []string{"db"}, Units: []string{"db.service"}, Copies: 2, Primary: "m1", Standbys: []string{"m2"},
			ConfirmsFor: []string{"web.service"}, Confirming: &registry.Confirming{}}
		if tt.change != nil {
			tt.change(d)
		}
		records := d.Puts("db")
		put := func(key string, m registry.Message) {
			records = append(records, registry.Op{Key: key, Value: registry.Encode(m)})
		}
		machines := slices.Compact(slices.Sorted(strings.FieldsSeq("m1 m2 " + tt.living)))
		for _, m := range machines {
			put(registry.MachineKey(registry.MachineID(m)), &registry.Machine{Hostname: m, Facts: map[string]string{registry.FactPool: registry.PoolBtrfs}})
		}
		if tt.full != "" {
			put(registry.ReplicaReportsOf(registry.MachineID(tt.full))+"db", &registry.DatasetReplica{Pressure: "full"})
		}
		p := snapshotOf(t, records...)
		for _, m := range machines {
			p.Machine(registry.MachineID(m)).State = map[bool]string{true: "alive", false: "dead"}[strings.Contains(tt.living, m)]
		}
		if got := fmt.Sprint(ReplicationOf(p).Problems()); !strings.Contains(got, tt.want) ||
			strings.Contains(got, tt.never) {
			t.Errorf("%s: got %s, want %q without %q", tt.name, got, tt.want, tt.never)
		}
	}
}
