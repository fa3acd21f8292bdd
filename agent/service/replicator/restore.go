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
func (d *dataset) receiptOf(operation, volume string) (*receipt, error) {
	if err := d.checkWritable(); err != nil && operation != "" { // the call may have overtaken the order
		return nil, api.NoAnswer("%v", err)
	} else if err != nil {
		return nil, err
	}
	if err := d.despiteLimit(d.finishReplacement); err != nil || operation == "" {
		return nil, err
	}
	r, err := d.readReceipt(volume)
	if err != nil { // a restore repairs damage, and to repeat one loses nothing
		d.replicator.log.Warn("record of the last restore not read", "dataset", d.name, "error", err)
	}
	if err != nil || r.Operation != operation {
		return nil, nil
	}
	return &r, nil
}

// readReceipt returns the zero value for a volume that was never restored.
func (k *disk) readReceipt(volume string) (r receipt, err error) {
	text, err := os.ReadFile(filepath.Join(k.live(), receiptName(volume)))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	} else if err == nil {
		err = json.Unmarshal(text, &r)
	}
	return r, err
}

// restoreForCaller begins a restore unless it has begun, and waits a while for its end.
func (d *dataset) restoreForCaller(ctx context.Context, in api.VolumeRestore) (api.VolumeRestored, error) {
	from, ok := history.Parse(in.Snapshot)
	if !ok || len(in.Volumes) == 0 {
		return api.VolumeRestored{}, api.BadRequest("a restore needs volumes, and the name of a snapshot")
	}
	kept, done, err := d.history.restore.await(ctx, d.replicator, in.ID, func(context.Context) (string, error) {
		return d.restore(replacement{source: d.historyPath(from), volumes: in.Volumes, receipt: receipt{Operation: operationOf(in.ID)}})
	})
	return api.VolumeRestored{Done: done && err == nil, Kept: kept}, err
}

// restore makes a replacement at most once for an operation.
func (d *dataset) restore(r replacement) (kept string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.replaceOnce(r)
}

// replaceOnce is restore with the lock held.
func (d *dataset) replaceOnce(r replacement) (kept string, err error) {
	switch made, err := d.receiptOf(r.Operation, r.volumes[0]); {
	case err != nil:
		return "", err
	case made != nil && !made.Reverted:
		return made.Kept, nil
	case r.Operation == "":
	case made != nil, d.history.reverted == r.Operation,
		!d.replicator.store.VolumeLocks().LockedBy(r.Operation, r.volumes[0]):
		return "", api.Conflict("operation %s has ended, or has not locked the volumes", r.Operation)
	}
	return d.replace(r)
}

// revertForCaller leaves volumes as they were before an operation, whether or not its restore was
// made. The answer names a snapshot if it was.
func (d *dataset) revertForCaller(ctx context.Context, in api.VolumeRestore) (api.VolumeRestored, error) {
	operation := operationOf(in.ID)
	if operation == "" || len(in.Volumes) == 0 {
		return api.VolumeRestored{}, api.BadRequest("name an operation and its volumes")
	}
	kept, done, err := d.history.revert.await(ctx, d.replicator, in.ID, func(context.Context) (string, error) {
		d.restoring.cancel(operation) // a download may take hours
		return d.revert(operation, in.Volumes)
	})
	return api.VolumeRestored{Done: done && err == nil, Kept: kept}, err
}

func (d *dataset) revert(operation string, volumes []string) (kept string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.history.reverted = operation // not on the disk, which may be full
	made, err := d.receiptOf(operation, volumes[0])
	if _, damage := d.readReceipt(volumes[0]); err == nil && damage != nil {
		return "", api.Conflict("the restore can't be undone: its record is damaged (%v); choose a snapshot: clusterctl volume snapshots %s", damage, volumes[0])
	}
	if made == nil {
		return "", err
	} else if made.Reverted {
		return made.Kept, nil
	}
	before, ok := history.Parse(made.Kept)
	if !ok || !exists(d.historyPath(before)) {
		return "", api.Conflict("the restore can't be undone: this machine lacks the snapshot %s", made.Kept)
	}
	made.Reverted = true
	r := replacement{source: d.historyPath(before), volumes: volumes, receipt: *made, backupHistories: map[string]string{}}
	if made.Backup.ID == "" {
		return d.replace(r)
	}
	for _, volume := range volumes { // or the former content could hide the backups that it is not part of
		text, err := os.ReadFile(filepath.Join(r.source, filepath.Base(d.historyFile(volume))))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		r.backupHistories[volume] = string(text)
	}
	return d.replace(r)
}
