package volumestatus

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
)

// backedUpSite is the records about a volume whose last backup is 3 h old. One that is nil is missing.
type backedUpSite struct {
	dataset *registry.Dataset
	other   *registry.Dataset // of the same set, on m1
	report  *registry.DatasetReplica
	machine *registry.Machine
	reboot  *registry.Reboot
	set     string
	dead    bool
}

func newBackedUpSite() *backedUpSite {
	term, last := &registry.Term{Epoch: 1, Count: 2}, time.Now().Add(-3*time.Hour).UnixMilli()
	return &backedUpSite{
		dataset: &registry.Dataset{Volumes: []string{"rows"}, Primary: "m1", Term: term, Users: []string{"db.service", "rows-volume.service"},
			Backup: &registry.BackupOrder{}, LastBackups: map[string]int64{"rows": last}},
		report:  &registry.DatasetReplica{Term: term, Live: term, Backup: &registry.BackupState{}, Holds: &registry.Holds{}},
		machine: &registry.Machine{Hostname: "m1"}, set: "shop",
	}
}

func (s *backedUpSite) snapshot(t *testing.T) *status.Snapshot {
	ops := s.dataset.Puts("rows")
	put := func(key string, value []byte) { ops = append(ops, registry.Op{Key: key, Value: value}) }
	put(registry.UnitKey("db.service"), registry.Encode(&registry.Unit{Set: s.set}))
	if s.other != nil {
		ops = append(ops, s.other.Puts("wiki")...)
		put(registry.UnitKey("wiki.service"), registry.Encode(&registry.Unit{Set: s.set}))
	}
	if s.report != nil {
		put(registry.ReplicaReportsOf("m1")+"rows", registry.Encode(s.report))
	}
	if s.reboot != nil {
		put(registry.RebootKey("m1"), registry.Encode(s.reboot))
	}
	if s.machine != nil {
		put(registry.MachineKey("m1"), registry.Encode(s.machine))
	}
	if s.dead {
		put(registry.AwayKey("m1"), registry.Encode(&registry.Away{Shutdown: true}))
	} else if s.machine != nil {
		put(registry.AliveKey("m1"), registry.Encode(&registry.Alive{}))
	}
	return snapshotOf(t, ops...)
}

func TestAdviceAboutBackedUpVolumes(t *testing.T) {
	type site = backedUpSite
	elect := func(s *site) { s.dataset.Phase = registry.DatasetPhase_DATASET_ELECTING }
	hold := func(s *site) { s.report.Holds.Held = s.dataset.LastBackups }
	addWiki := func(s *site) {
		s.other = &registry.Dataset{Volumes: []string{"wiki"}, Primary: "m1", Users: []string{"wiki.service"}, Backup: s.dataset.Backup, LastBackups: map[string]int64{"wiki": 1}}
	}
	const restore = "restore: clusterctl restore --set shop"
	for _, row := range []struct {
		name        string
		change      func(*site)
		want, words string
	}{
		{"all is well", func(*site) {}, "", ""},
		{"the holder is dead", func(s *site) { s.dead = true }, restore, "m1 is dead; its last backup is 3 h old"},
		{"its repository may have died with it", func(s *site) { s.dead, s.report.Backup.Warning = true, "lost with it" }, restore, "UTC); lost with it"},
		{"outside a set", func(s *site) { s.dead, s.set = true, "" }, "restore: clusterctl restore db", ""},
		{"it only reboots", func(s *site) { s.dead, s.reboot = true, &registry.Reboot{Phase: registry.RebootPhase_REBOOT_DOWN} }, "", ""},
		{"it was removed", func(s *site) { elect(s); s.machine, s.report = nil, nil }, restore, "was removed; its last backup is 3 h old"},
		{"its disk was wiped", func(s *site) { elect(s); s.report.Live = nil }, restore, "m1 lacks the data"},
		{"the cluster store is on a new site", func(s *site) { elect(s); s.dead, s.report = true, nil }, restore, "3 h old"},
		{"the primary has yet to report", func(s *site) { elect(s); s.report = nil }, "holder: wait for its machines; see clusterctl volume list", ""},
		{"no backup is recorded", func(s *site) { s.dead, s.dataset.LastBackups = true, nil }, "unlisted backups: clusterctl volume backups rows", "if the repository has one"},
		{"only an older holder has reported one", func(s *site) {
			s.dead, s.report.Backup.LastUnixMs, s.dataset.LastBackups = true, s.dataset.LastBackup(), nil
		}, restore, "3 h old"},
		{"the volume is new", hold, "held: clusterctl restore --set shop", "is new, but has a backup that is 3 h old"},
		{"the set's other data is intact", func(s *site) { hold(s); addWiki(s) }, "held: clusterctl restore db", ""},
		{"or lost, too", func(s *site) { s.dead = true; addWiki(s) }, restore + " | " + restore, ""},
		{"the password is wrong", func(s *site) {
			s.report.Holds = &registry.Holds{Held: map[string]int64{"rows": 0}, Unchecked: map[string]string{"rows": "wrong password"}}
		}, "held: clusterctl volume backups rows", "wrong password; make the repository reachable, or correct the secret"},
		{"its release was rolled back", func(s *site) { hold(s); s.dataset.Unused = s.dataset.Volumes }, "", ""},
		{"it was added to volumes with data", func(s *site) {
			hold(s)
			s.dataset.Volumes, s.report.Backup.LastUnixMs = []string{"rows", "wal"}, 1
		}, "held: clusterctl stop db; clusterctl volume restore rows --from-backup --replace --leave-out wal; clusterctl start db", ""},
		{"a failure has its own remedy", func(s *site) { s.report.Backup = &registry.BackupState{Failure: "refused", Next: "take over"} }, "backup: take over", "refused"},
		{"a take-over has its caveat", func(s *site) { s.report.Backup = &registry.BackupState{Failure: "refused", Next: "x --take-over"} }, "backup: unless this is a drill: x --take-over", ""},
		{"old backups stay", func(s *site) { s.report.Backup.ExpiryFailure = "locked" }, "old backups: clusterctl volume backup rows", "locked"},
	} {
		s := newBackedUpSite()
		row.change(s)
		problems := ReplicationOf(s.snapshot(t)).Problems()
		var got []string
		for _, p := range problems {
			got = append(got, p.Kind+": "+p.Next)
			if p.Restores != strings.HasPrefix(p.Next, "clusterctl restore ") || (p.DeadHolder == "m1") != (s.dead && p.Bad) {
				t.Errorf("%s: the fields contradict the words: %+v", row.name, p)
			}
		}
		if text := fmt.Sprint(problems); strings.Join(got, " | ") != row.want || !strings.Contains(text, row.words) || strings.Contains(text, "has no backup:") {
			t.Errorf("%s: got %s, want %q with %q", row.name, text, row.want, row.words)
		}
	}
}
