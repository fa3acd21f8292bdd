package replicator

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// Several volumes are replaced as one. Their new directories are staged in replacementDir, whose
// renaming to replacingDir is the step that counts. From then on no container starts, and whoever
// finds that directory moves the rest of it into place: this machine after a crash, or a standby
// that has got such a state. No volume has either name.

// replacementDir can always be deleted: it has staged directories, or the volumes' former ones.
func (k *disk) replacementDir() string { return filepath.Join(k.live(), ".replacement") }
func (k *disk) replacingDir() string   { return filepath.Join(k.live(), store.Replacing) }

// replacement gives volumes copies of the directories of their names in source.
type replacement struct {
	source  string
	volumes []string
	receipt
	consumes        bool              // source is about to be deleted, so its directories may be moved
	backupHistories map[string]string // the new content of some volumes' historyFile; empty: it has none
}

// checkReplaceable needs the lock.
func (d *dataset) checkReplaceable(volumes []string) error {
	if err := d.checkWritable(); err != nil {
		return err
	}
	for _, volume := range volumes {
		if !slices.Contains(d.order.Volumes, volume) {
			return api.NotFound("dataset %s has no volume %s", d.name, volume)
		}
	}
	return d.replicator.checkNoContainer(volumes...)
}

// replace returns the name of the snapshot of the state before. The lock is held, so neither a
// standby nor a hand-over gets a part of the change.
func (d *dataset) replace(r replacement) (kept string, err error) {
	r.volumes = slices.Compact(slices.Sorted(slices.Values(r.volumes)))
	if err := d.checkReplaceable(r.volumes); err != nil {
		return "", err
	}
	defer d.liftLimit()()                  // for a moment, it has both contents
	defer os.RemoveAll(d.replacementDir()) // removeUnfinished reports what stays
	if err := errors.Join(os.RemoveAll(d.replacementDir()), os.Mkdir(d.replacementDir(), 0o700)); err != nil {
		return "", err
	}
	for _, volume := range r.volumes {
		if err := d.stageReplacement(r, volume); err != nil {
			return "", fmt.Errorf("copy volume %s: %w", volume, err)
		}
	}
	if err := d.host.SyncFS(d.dir); err != nil { // the slow part, without the store's lock
		return "", err
	}
	if kept, err = d.commitReplacement(r); err != nil {
		return "", err
	}
	if d.moves(r) { // the units need not wait until the former content is deleted
		_ = os.Rename(d.replacementDir(), filepath.Join(r.source, ".former")) // else it is deleted now
	}
	d.replicator.log.Info("volumes restored", "dataset", d.name, "volumes", r.volumes, "from", r.source, "kept", kept)
	d.expireAfterCall() // not earlier: the source may be the oldest of its kind
	return kept, nil
}

func (d *dataset) stageReplacement(r replacement, volume string) error {
	from, to := filepath.Join(r.source, volume), filepath.Join(d.replacementDir(), volume)
	if d.moves(r) {
		return os.Rename(from, to)
	}
	return d.host.CopyTree(from, to)
}

// moves says that a replacement needs no copy. No rename leads from one subvolume into another.
func (k *disk) moves(r replacement) bool { return r.consumes && filepath.Dir(r.source) == k.live() }

// commitReplacement holds the store's lock, which keeps containers from starting after the check.
// So the snapshot has every write to the former directories.
func (d *dataset) commitReplacement(r replacement) (kept string, err error) {
	unlock, err := d.replicator.store.Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := d.replicator.checkNoContainer(r.volumes...); err != nil {
		return "", err
	}
	before, err := d.addToHistory(history.BeforeRestore, "")
	if err != nil {
		return "", fmt.Errorf("keep the present state: %w", err)
	}
	r.Kept = cmp.Or(r.Kept, before.String())
	text, err := json.Marshal(r.receipt)
	for _, volume := range r.volumes {
		err = errors.Join(err, os.WriteFile(filepath.Join(d.replacementDir(), receiptName(volume)), text, 0o600))
		if text, changes := r.backupHistories[volume]; changes {
			err = errors.Join(err, os.WriteFile(filepath.Join(d.replacementDir(), filepath.Base(d.historyFile(volume))), []byte(text), 0o600))
		}
	}
	if err := errors.Join(err, d.host.SyncFS(d.dir)); err != nil {
		return "", err
	}
	if err := os.Rename(d.replacementDir(), d.replacingDir()); err != nil {
		return "", err
	}
	return r.Kept, d.finishReplacement()
}

// finishReplacement completes a replacement that counts. It can be interrupted anywhere. The lock is held.
func (d *dataset) finishReplacement() error {
	entries, err := os.ReadDir(d.replacingDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(d.replacementDir()), os.Mkdir(d.replacementDir(), 0o700)); err != nil {
		return err
	}
	for _, e := range entries {
		if err := d.putInPlace(e); err != nil {
			return fmt.Errorf("finish the restore of %s: %w", e.Name(), err)
		}
	}
	if err := os.Remove(d.replacingDir()); err != nil {
		return err
	}
	return d.host.SyncFS(d.dir)
}

// putInPlace moves an entry of replacingDir into the writable copy. An empty file only takes its
// predecessor away.
func (d *dataset) putInPlace(e fs.DirEntry) error {
	staged, place := filepath.Join(d.replacingDir(), e.Name()), filepath.Join(d.live(), e.Name())
	info, err := e.Info()
	if err := errors.Join(err, d.host.SyncDir(d.live())); err != nil { // the renames before must not be lost alone
		return err
	}
	if err := os.Rename(place, filepath.Join(d.replacementDir(), e.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !info.IsDir() && info.Size() == 0 {
		return os.Remove(staged)
	}
	return os.Rename(staged, place)
}

// removeUnfinished deletes what an interrupted restore or import has left, also on a former primary.
// The lock is held.
func (d *dataset) removeUnfinished() error {
	if !d.serves {
		return d.removeAbandonedDownload()
	}
	return errors.Join(d.finishReplacement(), d.removeAbandonedDownload(), os.RemoveAll(d.replacementDir()), volume.RemoveAbandoned(d.replicator.store, d.live()))
}
