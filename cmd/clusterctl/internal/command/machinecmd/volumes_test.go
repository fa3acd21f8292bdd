package machinecmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func standbyOn(id registry.MachineID, inSync bool, problem string) api.Standby {
	return api.Standby{MachineName: api.MachineName{Machine: id, Hostname: string(id)}, InSync: inSync, Problem: problem}
}

func heldByM1(standbys ...api.Standby) []api.Volume {
	return []api.Volume{{Name: "v", Machine: "m1", MachineIs: api.StateAlive, Replication: &api.Replication{Wanted: 2, Standbys: standbys}}}
}

func TestDrainWaitsForAStandbysReplacement(t *testing.T) {
	d, old := drain{from: map[registry.MachineID]api.Machine{"m2": {}}}, standbyOn("m2", true, "")
	for name, row := range map[string]struct {
		volumes []api.Volume
		want    string
	}{
		"there is none": {heldByM1(old), "[] [v] []"},
		"it catches up": {heldByM1(old, standbyOn("m3", false, "")), "[] [v] [v]"},
		"it fails":      {heldByM1(old, standbyOn("m3", false, "full")), "[] [v] []"},
		"it is done":    {heldByM1(standbyOn("m3", true, "")), "[] [] []"},
	} {
		if got := fmt.Sprint(d.volumesLeft(row.volumes)); got != row.want {
			t.Errorf("%s: got %s, want %s", name, got, row.want)
		}
	}
}

func TestRebootNamesOnlyItsMachinesVolumes(t *testing.T) {
	volumes := heldByM1(standbyOn("m2", true, "no route"))
	for id, want := range map[registry.MachineID]bool{"m1": true, "m2": true, "m3": false} {
		lag, alone := laggingCopy(volumes, api.Machine{ID: id}), aloneIn(volumes, api.Machine{ID: id})
		if strings.Contains(lag, "no route") != want || (len(alone) == 1) != want {
			t.Errorf("%s: %q, %v", id, lag, alone)
		}
	}
}

func TestRebootPlanCountsUnitsThatMoveAgain(t *testing.T) {
	arrived := map[registry.MachineID]int{}
	rebootOf("m1", api.Prospect{Moves: []api.Move{{From: []registry.MachineID{"m1"}, To: []registry.MachineID{"m2"}}}}, nil, arrived)
	if moves, _ := rebootOf("m2", api.Prospect{}, nil, arrived); !strings.HasPrefix(moves, "1 unit") {
		t.Error(moves)
	}
}
