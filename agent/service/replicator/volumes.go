package replicator

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
)

// volumeLinks connects volumes to a dataset. Containers find a volume by its name in the machine's
// directory of volumes; for a replicated volume, that name is a symbolic link into the writable replica.
// The methods need the dataset's lock.
type volumeLinks struct {
	*datasetEnv
	layout
	dataset datasetView
}

// link makes a volume's name lead into the dataset. It replaces an empty directory, or a link into a
// dataset that the volume has left, and nothing else.
func (vl *volumeLinks) link(volume string) error {
	if vl.linked(volume) || vl.yields(volume) {
		return nil
	}
	if vl.replicator.linkedDisk(volume) != nil {
		return vl.replicator.relink(volume, &vl.layout)
	}
	entry := vl.replicator.store.Volumes().Entry(volume)
	if err := os.MkdirAll(filepath.Dir(entry), 0o700); err != nil {
		return err
	}
	if err := unix.Rmdir(entry); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this machine has another volume of that name; export it if you need it, and remove it there: nsrun volume rm %s", volume)
	}
	if err := os.Symlink(filepath.Join(vl.live(), volume), entry); err != nil {
		return err
	}
	return vl.host.SyncDir(filepath.Dir(entry)) // without the link, a container would get a new, empty volume
}

func (vl *volumeLinks) unlink(volume string) (err error) {
	entry := vl.replicator.store.Volumes().Entry(volume)
	vl.replicator.linking.Lock()
	linked := vl.linked(volume)
	if linked {
		err = os.Remove(entry)
	}
	vl.replicator.linking.Unlock()
	if !linked || err != nil {
		return err
	}
	return vl.host.SyncDir(filepath.Dir(entry))
}

// adopt gives a volume its directory in the writable copy, with the data that it has had outside
// the pool. The exchange of the plain directory for the link is the step that counts: before it
// the copy is begun again, and after it the copy is whole.
func (vl *volumeLinks) adopt(volume string, p host.Pool) error {
	entry := vl.replicator.store.Volumes().Entry(volume)
	dir := filepath.Join(vl.live(), volume)
	coming := vl.coming(volume)
	former := vl.former(volume)
	if vl.yields(volume) {
		return nil
	}
	if err := vl.fetch(volume); err != nil {
		return err
	}
	if err := vl.bringInState(volume, p); err != nil {
		return err
	}
	outside := !vl.linked(volume) && exists(entry) && vl.dataset.appliedOrder().Sources[volume] == ""
	if outside && !exists(dir) {
		if err := vl.bringIn(volume, p); err != nil {
			return err
		}
	}
	if err := vl.link(volume); err != nil {
		return err
	}
	if exists(coming) && !exists(dir) {
		if err := vl.host.SyncFS(filepath.Dir(entry)); err != nil { // after a crash, the link may not be on the disk yet
			return err
		}
		if err := errors.Join(os.Rename(coming, dir), vl.host.SyncFS(vl.dir)); err != nil {
			return err
		}
	}
	if info, err := os.Lstat(dir); err == nil && !info.IsDir() { // a link from another machine could lead anywhere
		return fmt.Errorf("%s is not a directory", dir)
	}
	vl.removeCopiedState(volume)
	return errors.Join(os.MkdirAll(dir, 0o755), os.RemoveAll(former))
}

// bringIn copies a volume from where its name leads, and then makes the name lead into the dataset.
func (vl *volumeLinks) bringIn(volume string, p host.Pool) error {
	entry := vl.replicator.store.Volumes().Entry(volume)
	coming := vl.coming(volume)
	if err := errors.Join(os.RemoveAll(coming), os.RemoveAll(vl.former(volume)), vl.checkAdoptable(volume)); err != nil {
		return err
	}
	stamp, err := changeStamp(entry)
	if err != nil {
		return err
	}
	if from, pooled := vl.replicator.store.Volumes().Pooled(volume); pooled {
		err = vl.copyFromDataset(from, coming)
	} else {
		err = vl.copyIn(p, entry, coming)
	}
	if err == nil {
		err = vl.exchangeForLink(volume, stamp)
	}
	if err != nil && !vl.linked(volume) {
		return errors.Join(err, os.RemoveAll(coming))
	}
	return errors.Join(err, vl.host.SyncFS(filepath.Dir(entry)))
}

