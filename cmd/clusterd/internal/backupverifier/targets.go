package backupverifier

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
)

// target is a repository that backups go to.
type target struct {
	repository string             // restic's ID
	local      registry.MachineID // on whose own disk it is; empty: on none
	readers    []reader
}

// reader is a machine that writes backups with a secret, so it has the secret and a way to the repository.
type reader struct {
	machine registry.MachineID
	secret  string
}

func (t *target) secrets() (names []string) {
	for _, r := range t.readers {
		names = append(names, r.secret)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// writers returns the machines that make backups, by the secrets that they use. The leader makes the
// cluster's, and each other control machine may have made some to its own disk.
func writers(p *status.Snapshot) map[string]map[registry.MachineID]bool {
	all := map[string]map[registry.MachineID]bool{}
	add := func(secret string, m registry.MachineID) {
		if all[secret] == nil {
			all[secret] = map[registry.MachineID]bool{}
		}
		all[secret][m] = true
	}
	for volume, d := range status.Datasets(p.View) {
		if secret := d.Backup.For(volume).GetSecret(); secret != "" && !d.Removed {
			add(secret, registry.MachineID(d.Primary))
		}
	}
	schedule := registry.Lookup[registry.BackupSchedule](p.View, registry.BackupScheduleKey)
	if schedule == nil {
		return all
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if p.Machine(m).Record.GetGate() != "" {
			add(schedule.Secret, m)
		}
	}
	return all
}

// targets returns the repositories by the IDs of their records. Secrets with the same location share
// one. A secret that can't be read has none, and fails its backups, which status reports.
func targets(p *status.Snapshot, open func(*status.Snapshot, string) ([]byte, error)) map[string]*target {
	all := map[string]*target{}
	if volumestatus.IsDrill(p.View) || !hasRecords(p.View, registry.RepositoriesPrefix) {
		return all
	}
	bySecret := writers(p)
	for _, secret := range slices.Sorted(maps.Keys(bySecret)) {
		text, unread := open(p, secret)
		repo, malformed := restic.Parse(text)
		if unread != nil || malformed != nil {
			continue
		}
		known := registry.Lookup[registry.Repository](p.View, registry.RepositoriesPrefix+repo.Location())
		for _, m := range slices.Sorted(maps.Keys(bySecret[secret])) {
			t := &target{repository: known.GetId()}
			if own := known.GetLocalIds()[string(m)]; own != "" {
				t = &target{repository: own, local: m}
			}
			if t.repository == "" { // no backup has gone there yet
				continue
			}
			id := fmt.Sprintf("%.8x", sha256.Sum256([]byte(repo.Location()+t.repository+string(t.local))))
			if all[id] == nil {
				all[id] = t
			}
			all[id].readers = append(all[id].readers, reader{m, secret})
		}
	}
	return all
}

func hasRecords(view registry.View, prefix string) bool {
	for range view.Range(registry.Prefix(prefix)) {
		return true
	}
	return false
}
