package placement

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A pod has no volume to wait for, so it runs on the successor while a move can still fail.
func TestGroupReturnsToItsReplicatedVolume(t *testing.T) {
	for _, tt := range []struct {
		name, pod string
		drained   bool
		want      []registry.MachineID // of db, if it is placed, and of the pod
	}{
		{"after a move", "", false, []registry.MachineID{"m1", "m1"}},
		{"after a drain", "", true, []registry.MachineID{"m1", "m1"}},
		{"a unit that can't follow runs on", " needs zone=b", false, []registry.MachineID{"m2"}},
	} {
		c := withStandby(t, "unit db.service has data requires pod.service\nunit pod.service on m2 up"+tt.pod)
		primary, _ := c.Machine("m1")
		primary.Drained = tt.drained
		c.SetMachine(primary)
		c.AdmitBack("data", "m1", true)
		var got []registry.MachineID
		for _, d := range c.Plan([]unit.Name{"db.service"}) {
			got = append(got, d.On...)
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: on %v, want %v", tt.name, got, tt.want)
		}
	}
}
