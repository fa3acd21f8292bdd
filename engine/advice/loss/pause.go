package loss

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/status"
)

// confirmingAlways returns each dataset with confirm=always once.
func confirmingAlways(byVolume map[string]status.Dataset) (found []status.Dataset) {
	for _, volume := range slices.Sorted(maps.Keys(byVolume)) {
		if d := byVolume[volume]; d.ConfirmsAlways && volume == d.Volumes[0] {
			found = append(found, d)
		}
	}
	return found
}

// judgePauses adds the datasets with confirm=always that would be left without a machine for a standby.
func (j *judgement) judgePauses() {
	for _, d := range j.strict {
		members := machines{}
		taken := slices.Clone(j.lost)
		isConcerned := false
		for _, member := range d.Members() {
			id := registry.MachineID(member)
			taken = append(taken, id)
			isConcerned = isConcerned || slices.Contains(j.lost, id)
			if j.reachable[id] {
				members[id] = true
			}
		}
		if isConcerned && members.left(j.lost) < 2 && j.c.StandbyFor(d.Volumes, taken, nil) == "" {
			j.add(noStandby, d.Volumes[0])
			j.Pauses = append(j.Pauses, machinecalls.LossPause{Dataset: d.Name, Volumes: d.Volumes})
		}
	}
}