var errStaysPlain = errors.New("it could not be put into the pool, and stays a plain directory")

// former is a volume's plain directory after the link has taken its place.
func (vl *volumeLinks) former(volume string) string {
	return vl.replicator.store.Volumes().Entry(".adopted." + volume)
}

func (vl *volumeLinks) returnPlain(volume string) error {
	entry := vl.replicator.store.Volumes().Entry(volume)
	if err := unix.Renameat2(unix.AT_FDCWD, vl.former(volume), unix.AT_FDCWD, entry, unix.RENAME_EXCHANGE); err != nil {
		return fmt.Errorf("give volume %s its directory back: %w", volume, err)
	}
	return errors.Join(os.Remove(vl.former(volume)), vl.host.SyncFS(filepath.Dir(entry)))
}

// checkAdoptable says why a plain directory must stay one for now.
func (vl *volumeLinks) checkAdoptable(volume string) error {
	if vl.next.Load().GetUnwanted() && vl.replicator.linkedDisk(volume) == nil {
		return errStaysPlain
	}
	if info, err := vl.replicator.store.Volumes().Info(volume); err != nil || len(info.Options) > 0 {
		return cmp.Or(err, errors.New("it mounts another file system, which can't be put into the pool; take Copies= and Backup= out"))
	}
	return vl.replicator.checkNoContainer(volume)
}

// exchangeForLink leaves a plain directory at former's path. The store's lock keeps containers from
// starting meanwhile.
func (vl *volumeLinks) exchangeForLink(volume string, stamp int64) error {
	unlock, err := vl.replicator.store.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := vl.checkAdoptable(volume); err != nil {
		return err
	}
	// A timer's job may have run meanwhile.
	if now, err := changeStamp(vl.replicator.store.Volumes().Entry(volume)); err != nil || now != stamp {
		return cmp.Or(err, errors.New("it was written to while it was copied"))
	}
	if vl.replicator.linkedDisk(volume) != nil {
		return vl.replicator.relink(volume, &vl.layout)
	}
	former := vl.former(volume)
	if err := os.Symlink(filepath.Join(vl.live(), volume), former); err != nil {
		return err
	}
	return os.NewSyscallError("replace it with a link", unix.Renameat2(unix.AT_FDCWD, former, unix.AT_FDCWD,
		vl.replicator.store.Volumes().Entry(volume), unix.RENAME_EXCHANGE))
}

func (vl *volumeLinks) copyIn(p host.Pool, from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err == nil {
		err = p.Reserve(store.DiskBytes(from))
	}
	if err == nil {
		err = vl.host.CopyTree(from, to)
	}
	if err != nil {
		return err
	}
	return vl.host.SyncFS(to)
}

// checkNoContainer returns an error if a running container has one of the volumes, also one that
// the cluster doesn't know.
func (k *replicator) checkNoContainer(volumes ...string) error {
	return k.checkContainers(volumes, func(*store.Container) bool { return true })
}

func (k *replicator) checkContainers(volumes []string, counts func(*store.Container) bool) error {
	all, err := k.host.Containers()
	var inUse inUseError
	isNamed := func(v store.Volume) bool { return slices.Contains(volumes, v.Name) }
	for _, c := range all {
		if c.Live != nil && counts(c) && slices.ContainsFunc(c.Volumes, isNamed) {
			inUse.container = cmp.Or(inUse.container, c.Name)
			inUse.units = append(inUse.units, c.Unit)
		}
	}
	if len(inUse.units) > 0 {
		return &inUse
	}
	return err
}

// inUseError says that running containers have a volume.
type inUseError struct {
	container string   // the first of them
	units     []string // of each; empty for a container without a unit
}

func (e *inUseError) Error() string {
	if e.container == e.units[0] { // it has a StateDirectory=, and no container
		return e.container + " uses it; stop that for a moment"
	}
	return fmt.Sprintf("container %s uses it; stop that for a moment", e.container)
}
