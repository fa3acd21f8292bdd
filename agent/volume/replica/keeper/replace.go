package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/agent/volume/replica/pool"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// replacementDir has the volumes' new directories before an exchange, and the former ones after
// it. No volume has such a name.
func (k *disk) replacementDir() string { return filepath.Join(k.live(), ".replacement") }

// restoreForCaller begins a restore unless it has begun, and waits a while for its end.
func (d *dataset) restoreForCaller(ctx context.Context, in api.VolumeRestore) (api.VolumeRestored, error) {
	from, ok := history.Parse(in.Snapshot)
	if !ok || len(in.Volumes) == 0 {
		return api.VolumeRestored{}, api.BadRequest("a restore needs volumes, and the name of a snapshot")
	}
	kept, done, err := d.history.restore.await(ctx, d.keeper, in.ID, func(context.Context) (history.Snapshot, error) {
		return d.replaceFrom(d.historyPath(from), in.Volumes)
	})
	if !done || err != nil {
		return api.VolumeRestored{}, err
	}
	return api.VolumeRestored{Done: true, Kept: kept.String()}, nil
}

// checkReplaceable needs the lock.
func (d *dataset) checkReplaceable(volumes []string) error {
	if err := d.checkWritable(); err != nil {
		return err
	}
	if d.order.Successor != "" {
		return api.Conflict("the volume is moving to another machine; try again afterwards")
	}
	for _, volume := range volumes {
		if !slices.Contains(d.order.Volumes, volume) {
			return api.NotFound("dataset %s has no volume %s", d.name, volume)
		}
	}
	return d.keeper.checkNoContainer(volumes...)
}

// replaceFrom replaces volumes with copies of the directories of their names in source, and returns
// the snapshot of the state before. It holds the lock, so no standby gets a part of the change.
// After a crash, each volume has either its former or its new content.
func (d *dataset) replaceFrom(source string, volumes []string) (kept history.Snapshot, err error) {
	volumes = slices.Compact(slices.Sorted(slices.Values(volumes))) // a second exchange would undo the first
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkReplaceable(volumes); err != nil {
		return kept, err
	}
	defer os.RemoveAll(d.replacementDir()) // removeUnfinished reports what stays
	if err := errors.Join(os.RemoveAll(d.replacementDir()), os.Mkdir(d.replacementDir(), 0o700)); err != nil {
		return kept, err
	}
	for _, volume := range volumes {
		if err := pool.CopyTree(filepath.Join(source, volume), filepath.Join(d.replacementDir(), volume)); err != nil {
			return kept, fmt.Errorf("copy volume %s: %w", volume, err)
		}
	}
	if err := atomicfile.SyncFS(d.dir); err != nil {
		return kept, err
	}
	if kept, err = d.exchange(volumes); err != nil {
		return kept, err
	}
	d.keeper.log.Info("volumes restored", "dataset", d.name, "volumes", volumes, "from", source, "kept", kept.String())
	d.expireAfterCall() // not earlier: the source may be the oldest of its kind
	return kept, atomicfile.SyncFS(d.dir)
}

// exchange puts the replacements in place. The store's lock keeps containers from starting between
// the check and the exchange, so the snapshot has every write to the former directories.
func (d *dataset) exchange(volumes []string) (kept history.Snapshot, err error) {
	unlock, err := d.keeper.store.Lock()
	if err != nil {
		return kept, err
	}
	defer unlock()
	if err := d.keeper.checkNoContainer(volumes...); err != nil {
		return kept, err
	}
	if kept, err = d.addToHistory(history.BeforeRestore, ""); err != nil {
		return kept, fmt.Errorf("keep the present state: %w", err)
	}
	for _, volume := range volumes {
		if err := unix.Renameat2(unix.AT_FDCWD, filepath.Join(d.replacementDir(), volume), unix.AT_FDCWD, filepath.Join(d.live(), volume), unix.RENAME_EXCHANGE); err != nil {
			return kept, fmt.Errorf("replace volume %s: %w; the state before the restore is snapshot %s", volume, err, kept)
		}
	}
	return kept, nil
}

// removeUnfinished deletes what an interrupted restore or import has left, also on a former holder.
// The lock is held.
func (d *dataset) removeUnfinished() error {
	if !d.serves {
		return nil
	}
	return errors.Join(os.RemoveAll(d.replacementDir()), volume.RemoveAbandoned(d.keeper.store, d.live()))
}
