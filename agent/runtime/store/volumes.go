package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// NamedVolume is a volume that nsrun keeps by a name.
type NamedVolume struct {
	Name  string
	Dir   string
	Users []string // containers that have it, running or not
	VolumeInfo
	Unreadable error // why VolumeInfo is not known
}

// VolumeDir is where the files of a named volume are, or would be.
func (d *Dir) VolumeDir(name string) string {
	if dir, pooled := d.Pooled(name); pooled {
		return dir
	}
	return d.volume(name)
}

func (d *Dir) volume(name string) string { return filepath.Join(d.data, "volumes", name) }

// Volumes lists the named volumes, those without a name of their own among them,
// in the order of their names.
func (d *Dir) Volumes() ([]NamedVolume, error) {
	entries, err := os.ReadDir(filepath.Join(d.data, "volumes"))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", err)
	}
	all, err := d.List()
	if err != nil {
		return nil, err
	}
	var list []NamedVolume
	for _, e := range entries {
		if ValidName(e.Name()) && (e.Type() != fs.ModeSymlink || d.standsBy(e.Name()) == nil) {
			v := NamedVolume{Name: e.Name(), Dir: d.VolumeDir(e.Name())}
			v.VolumeInfo, v.Unreadable = d.VolumeInfo(v.Name)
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

// RemoveVolume deletes a volume and what is in it. One that a container has is
// an error, as in docker.
func (d *Dir) RemoveVolume(name string) error {
	if !ValidName(name) {
		return fmt.Errorf("%s: %w", name, ErrNoVolume)
	}
	if _, pooled := d.Pooled(name); pooled {
		return fmt.Errorf("%s: it is replicated; to remove all its copies: clusterctl volume rm %[1]s", name)
	}
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	c, err := d.holder(name, "")
	switch {
	case err != nil:
	case c != nil:
		err = fmt.Errorf("%s: container %s uses it; remove that container first: nsrun rm %s", name, c.Name, c.Name)
	default:
		err = d.dropVolume(name)
	}
	unlock()
	trashErr := d.EmptyTrash()
	if err == nil {
		err = errors.Join(d.syncVolumeNames(), atomicfile.SyncDir(d.Path("trash")))
	}
	return errors.Join(err, trashErr)
}

// syncVolumeNames makes the creation and the removal of volumes survive a power cut.
func (d *Dir) syncVolumeNames() error { return atomicfile.SyncDir(d.volume("")) }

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

// holder returns a container that has a volume, nil if there is none; the
// container whose id is the argument but is ignored. The lock is held.
func (d *Dir) holder(name, but string) (*Container, error) {
	all, err := d.List()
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

// dropVolume moves a volume to the trash. The lock is held.
func (d *Dir) dropVolume(name string) error {
	d.ForgetSeed(name)
	for isMount(d.volume(name)) { // what is mounted there isn't ours to delete; two starts may both have mounted it
		if err := unix.Unmount(d.volume(name), unix.MNT_DETACH); err != nil {
			return fmt.Errorf("remove volume %s: unmount it: %w", name, err)
		}
	}
	err := unix.Rename(d.volume(name), filepath.Join(d.data, "trash", "volume."+name+"."+NewID()[:12]))
	if errors.Is(err, unix.EXDEV) { // volumes have a disk of their own
		if _, err = os.Lstat(d.volume(name)); err == nil {
			err = RemoveTree(d.volume(name))
		}
	}
	if errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("%s: %w", name, ErrNoVolume)
	}
	if err == nil {
		err = os.RemoveAll(filling(d.volume(name))) // left by a start that was killed
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(d.infoFile(name)), os.RemoveAll(d.shippedFile(name)))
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
func (d *Dir) dropUnnamed(c *Container, all bool) error {
	for _, v := range c.Volumes {
		if !v.Made || !all && !v.OfImage {
			continue
		}
		other, err := d.holder(v.Name, c.ID)
		if err == nil && other == nil {
			err = d.dropVolume(v.Name)
		}
		if err != nil && !errors.Is(err, ErrNoVolume) {
			return err
		}
	}
	return nil
}

// MakeVolumes makes the volumes that are a container's own. Its record names them
// by then: whatever happens to us, removing the container removes them.
func (d *Dir) MakeVolumes(volumes []Volume) error {
	for _, v := range volumes {
		if v.Made {
			if _, err := d.Volume(v.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

// RemoveAll is Remove, and deletes all volumes that were made for the container.
func (d *Dir) RemoveAll(name string) error {
	if c, err := d.Get(name); err == nil {
		name = c.Name
	}
	return d.removeWith(name, true)
}

// OwnBytes is how much a container's own files take, besides its image.
func (d *Dir) OwnBytes(name string) int64 {
	if c, err := d.Read(name); err == nil && c.KeptLayer != "" {
		return DiskBytes(c.KeptLayer)
	}
	return DiskBytes(filepath.Join(d.Container(name), "upper"))
}

// DiskBytes is how much is in a directory, as far as it can be read.
func DiskBytes(dir string) (total int64) {
	_ = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error { // it returns no error
		if err != nil {
			return nil
		}
		if info, err := e.Info(); err == nil && !e.IsDir() {
			if st, ok := info.Sys().(*syscall.Stat_t); ok {
				total += st.Blocks * 512
			}
		}
		return nil
	})
	return total
}
