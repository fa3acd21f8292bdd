package replicator

import (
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
func (k *replicator) linkedDisk(volume string) *disk {
	if target, pooled := k.store.Volumes().Pooled(volume); pooled {
		return &disk{host: k.host, dir: filepath.Dir(filepath.Dir(target))}
	}
	return nil
}

// yields says that a volume's name leads into another dataset, which has staged it or has it by now.
func (d *dataset) yields(volume string) bool {
	to := d.replicator.linkedDisk(volume)
	if to == nil || to.dir == d.dir {
		return false
	}
	other := d.replicator.find(filepath.Base(to.dir))
	if other == nil {
		return false
	}
	if d.order.isRestored() { // the link is newer than the order
		return true
	}
	o := other.next.Load()
	return slices.Contains(o.GetVolumes(), volume) || slices.Contains(o.GetJoining(), volume) && to.hasCopyOf(volume)
}

// relink makes a volume's link lead into a dataset, in one step.
func (k *replicator) relink(volume string, to *dataset) error {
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
