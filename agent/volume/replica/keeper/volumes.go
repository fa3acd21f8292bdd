package keeper

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/volume/replica/pool"
)

// linked says whether a volume's name leads into this dataset.
func (d *dataset) linked(volume string) bool {
	target, _ := d.keeper.store.Pooled(volume)
	return target == filepath.Join(d.live(), volume)
}

// link makes a volume's name lead into the dataset. It replaces an empty directory, and nothing else.
func (d *dataset) link(volume string) error {
	if d.linked(volume) {
		return nil
	}
	entry := d.keeper.store.VolumeEntry(volume)
	if err := os.MkdirAll(filepath.Dir(entry), 0o700); err != nil {
		return err
	}
	if err := unix.Rmdir(entry); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("this machine has another volume of that name; export it if you need it, and remove it there: nsrun volume rm %s", volume)
	}
	if err := os.Symlink(filepath.Join(d.live(), volume), entry); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(entry)) // without the link, a container would get a new, empty volume
}

func (d *dataset) unlink(volume string) error {
	if !d.linked(volume) {
		return nil
	}
	return atomicfile.Remove(d.keeper.store.VolumeEntry(volume))
}

// adopt gives a volume its directory in the writable copy, with the data that it has had outside
// the pool. The exchange of the plain directory for the link is the step that counts: before it
// the copy is begun again, and after it the copy is whole.
func (d *dataset) adopt(volume string, p *pool.Pool) error {
	entry, dir := d.keeper.store.VolumeEntry(volume), filepath.Join(d.live(), volume)
	coming, former := filepath.Join(d.live(), ".adopting."+volume), d.keeper.store.VolumeEntry(".adopted."+volume)
	if !d.linked(volume) && !exists(dir) && exists(entry) {
		if err := errors.Join(os.RemoveAll(coming), os.RemoveAll(former), d.checkAdoptable(volume)); err != nil {
			return err
		}
		if err := copyIn(p, entry, coming); err != nil {
			return errors.Join(err, os.RemoveAll(coming))
		}
		if err := d.exchangeForLink(volume, former); err != nil {
			return errors.Join(err, os.RemoveAll(coming))
		}
		if err := atomicfile.SyncFS(filepath.Dir(entry)); err != nil {
			return err
		}
	}
	if err := d.link(volume); err != nil {
		return err
	}
	if exists(coming) {
		if err := errors.Join(os.Rename(coming, dir), atomicfile.SyncFS(d.dir)); err != nil {
			return err
		}
	}
	if info, err := os.Lstat(dir); err == nil && !info.IsDir() { // a link from another machine could lead anywhere
		return fmt.Errorf("%s is not a directory", dir)
	}
	return errors.Join(os.MkdirAll(dir, 0o755), os.RemoveAll(former))
}

var errStaysPlain = errors.New("it could not be put into the pool, and stays a plain directory")

// checkAdoptable says why a plain directory must stay one for now.
func (d *dataset) checkAdoptable(volume string) error {
	if d.next.Load().GetUnwanted() {
		return errStaysPlain
	}
	if info, err := d.keeper.store.VolumeInfo(volume); err != nil || len(info.Options) > 0 {
		return cmp.Or(err, errors.New("it mounts another file system, which can't be put into the pool; take Copies= and Backup= out"))
	}
	return d.keeper.checkNoContainer(volume)
}

// exchangeForLink leaves the plain directory at former. The store's lock keeps containers from
// starting meanwhile.
func (d *dataset) exchangeForLink(volume, former string) error {
	unlock, err := d.keeper.store.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	if err := d.checkAdoptable(volume); err != nil {
		return err
	}
	if err := os.Symlink(filepath.Join(d.live(), volume), former); err != nil {
		return err
	}
	return os.NewSyscallError("replace it with a link", unix.Renameat2(unix.AT_FDCWD, former, unix.AT_FDCWD, d.keeper.store.VolumeEntry(volume), unix.RENAME_EXCHANGE))
}

func copyIn(p *pool.Pool, from, to string) error {
	from, err := filepath.EvalSymlinks(from)
	if err == nil {
		err = p.Reserve(store.DiskBytes(from))
	}
	if err == nil {
		err = pool.CopyTree(from, to)
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncFS(to)
}

// checkNoContainer returns an error if a running container has one of the volumes, also one that
// the cluster doesn't know.
func (k *keeper) checkNoContainer(volumes ...string) error {
	return k.checkContainers(volumes, func(*store.Container) bool { return true })
}

func (k *keeper) checkContainers(volumes []string, counts func(*store.Container) bool) error {
	all, err := k.store.List()
	for _, c := range all {
		if c.Live != nil && counts(c) && slices.ContainsFunc(c.Volumes, func(v store.Volume) bool { return slices.Contains(volumes, v.Name) }) {
			return fmt.Errorf("container %s uses it; stop that for a moment", c.Name)
		}
	}
	return err
}
