package replicator

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// restorer replaces the content of volumes with that of a snapshot or a downloaded backup, and undoes
// such a restore. Each operation has its effect at most once, also after a failover.
type restorer struct {
	*datasetEnv
	layout
	dataset      datasetView
	limit        *quota
	history      *snapshotHistory
	historyStore *historyStore
	downloads    *downloader

	restoring slowCall[string]
	reverting slowCall[string]
	reverted  string // the operation that was last undone; the dataset's lock guards it
}

// receipt says which operation has last replaced a volume. It changes and is replicated together with
// the data, so any later primary knows whether a repeated call has anything left to do.
type receipt struct {
	Operation string           `json:"operation"`
	Kept      string           `json:"kept"` // the snapshot of the state before the restore
	Backup    api.VolumeBackup `json:"backup,omitzero"`
	Reverted  bool             `json:"reverted,omitempty"`
}

func receiptName(volume string) string { return ".last-restore." + volume }

// operationOf returns the operation that an attempt belongs to; empty: a client makes the call itself.
func operationOf(attempt string) string {
	if id, _, ok := strings.Cut(attempt, "/"); ok && strings.HasPrefix(id, registry.OperationIDPrefix) {
		return id
	}
	return ""
}

// receiptOf is nil unless the operation has replaced the volume. The lock is held.
func (rs *restorer) receiptOf(operation, volume string) (*receipt, error) {
	if err := rs.dataset.checkWritable(); err != nil && operation != "" { // the call may have overtaken the order
		return nil, api.NoAnswer("%v", err)
	} else if err != nil {
		return nil, err
	}
	if err := rs.limit.despiteLimit(rs.finishReplacement); err != nil || operation == "" {
		return nil, err
	}
	r, err := rs.readReceipt(volume)
	if err != nil { // a restore repairs damage, and to repeat one loses nothing
		rs.replicator.log.Warn("record of the last restore not read", "dataset", rs.name, "error", err)
	}
	if err != nil || r.Operation != operation {
		return nil, nil
	}
	return &r, nil
}

// readReceipt returns the zero value for a volume that was never restored.
func (k *layout) readReceipt(volume string) (r receipt, err error) {
	text, err := os.ReadFile(filepath.Join(k.live(), receiptName(volume)))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	} else if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// restoreForCaller begins a restore unless it has begun, and waits a while for its end.
func (rs *restorer) restoreForCaller(ctx context.Context, in api.VolumeRestore) (api.VolumeRestored, error) {
	from, ok := history.Parse(in.Snapshot)
	if !ok || len(in.Volumes) == 0 {
		return api.VolumeRestored{}, api.BadRequest("a restore needs volumes, and the name of a snapshot")
	}
	kept, done, err := rs.restoring.await(ctx, rs.replicator, in.ID, func(context.Context) (string, error) {
		return rs.restore(replacement{source: rs.historyPath(from), volumes: in.Volumes, receipt: receipt{Operation: operationOf(in.ID)}})
	})
	return api.VolumeRestored{Done: done && err == nil, Kept: kept}, err
}

// restore makes a replacement at most once for an operation.
func (rs *restorer) restore(r replacement) (kept string, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.replaceOnce(r)
}

// replaceOnce is restore with the lock held.
func (rs *restorer) replaceOnce(r replacement) (kept string, err error) {
	switch made, err := rs.receiptOf(r.Operation, r.volumes[0]); {
	case err != nil:
		return "", err
	case made != nil && !made.Reverted:
		return made.Kept, nil
	case r.Operation == "":
	case made != nil, rs.reverted == r.Operation,
		!rs.replicator.store.VolumeLocks().LockedBy(r.Operation, r.volumes[0]):
		return "", api.Conflict("operation %s has ended, or has not locked the volumes", r.Operation)
	}
	return rs.replace(r)
}

// revertForCaller leaves volumes as they were before an operation, whether or not its restore was
// made. The answer names a snapshot if it was.
func (rs *restorer) revertForCaller(ctx context.Context, in api.VolumeRestore) (api.VolumeRestored, error) {
	operation := operationOf(in.ID)
	if operation == "" || len(in.Volumes) == 0 {
		return api.VolumeRestored{}, api.BadRequest("name an operation and its volumes")
	}
	kept, done, err := rs.reverting.await(ctx, rs.replicator, in.ID, func(context.Context) (string, error) {
		rs.downloads.swapping.cancel(operation) // a download may take hours
		return rs.revert(operation, in.Volumes)
	})
	return api.VolumeRestored{Done: done && err == nil, Kept: kept}, err
}

func (rs *restorer) revert(operation string, volumes []string) (kept string, err error) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	rs.reverted = operation // not on the disk, which may be full
	made, err := rs.receiptOf(operation, volumes[0])
	if _, damage := rs.readReceipt(volumes[0]); err == nil && damage != nil {
		return "", api.Conflict("the restore can't be undone: its record is damaged (%v); choose a snapshot: clusterctl volume snapshots %s", damage, volumes[0])
	}
	if made == nil {
		return "", err
	} else if made.Reverted {
		return made.Kept, nil
	}
	before, ok := history.Parse(made.Kept)
	if !ok || !exists(rs.historyPath(before)) {
		return "", api.Conflict("the restore can't be undone: this machine lacks the snapshot %s", made.Kept)
	}
	made.Reverted = true
	r := replacement{source: rs.historyPath(before), volumes: volumes, receipt: *made,
		backupHistories: map[string]string{}}
	if made.Backup.ID == "" {
		return rs.replace(r)
	}
	for _, volume := range volumes { // or the former content could hide the backups that it is not part of
		text, err := os.ReadFile(filepath.Join(r.source, filepath.Base(rs.historyFile(volume))))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		r.backupHistories[volume] = string(text)
	}
	return rs.replace(r)
}
