package volumestatus

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// Backups says which volumes have backups, how old they are, and when to restore them.
type Backups struct{ *status.Snapshot }

// BackupsOf returns the [Backups] of a snapshot.
func BackupsOf(p *status.Snapshot) Backups { return Backups{p} }

// backupGrace is how long after its time a backup may be incomplete before it is overdue.
const backupGrace = time.Hour

// BackupState is the state of a dataset's backups.
type BackupState struct {
	Last    time.Time // of the last complete one that a machine knows of; zero: none
	Problem string    // empty: the last attempt succeeded, and the next is not overdue
	Next    string    // the command that ends the problem; empty: another attempt
}

// State returns false for a dataset that is not to have any.
func (p Backups) State(d status.Dataset) (BackupState, bool) {
	if d.Backup == nil || d.Removed {
		return BackupState{}, false
	}
	var all []*registry.BackupState
	for _, id := range d.Machines() {
		all = append(all, p.ReplicaReport(d, id).GetBackup())
	}
	all = append(all, &registry.BackupState{LastUnixMs: lastOfAll(d, all)}) // the machine that made it may be gone
	b := judgeBackups(all[0], all, p.Now)
	if b.Problem != "" && IsDrill(p.View) {
		return BackupState{Last: b.Last}, true
	}
	return b, true
}

// lastOfAll returns the recorded time of a dataset's last complete backup. The later backups of a
// failing volume's siblings must not pass for that.
func lastOfAll(d status.Dataset, reports []*registry.BackupState) int64 {
	last := d.LastBackup()
	isPartial := func(s *registry.BackupState) bool { return len(s.GetPartial()) > 0 }
	if slices.ContainsFunc(reports, isPartial) {
		for _, volume := range d.Volumes {
			last = min(last, d.LastBackups[volume])
		}
	}
	return last
}

// LastBackupOf is the time of one volume's last backup, given the state of its dataset.
func (p Backups) LastBackupOf(d status.Dataset, volume string, b BackupState) time.Time {
	if at := p.ReplicaReport(d, d.Primary).GetBackup().GetPartial()[volume]; at != 0 {
		return time.UnixMilli(at)
	}
	return b.Last
}

// IsDrill says that the cluster was restored as a drill, and so makes no backups.
func IsDrill(view registry.View) bool {
	return repository.IsDrill(registry.Lookup[registry.Cluster](view, registry.ClusterKey).GetId())
}

func backupTime(unixMs int64) string {
	return time.UnixMilli(unixMs).UTC().Format("2006-01-02 15:04 MST")
}

// judgeBackups goes by the primary's report. A new primary that has none yet hides nothing: then
// the report with the latest news counts.
func judgeBackups(primary *registry.BackupState, all []*registry.BackupState, now time.Time) (b BackupState) {
	news := func(s *registry.BackupState) int64 { return max(s.GetLastUnixMs(), s.GetFailedUnixMs()) }
	state, last := primary, int64(0)
	for _, s := range all {
		if last = max(last, s.GetLastUnixMs()); primary == nil && news(s) > news(state) {
			state = s
		}
	}
	has := "is not being backed up" // the repository may have backups that the cluster doesn't know
	if last != 0 {
		b.Last = time.UnixMilli(last)
		has = "has not been backed up since " + backupTime(last)
	}
	switch {
	case state == nil:
		b.Problem = has + ": its primary has not scheduled one yet"
	case state.Failure != "":
		b.Problem = has + ": the attempt at " + backupTime(state.FailedUnixMs) + " failed: " + state.Failure
		b.Next = state.Next
		if strings.HasSuffix(b.Next, " --take-over") {
			b.Next = "unless this is a drill: " + b.Next
		}
	case state.DueUnixMs != 0 && now.Sub(time.UnixMilli(state.DueUnixMs)) > backupGrace:
		b.Problem = has + ": the one that was due at " + backupTime(state.DueUnixMs) + " is overdue"
	}
	return b
}

func (p Backups) backupProblems(d status.Dataset) []api.CopyProblem {
	b, ordered := p.State(d)
	found := api.CopyProblem{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Next: cmp.Or(b.Next, "clusterctl volume backup "+d.Volumes[0])}
	switch expiry := p.ReplicaReport(d, d.Primary).GetBackup().GetExpiryFailure(); {
	case b.Problem != "":
		found.Kind, found.What = "backup", b.Problem
	case ordered && expiry != "":
		found.Kind, found.What = "old backups", "keeps its old backups: "+expiry
	default:
		return nil
	}
	return []api.CopyProblem{found}
}
