package loss

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

// WithoutPrimary returns the volumes with data whose next primary is not chosen yet, sorted.
func (f *Facts) WithoutPrimary() (volumes []string) {
	for _, volume := range slices.Sorted(maps.Keys(f.datasets)) {
		if d := f.datasets[volume]; d.InElection() && d.Started && !d.Removed {
			volumes = append(volumes, volume)
		}
	}
	return volumes
}

// withUnreadyStandby returns the datasets of which at least one standby is known not to be ready.
func withUnreadyStandby(all map[string]status.Dataset) (found []status.Dataset) {
	for volume, d := range all {
		isUnready := func(id string) bool { return d.Unready[id] != "" }
		if volume == d.Volumes[0] && !d.Removed && slices.ContainsFunc(d.Standbys, isUnready) {
			found = append(found, d)
		}
	}
	return found
}

// judgeStandbys adds the volumes whose remaining standbys are all not ready. A simulation knows only
// which standbys are in sync, and not that they lack an image, disk space or snapshots.
func (j *judgement) judgeStandbys() {
	for _, d := range j.unready {
		mayTakeOver := func(id string) bool {
			m := registry.MachineID(id)
			return d.Unready[id] == "" && j.reachable[m] && !slices.Contains(j.lost, m)
		}
		if !slices.Contains(j.lost, registry.MachineID(d.Primary)) || slices.ContainsFunc(d.Standbys, mayTakeOver) {
			continue
		}
		for _, volume := range d.Volumes {
			if !slices.Contains(j.subjects[notInSync], volume) {
				j.add(notReady, volume)
			}
		}
	}
}
