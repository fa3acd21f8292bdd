package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Volumes are the volumes of a [Dir]: their directories, or links into the pool, and the records beside them.
type Volumes struct{ dir *Dir }

// Volumes returns the machine's volumes.
func (d *Dir) Volumes() Volumes { return Volumes{dir: d} }

// NamedVolume is a volume that nsrun keeps by a name.
type NamedVolume struct {
	Name  string
	Dir   string
	Users []string // containers that have it, running or not
	VolumeInfo
	Unreadable error // why VolumeInfo is not known
}

// Dir is where the files of a named volume are, or would be.
func (vs Volumes) Dir(name string) string {
	if dir, pooled := vs.Pooled(name); pooled {
		return dir
	}
	return vs.Entry(name)
}

// Entry is a volume's own name in the file system: its directory, or its link into the pool.
func (vs Volumes) Entry(name string) string { return filepath.Join(vs.dir.data, "volumes", name) }

// Ensure returns the directory of a named volume, made when it isn't there, and mounts
// on it what its options say.
func (vs Volumes) Ensure(name string) (string, error) {
	dir := vs.Entry(name)
	isNew := !Anonymous(name) && unix.Access(dir, unix.F_OK) != nil
	err := vs.MakeRoot()
	if err == nil && isNew {
		err = vs.forgetOrigin(name)
	}
	if err == nil {
		err = os.MkdirAll(dir, 0o755)
	}
	if err == nil && isNew { // the cluster will look for it on this machine
		err = vs.syncNames()
	}
	if err != nil {
		if why := vs.standsBy(name); why != nil {
			return "", why
		}
		return "", fmt.Errorf("make volume %s: %w", name, err)
	}
	return dir, vs.mount(name)
}

// MakeRoot makes the directory of all volumes, and closes it to other users: root in a
// container can leave a setuid program of the machine's root in a volume.
func (vs Volumes) MakeRoot() error {
	info, err := os.Stat(vs.Entry(""))
	switch {
	case err != nil:
		return os.MkdirAll(vs.Entry(""), 0o700)
	case info.Mode()&0o077 == 0:
		return nil
	}
	err = os.Chmod(vs.Entry(""), 0o700)
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.EROFS) {
		return nil // as on NFS with root_squash, where no container can make a file of root
	}
	return err
}

// List lists the named volumes, those without a name of their own among them,
// in the order of their names.
func (vs Volumes) List() ([]NamedVolume, error) {
	entries, err := os.ReadDir(filepath.Join(vs.dir.data, "volumes"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	all, err := vs.dir.List()
	if err != nil {
		return nil, err
	}
	var list []NamedVolume
	for _, e := range entries {
		if ValidName(e.Name()) && (e.Type() != fs.ModeSymlink || vs.standsBy(e.Name()) == nil) {
			v := NamedVolume{Name: e.Name(), Dir: vs.Dir(e.Name())}
			v.VolumeInfo, v.Unreadable = vs.Info(v.Name)
			for _, c := range all {
				if slices.ContainsFunc(c.Volumes, func(of Volume) bool { return of.Name == v.Name }) {
					v.Users = append(v.Users, c.Name)
				}
			}
			list = append(list, v)
		}
	}
	return list, nil
}

// ErrNoVolume says that there is no volume of that name.
var ErrNoVolume = errors.New("no such volume")

// Remove deletes a volume and what is in it. One that a container has is
// an error, as in docker.
func (vs Volumes) Remove(name string) error {
	if !ValidName(name) {
		return fmt.Errorf("%s: %w", name, ErrNoVolume)
	}
	if _, pooled := vs.Pooled(name); pooled {
		return fmt.Errorf("%s: it is replicated; to remove all its copies: clusterctl volume rm %[1]s", name)
	}
	unlock, err := vs.dir.Lock()
	if err != nil {
		return err
	}
	c, err := vs.user(name, "")
	switch {
	case err != nil:
	case c != nil:
		err = fmt.Errorf("%s: container %s uses it; remove that container first: nsrun rm %s", name, c.Name, c.Name)
	default:
		err = vs.drop(name)
	}
	unlock()
	trashErr := vs.dir.EmptyTrash()
	if err == nil {
		err = errors.Join(vs.syncNames(), atomicfile.SyncDir(vs.dir.Path("trash")))
	}
	return errors.Join(err, trashErr)
}

// syncNames makes the creation and the removal of volumes survive a power cut.
func (vs Volumes) syncNames() error { return atomicfile.SyncDir(vs.Entry("")) }

// SyncVolumes waits until all that a container has written to these volumes is on the disk.
// Volumes that were made for the container alone are left out.
func SyncVolumes(volumes []Volume) error {
	for _, v := range volumes {
		if v.ReadOnly || v.Made {
			continue
		}
		// Without root, a source may be closed to us, as it was to the container.
		if err := atomicfile.SyncFS(v.Source); err != nil && !errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%s: %w; what the program wrote there may be lost", v.Flag(), err)
		}
	}
	return nil
}

// user returns a container that has a volume, nil if there is none; the
// container whose id is the argument but is ignored. The lock is held.
func (vs Volumes) user(name, but string) (*Container, error) {
	all, err := vs.dir.List()
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if c.ID != but && slices.ContainsFunc(c.Volumes, func(v Volume) bool { return v.Name == name }) {
			return c, nil
		}
	}
	return nil, nil
}

// drop moves a volume to the trash. The lock is held.
func (vs Volumes) drop(name string) error {
	vs.ForgetSeed(name)
	for isMount(vs.Entry(name)) { // what is mounted there isn't ours to delete; two starts may both have mounted it
		if err := unix.Unmount(vs.Entry(name), unix.MNT_DETACH); err != nil {
			return fmt.Errorf("remove volume %s: unmount it: %w", name, err)
		}
	}
	err := unix.Rename(vs.Entry(name), filepath.Join(vs.dir.data, "trash", "volume."+name+"."+NewID()[:12]))
	if errors.Is(err, unix.EXDEV) { // volumes have a disk of their own
		if _, err = os.Lstat(vs.Entry(name)); err == nil {
			err = RemoveTree(vs.Entry(name))
		}
	}
	if errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%s: %w", name, ErrNoVolume)
	}
	if err == nil {
		err = os.RemoveAll(filling(vs.Entry(name))) // left by a start that was killed
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(vs.infoFile(name)), os.RemoveAll(vs.shippedFile(name)))
	}
	if err != nil {
		return fmt.Errorf("remove volume %s: %w", name, err)
	}
	return nil
}

// Anonymous reports whether a volume's name is one that nsrun made up.
func Anonymous(name string) bool {
	return len(name) == IDLength && strings.Trim(name, "0123456789abcdef") == ""
}

// dropUnnamed deletes the volumes that were made for a container which is about
// to go: with all, every one; otherwise those its image asked for. What another
// container has stays. The lock is held.
func (vs Volumes) dropUnnamed(c *Container, all bool) error {
	for _, v := range c.Volumes {
		if !v.Made || !all && !v.OfImage {
			continue
		}
		other, err := vs.user(v.Name, c.ID)
		if err == nil && other == nil {
			err = vs.drop(v.Name)
		}
		if err != nil && !errors.Is(err, ErrNoVolume) {
			return err
		}
	}
	return nil
}

// MakeOwn makes the volumes that are a container's own. Its record names them
// by then: whatever happens to us, removing the container removes them.
func (vs Volumes) MakeOwn(volumes []Volume) error {
	for _, v := range volumes {
		if v.Made {
			if _, err := vs.Ensure(v.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
