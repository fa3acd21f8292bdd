package replica

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// NoteBackups copies into a record what its primary has reported of backups, so that it outlives the primary.
func NoteBackups(d *registry.Dataset, primary *registry.DatasetReplica, now time.Time) {
	state, last := primary.GetBackup(), map[string]int64{}
	for _, volume := range d.Volumes {
		recorded, had := d.LastBackups[volume]
		reported := max(primary.GetHolds().GetHeld()[volume], state.GetPartial()[volume])
		if slices.Contains(state.GetVolumes(), volume) {
			reported = max(reported, state.LastUnixMs)
		}
		if had || d.Backup != nil {
			last[volume] = laterBackup(recorded, reported, now)
		}
	}
	d.LastBackups = last
	noteBackupSecrets(d)
	if len(state.GetVolumes()) == 0 {
		d.LastUnnamedBackup = laterBackup(d.LastUnnamedBackup, state.GetLastUnixMs(), now)
	} else if state.LastUnixMs >= d.LastUnnamedBackup {
		d.LastUnnamedBackup = 0
	}
	// A choice must not outlast the data that it was about.
	d.Accepted = slices.DeleteFunc(d.Accepted, func(volume string) bool {
		return d.InElection() || slices.Contains(primary.GetHolds().GetAccepted(), volume) || !slices.Contains(d.Volumes, volume)
	})
}

// noteBackupSecrets remembers each volume's repository, for a last backup after its units have gone.
func noteBackupSecrets(d *registry.Dataset) {
	secrets := map[string]string{}
	for _, volume := range d.Volumes {
		if secret := cmp.Or(d.Backup.For(volume).GetSecret(), d.BackupSecrets[volume]); secret != "" {
			secrets[volume] = secret
		}
	}
	d.BackupSecrets = secrets
}

// laterBackup lets a report correct a time from a clock that was ahead.
func laterBackup(recorded, reported int64, now time.Time) int64 {
	if reported != 0 && recorded > now.UnixMilli() {
		return reported
	}
	return max(recorded, reported)
}

// GivenUp returns the volumes with backups that leave a record because somebody has removed them, or
// has accepted their loss although a restore was offered. next is nil if the record is deleted.
func GivenUp(was, next *registry.Dataset) []string {
	choseEmpty := was.GetAcceptLoss() && was.LastBackup() != 0
	whole := next == nil && (was.GetRemoved() || choseEmpty)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(was.GetLastBackups())), func(volume string) bool {
		if slices.Contains(was.Erased, volume) {
			return next.GetRemoved() // it is returned when the record goes
		}
		return !whole || !slices.Contains(was.Volumes, volume)
	})
}
