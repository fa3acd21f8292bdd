package replicator

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// ownerOf returns the dataset whose latest order has a volume; nil: there is none.
func (k *replicator) ownerOf(volume string) *dataset {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(k.datasets)) {
		if d := k.datasets[name]; slices.Contains(d.next.Load().GetVolumes(), volume) {
			return d
		}
	}
	return nil
}

// linkedDisk returns the directory of the dataset into which a volume's name leads; nil: none.
func (k *replicator) linkedDisk(volume string) *layout {
	if target, pooled := k.store.Volumes().Pooled(volume); pooled {
		return &layout{host: k.host, dir: filepath.Dir(filepath.Dir(target))}
	}
	return nil
}

// yields says that a volume's name leads into another dataset, which has staged it or has it by now.
func (vl *volumeLinks) yields(volume string) bool {
	to := vl.replicator.linkedDisk(volume)
	if to == nil || to.dir == vl.dir {
		return false
	}
	other := vl.replicator.find(filepath.Base(to.dir))
	if other == nil {
		return false
	}
	if vl.dataset.appliedOrder().isRestored() { // the link is newer than the order
		return true
	}
	o := other.next.Load()
	return slices.Contains(o.GetVolumes(), volume) || slices.Contains(o.GetJoining(), volume) && to.hasCopyOf(volume)
}

// relink makes a volume's link lead into a dataset, in one step.
func (k *replicator) relink(volume string, to *layout) error {
	entry := k.store.Volumes().Entry(volume)
	next := k.store.Volumes().Entry(".link")
	k.linking.Lock()
	err := os.RemoveAll(next)
	if err == nil {
		err = os.Symlink(filepath.Join(to.live(), volume), next)
	}
	if err == nil {
		err = os.Rename(next, entry)
	}
	k.linking.Unlock()
	if err != nil {
		return err
	}
	return k.host.SyncDir(filepath.Dir(entry)) // without the link, a container would get a new, empty volume
}

// changeStamp returns a number that differs after any change in a tree.
func changeStamp(dir string) (stamp int64, err error) {
	err = filepath.Walk(dir+"/", func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			stamp += info.Size() + info.Sys().(*syscall.Stat_t).Ctim.Nano()
		}
		return err
	})
	return stamp, err
}

// fetch gives a new primary a volume that had joined after its newest snapshot, from its copy of the
// volume's former dataset. An operator has accepted that this is of another instant, or missing.
func (vl *volumeLinks) fetch(volume string) error {
	source := vl.replicator.find(vl.dataset.appliedOrder().Sources[volume])
	whole := exists(filepath.Join(vl.live(), volume)) || vl.linked(volume) && exists(vl.coming(volume))
	if source == nil || whole {
		return nil
	}
	if err := vl.replicator.checkNoContainer(volume); err != nil {
		return err
	}
	if !source.mu.TryLock() { // it may be waiting for this dataset's lock
		return errors.New("its former copy is busy")
	}
	defer source.mu.Unlock()
	if err := source.load(); err != nil {
		return err
	}
	from := filepath.Join(source.newestData(), volume)
	part := vl.coming(".part")
	if !exists(from) {
		return nil
	}
	if err := errors.Join(vl.replicator.relink(volume, &source.layout), os.RemoveAll(part),
		os.RemoveAll(vl.coming(volume))); err != nil {
		return err
	}
	if err := vl.copyFromDataset(from, part); err != nil {
		return err
	}
	return errors.Join(os.Rename(part, filepath.Join(vl.live(), volume)), vl.host.SyncFS(vl.dir))
}

// copyFromDataset copies a volume with the name that its backups carry. The copy shares its blocks.
func (vl *volumeLinks) copyFromDataset(from, to string) error {
	if err := vl.host.CopyTree(from, to); err != nil {
		return err
	}
	root, volume := filepath.Split(from)
	files := []string{vl.historyFile(volume), vl.firstHistoryFile()}
	if entries, _ := os.ReadDir(from); len(entries) == 0 { // see hasHadData
		files = files[:1]
	}
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(root, filepath.Base(file)))
		if err == nil {
			return errors.Join(vl.host.WriteSync(vl.live(), vl.historyFile(volume), text), vl.host.SyncFS(to))
		} else if !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return vl.host.SyncFS(to)
}
