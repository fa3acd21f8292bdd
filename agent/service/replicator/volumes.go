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

// linked says whether a volume's name leads into this dataset.
func (d *dataset) linked(volume string) bool {
	target, _ := d.replicator.store.Volumes().Pooled(volume)
	return target == filepath.Join(d.live(), volume)
}

// link makes a volume's name lead into the dataset. It replaces an empty directory, or a link into a
// dataset that the volume has left, and nothing else.
func (d *dataset) link(volume string) error {
	if d.linked(volume) || d.yields(volume) {
		return nil
	}
	if d.replicator.linkedDisk(volume) != nil {
		return d.replicator.relink(volume, d)
	}
	entry := d.replicator.store.Volumes().Entry(volume)
	if err := os.MkdirAll(filepath.Dir(entry), 0o700); err != nil {
		return err
	}
	if err := unix.Rmdir(entry); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this machine has another volume of that name; export it if you need it, and remove it there: nsrun volume rm %s", volume)
	}
	if err := os.Symlink(filepath.Join(d.live(), volume), entry); err != nil {
		return err
	}
	return d.host.SyncDir(filepath.Dir(entry)) // without the link, a container would get a new, empty volume
}

func (d *dataset) unlink(volume string) (err error) {
	entry := d.replicator.store.Volumes().Entry(volume)
	d.replicator.linking.Lock()
	linked := d.linked(volume)
	if linked {
		err = os.Remove(entry)
	}
	d.replicator.linking.Unlock()
	if !linked || err != nil {
		return err
	}
	return d.host.SyncDir(filepath.Dir(entry))
}

// adopt gives a volume its directory in the writable copy, with the data that it has had outside
// the pool. The exchange of the plain directory for the link is the step that counts: before it
// the copy is begun again, and after it the copy is whole.
func (d *dataset) adopt(volume string, p host.Pool) error {
	entry := d.replicator.store.Volumes().Entry(volume)
	dir := filepath.Join(d.live(), volume)
	coming, former := d.coming(volume), d.former(volume)
	if d.yields(volume) {
		return nil
	}
	if err := d.fetch(volume); err != nil {
		return err
	}
	if err := d.bringInState(volume, p); err != nil {
		return err
	}
	outside := !d.linked(volume) && exists(entry) && d.order.Sources[volume] == ""
	if outside && !exists(dir) {
		if err := d.bringIn(volume, p); err != nil {
			return err
		}
	}
	if err := d.link(volume); err != nil {
		return err
	}
	if exists(coming) && !exists(dir) {
		if err := d.host.SyncFS(filepath.Dir(entry)); err != nil { // after a crash, the link may not be on the disk yet
			return err
		}
		if err := errors.Join(os.Rename(coming, dir), d.host.SyncFS(d.dir)); err != nil {
			return err
		}
	}
	if info, err := os.Lstat(dir); err == nil && !info.IsDir() { // a link from another machine could lead anywhere
		return fmt.Errorf("%s is not a directory", dir)
	}
	d.removeCopiedState(volume)
	return errors.Join(os.MkdirAll(dir, 0o755), os.RemoveAll(former))
}

// bringIn copies a volume from where its name leads, and then makes the name lead into the dataset.
func (d *dataset) bringIn(volume string, p host.Pool) error {
	entry := d.replicator.store.Volumes().Entry(volume)
	coming := d.coming(volume)
	if err := errors.Join(os.RemoveAll(coming), os.RemoveAll(d.former(volume)), d.checkAdoptable(volume)); err != nil {
		return err
	}
	stamp, err := changeStamp(entry)
	if err != nil {
		return err
	}
	if from, pooled := d.replicator.store.Volumes().Pooled(volume); pooled {
		err = d.copyFromDataset(from, coming)
	} else {
		err = d.copyIn(p, entry, coming)
	}
	if err == nil {
		err = d.exchangeForLink(volume, stamp)
	}
	if err != nil && !d.linked(volume) {
		return errors.Join(err, os.RemoveAll(coming))
	}
	return errors.Join(err, d.host.SyncFS(filepath.Dir(entry)))
}

var errStaysPlain = errors.New("it could not be put into the pool, and stays a plain directory")

// checkAdoptable says why a plain directory must stay one for now.
func (d *dataset) checkAdoptable(volume string) error {
	if d.next.Load().GetUnwanted() && d.replicator.linkedDisk(volume) == nil {
		return errStaysPlain
	}
	if info, err := d.replicator.store.Volumes().Info(volume); err != nil || len(info.Options) > 0 {
		return cmp.Or(err, errors.New("it mounts another file system, which can't be put into the pool; take Copies= and Backup= out"))
	}
	return d.replicator.checkNoContainer(volume)
}

// exchangeForLink leaves a plain directory at d.former. The store's lock keeps containers from
// starting meanwhile.
func (d *dataset) exchangeForLink(volume string, stamp int64) error {
	unlock, err := d.replicator.store.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := d.checkAdoptable(volume); err != nil {
		return err
	}
	entry := d.replicator.store.Volumes().Entry(volume)
	if now, err := changeStamp(entry); err != nil || now != stamp { // as by a timer's job
		return cmp.Or(err, errors.New("it was written to while it was copied"))
	}
	if d.replicator.linkedDisk(volume) != nil {
		return d.replicator.relink(volume, d)
	}
	former := d.former(volume)
	if err := os.Symlink(filepath.Join(d.live(), volume), former); err != nil {
		return err
	}
	return os.NewSyscallError("replace it with a link",
		unix.Renameat2(unix.AT_FDCWD, former, unix.AT_FDCWD, entry, unix.RENAME_EXCHANGE))
}

func (d *dataset) copyIn(p host.Pool, from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err == nil {
		err = p.Reserve(store.DiskBytes(from))
	}
	if err == nil {
		err = d.host.CopyTree(from, to)
	}
	if err != nil {
		return err
	}
	return d.host.SyncFS(to)
}

// checkNoContainer returns an error if a running container has one of the volumes, also one that
// the cluster doesn't know.
func (k *replicator) checkNoContainer(volumes ...string) error {
	return k.checkContainers(volumes, func(*store.Container) bool { return true })
}

func (k *replicator) checkContainers(volumes []string, counts func(*store.Container) bool) error {
	all, err := k.host.Containers()
	var inUse inUseError
	for _, c := range all {
		if c.Live != nil && counts(c) && slices.ContainsFunc(c.Volumes, func(v store.Volume) bool { return slices.Contains(volumes, v.Name) }) {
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

// blockers returns the units whose containers have kept the last order from being carried out.
func (d *dataset) blockers() []string {
	var inUse *inUseError
	if errors.As(d.failed, &inUse) {
		return inUse.units
	}
	return nil
}
