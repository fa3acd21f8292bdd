package unitstatus

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// The failure is what makes status name a unit, and apply run it again.
func TestLostWorkIsAFailureWithoutAFinishedRecord(t *testing.T) {
	for _, tt := range []struct {
		name, active string
		generation   uint64
		want         string
	}{
		{"a global job", "inactive", 2, "lost"},
		{"RemainAfterExit=yes", "active", 2, "lost"},
		{"it still runs", "activating", 2, ""},
		{"it has run again", "inactive", 3, ""},
	} {
		record := &registry.Unit{Target: registry.Target_LAUNCHED, Generation: tt.generation, Release: &registry.ReleaseMark{Work: &registry.JobWork{Generation: 2, Lost: "lost"}}}
		p := snapshotOf(t,
			registry.Op{Key: registry.MachineKey("m1"), Value: registry.Encode(&registry.Machine{})},
			registry.Op{Key: registry.AliveKey("m1"), Value: registry.Encode(&registry.Alive{})},
			registry.Op{Key: registry.UnitKey("migrate.service"), Value: registry.Encode(record)},
			registry.Op{Key: registry.AssignmentKey("m1", "migrate.service"), Value: registry.Encode(&registry.Assignment{Target: record.Target})},
			registry.Op{Key: registry.ObservedKey("m1", "migrate.service"), Value: registry.Encode(&registry.Observed{Active: tt.active})})
		if u, _ := Of(p).Get("migrate.service"); u.Failure != tt.want {
			t.Errorf("%s: %+v", tt.name, u)
		}
	}
}
