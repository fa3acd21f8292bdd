package attention

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/verification"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// Backups returns those of a unit's volumes, after a call of List for that unit.
func (d *DataLookup) Backups(of unit.Name) []api.BackupStatus {
	return slices.DeleteFunc(slices.Clone(d.list.Backups), func(b api.BackupStatus) bool { return !slices.Contains(b.Units, of) })
}

// halfBackups returns the gaps of backups that look complete, after a call of List for all units. Data
// without any backup is no problem by itself.
func (d *DataLookup) halfBackups() (all []Problem) {
	c := d.list.Coverage
	if c == nil {
		return nil
	}
	if c.LacksStore {
		all = append(all, Problem{
			Code: CodeBackupMissing, About: "cluster store", Subject: "backup of the cluster store",
			What: "has no backup, although volumes have: their units and secrets would be lost with the control machines",
			Next: "clusterctl backup --schedule daily --to-key KEY",
		})
	}
	for _, set := range slices.Sorted(maps.Keys(c.Undecided)) {
		volumes := c.Undecided[set]
		all = append(all, Problem{
			About: "application " + set, Subject: "backups of set " + set, extent: strings.Join(volumes, " "),
			Code: CodeBackupMissing, What: "backs up some of its data, but not " + phrase.SomeOf(volumes),
			Next: "give that data Backup=daily, Backup=no or Data=fresh, and apply the application again",
		})
	}
	return all
}

// ofLocalRepository says that backups would be lost together with their data; false if they would not.
func ofLocalRepository(r verification.Repository) (Problem, bool) {
	isUsed := len(r.Secrets) > 0 && (r.Cluster || len(r.Volumes) > 0)
	if r.Hostname == "" || !isUsed {
		return Problem{}, false
	}
	return Problem{
		Code: CodeRepository, About: r.Name(), Subject: "place of repository " + r.ID, extent: "local",
		What: "is on the same machine as the data of " + usersOf(r) + ", and would be lost with it",
		Next: "name an sftp: or s3: repository, or a network file system: clusterctl secret set " + r.Secrets[0] + " FILE",
	}, true
}
