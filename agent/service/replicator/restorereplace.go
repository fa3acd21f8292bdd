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
func (rs *restorer) replacementDir() string { return filepath.Join(rs.live(), ".replacement") }
func (rs *restorer) replacingDir() string   { return filepath.Join(rs.live(), store.Replacing) }

// replacement gives volumes copies of the directories of their names in source.
type replacement struct {
	source  string
	volumes []string
	receipt
	consumes        bool              // source is about to be deleted, so its directories may be moved
	backupHistories map[string]string // the new content of some volumes' historyFile; empty: it has none
}

// checkReplaceable needs the lock.
func (rs *restorer) checkReplaceable(volumes []string) error {
	if err := rs.dataset.checkWritable(); err != nil {
		return err
	}
	for _, volume := range volumes {
		if !slices.Contains(rs.dataset.appliedOrder().Volumes, volume) {
			return api.NotFound("dataset %s has no volume %s", rs.name, volume)
		}
	}
	return rs.replicator.checkNoContainer(volumes...)
}

// replace returns the name of the snapshot of the state before. The lock is held, so neither a
// standby nor a hand-over gets a part of the change.
func (rs *restorer) replace(r replacement) (kept string, err error) {
	r.volumes = slices.Compact(slices.Sorted(slices.Values(r.volumes)))
	if err := rs.checkReplaceable(r.volumes); err != nil {
		return "", err
	}
	defer rs.limit.liftLimit()()            // for a moment, it has both contents
	defer os.RemoveAll(rs.replacementDir()) // removeUnfinished reports what stays
	if err := errors.Join(os.RemoveAll(rs.replacementDir()), os.Mkdir(rs.replacementDir(), 0o700)); err != nil {
		return "", err
	}
	for _, volume := range r.volumes {
		if err := rs.stageReplacement(r, volume); err != nil {
			return "", fmt.Errorf("copy volume %s: %w", volume, err)
		}
	}
	if err := rs.host.SyncFS(rs.dir); err != nil { // the slow part, without the store's lock
		return "", err
	}
	if kept, err = rs.commitReplacement(r); err != nil {
		return "", err
	}
	if rs.moves(r) { // the units need not wait until the former content is deleted
		_ = os.Rename(rs.replacementDir(), filepath.Join(r.source, ".former")) // else it is deleted now
	}
	rs.replicator.log.Info("volumes restored", "dataset", rs.name, "volumes", r.volumes, "from", r.source, "kept", kept)
	rs.history.expireAfterCall() // not earlier: the source may be the oldest of its kind
	return kept, nil
}

func (rs *restorer) stageReplacement(r replacement, volume string) error {
	from := filepath.Join(r.source, volume)
	to := filepath.Join(rs.replacementDir(), volume)
	if rs.moves(r) {
		return os.Rename(from, to)
	}
	return rs.host.CopyTree(from, to)
}

// moves says that a replacement needs no copy. No rename leads from one subvolume into another.
func (rs *restorer) moves(r replacement) bool {
	return r.consumes && filepath.Dir(r.source) == rs.live()
}

// commitReplacement holds the store's lock, which keeps containers from starting after the check.
// So the snapshot has every write to the former directories.
func (rs *restorer) commitReplacement(r replacement) (kept string, err error) {
	unlock, err := rs.replicator.store.Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	if err := rs.replicator.checkNoContainer(r.volumes...); err != nil {
		return "", err
	}
	before, err := rs.historyStore.addToHistory(history.BeforeRestore, "")
	if err != nil {
		return "", fmt.Errorf("keep the present state: %w", err)
	}
	r.Kept = cmp.Or(r.Kept, before.String())
	text, err := json.Marshal(r.receipt)
	for _, volume := range r.volumes {
		err = errors.Join(err, os.WriteFile(filepath.Join(rs.replacementDir(), receiptName(volume)), text, 0o600))
		if text, changes := r.backupHistories[volume]; changes {
			file := filepath.Join(rs.replacementDir(), filepath.Base(rs.historyFile(volume)))
			err = errors.Join(err, os.WriteFile(file, []byte(text), 0o600))
		}
	}
	if err := errors.Join(err, rs.host.SyncFS(rs.dir)); err != nil {
		return "", err
	}
	if err := os.Rename(rs.replacementDir(), rs.replacingDir()); err != nil {
		return "", err
	}
	return r.Kept, rs.finishReplacement()
}

// finishReplacement completes a replacement that counts. It can be interrupted anywhere. The lock is held.
func (rs *restorer) finishReplacement() error {
	entries, err := os.ReadDir(rs.replacingDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := errors.Join(os.RemoveAll(rs.replacementDir()), os.Mkdir(rs.replacementDir(), 0o700)); err != nil {
		return err
	}
	for _, e := range entries {
		if err := rs.putInPlace(e); err != nil {
			return fmt.Errorf("finish the restore of %s: %w", e.Name(), err)
		}
	}
	if err := os.Remove(rs.replacingDir()); err != nil {
		return err
	}
	return rs.host.SyncFS(rs.dir)
}

// putInPlace moves an entry of replacingDir into the writable copy. An empty file only takes its
// predecessor away.
func (rs *restorer) putInPlace(e fs.DirEntry) error {
	staged := filepath.Join(rs.replacingDir(), e.Name())
	place := filepath.Join(rs.live(), e.Name())
	info, err := e.Info()
	if err := errors.Join(err, rs.host.SyncDir(rs.live())); err != nil { // the renames before must not be lost alone
		return err
	}
	err = os.Rename(place, filepath.Join(rs.replacementDir(), e.Name()))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !info.IsDir() && info.Size() == 0 {
		return os.Remove(staged)
	}
	return os.Rename(staged, place)
}

// removeUnfinished deletes what an interrupted restore or import has left, also on a former primary.
// The lock is held.
func (rs *restorer) removeUnfinished() error {
	if !rs.dataset.isServing() {
		return rs.downloads.removeAbandonedDownload()
	}
	return errors.Join(rs.finishReplacement(), rs.downloads.removeAbandonedDownload(), os.RemoveAll(rs.replacementDir()),
		volume.RemoveAbandoned(rs.replicator.store, rs.live()))
}
