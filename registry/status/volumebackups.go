package status

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// backupGrace is how long after its time a backup may be incomplete before it is overdue.
const backupGrace = time.Hour

// Backups is the state of a dataset's backups.
type Backups struct {
	Last    time.Time // of the last complete one that a machine knows of; zero: none
	Problem string    // empty: the last attempt succeeded, and the next is not overdue
}

// Backups returns false for a dataset that is not to have any.
func (p *Snapshot) Backups(d Dataset) (Backups, bool) {
	if d.Backup == nil || d.Removed {
		return Backups{}, false
	}
	var all []*registry.BackupState
	for _, id := range d.Machines() {
		all = append(all, p.CopyReport(d, id).GetBackup())
	}
	return judgeBackups(all[0], all, p.Now), true
}

// judgeBackups goes by the holder's report. A new holder that has none yet hides nothing: then
// the report with the latest news counts.
func judgeBackups(holder *registry.BackupState, all []*registry.BackupState, now time.Time) (b Backups) {
	news := func(s *registry.BackupState) int64 { return max(s.GetLastUnixMs(), s.GetFailedUnixMs()) }
	when := func(unixMs int64) string { return time.UnixMilli(unixMs).UTC().Format("2006-01-02 15:04 MST") }
	state, last := holder, int64(0)
	for _, s := range all {
		if last = max(last, s.GetLastUnixMs()); holder == nil && news(s) > news(state) {
			state = s
		}
	}
	has := "has no backup"
	if last != 0 {
		b.Last, has = time.UnixMilli(last), "has no backup since "+when(last)
	}
	switch {
	case state == nil:
		b.Problem = has + ": its holder has not scheduled one yet"
	case state.Failure != "":
		b.Problem = has + ": the attempt at " + when(state.FailedUnixMs) + " failed: " + state.Failure
	case state.DueUnixMs != 0 && now.Sub(time.UnixMilli(state.DueUnixMs)) > backupGrace:
		b.Problem = has + ": the one that was due at " + when(state.DueUnixMs) + " is overdue"
	}
	return b
}

func (p *Snapshot) backupProblems(d Dataset) []api.CopyProblem {
	b, _ := p.Backups(d)
	if b.Problem == "" {
		return nil
	}
	return []api.CopyProblem{{Volume: strings.Join(d.Volumes, ", "), Units: d.UnitNames(), Kind: "backup", What: b.Problem, Next: "clusterctl volume backup " + d.Volumes[0]}}
}
