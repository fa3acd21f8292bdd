package purger

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

// backupPause is the time between a failed last backup and the next try.
const backupPause = 5 * time.Minute

// backUpLast reports whether the set's data may be deleted. It comes before the deletion of secrets,
// so that a set whose backup fails can be applied again as it was.
func (a *attempt) backUpLast(ctx context.Context) bool {
	p := a.judge.Snapshot
	volumes := a.NeedLastBackup(p, a.record.Contents.Volumes)
	if failed := a.record.BackupFailedUnixMs; failed != 0 {
		if len(volumes) > 0 && p.Now.Sub(time.UnixMilli(failed)).Abs() < backupPause {
			a.waitFor(a.record.Obstacle)
			return false
		}
		a.record.BackupFailedUnixMs = 0
		a.isBehind = true // the set may be applied again until this is stored
		return false
	}
	if a.record.AllowNoBackup || len(volumes) == 0 {
		return true
	}
	// The name of the attempt outlasts a leader, and primaries keep its result.
	id := fmt.Sprintf("purge-%d-%d", a.judge.Begun, a.record.BackupFailures)
	made, err := a.TakeLastBackups(ctx, p, volumecalls.LastBackupRequest{Attempt: id, Volumes: volumes})
	switch {
	case err != nil:
		a.record.BackupFailures++
		a.record.BackupFailedUnixMs = p.Now.UnixMilli()
		a.waitFor(err.Error())
	case made.UnderWay:
		a.waitFor("the last backup of its volumes is under way")
	}
	return err == nil && !made.UnderWay
}

// resume is for a purge that is asked for once more. It has a failed last backup tried again at once,
// or waived. The transaction is empty if neither is to be done.
func resume(view registry.View, set string, allowNoBackup bool) transaction {
	key := registry.PurgeKey(set)
	record := registry.Lookup[registry.Purge](view, key)
	isWaivedNow := allowNoBackup && !record.AllowNoBackup
	if record.BackupFailedUnixMs == 0 && !isWaivedNow {
		return transaction{}
	}
	record.AllowNoBackup = record.AllowNoBackup || allowNoBackup
	record.BackupFailedUnixMs = 0
	record.Obstacle = ""
	return about(view, set, registry.Op{Key: key, Value: registry.Encode(record)})
}
