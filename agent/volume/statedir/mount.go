package statedir

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit"
)

// Mounter is the template of the services that hold the mounts.
const Mounter unit.Name = "cluster-state@.service"

// Mount is a volume in the place of a directory.
type Mount struct {
	Volume  string
	Private bool // its units have DynamicUser=
}

const privateSuffix = ":private"

// ParseMount reads the instance of a [Mounter].
func ParseMount(instance string) Mount {
	volume, private := strings.CutSuffix(instance, privateSuffix)
	return Mount{Volume: volume, Private: private}
}

// Unit is the service that holds the mount.
func (m Mount) Unit() unit.Name {
	if m.Private {
		return Mounter.InstanceOf(m.Volume + privateSuffix)
	}
	return Mounter.InstanceOf(m.Volume)
}

// point is where a volume is mounted.
func (d Dirs) point(m Mount) string {
	p, _ := d.placesOf(m.Volume)
	if m.Private {
		return p.private
	}
	return p.public
}

// Attach mounts a volume. It never makes one: a unit would start without its data. It returns the new
// names of the earlier data that was in the way.
func (d Dirs) Attach(volumes *store.Dir, m Mount) (kept []string, err error) {
	if err := volumes.VolumeLocks().CheckUnlocked(m.Volume); err != nil {
		return nil, err
	}
	if d.isStillDirectory(volumes, m.Volume) {
		return nil, nil
	}
	source := volumes.Volumes().Dir(m.Volume)
	if _, err := os.Stat(source); err != nil {
		return nil, fmt.Errorf("use volume %s: this machine does not hold it; see clusterctl volume list", m.Volume)
	}
	if other := (Mount{Volume: m.Volume, Private: !m.Private}); d.isActive(other.Unit()) && isMountPoint(d.point(other)) {
		return nil, fmt.Errorf("use volume %s: its units differ in DynamicUser=; give them all the same", m.Volume)
	}
	point, kept, err := d.prepare(m)
	if err == nil {
		err = os.MkdirAll(point, 0o700)
	}
	if err == nil {
		err = unix.Mount(source, point, "", unix.MS_BIND, "")
	}
	if err != nil {
		return kept, fmt.Errorf("mount volume %s at %s: %w", m.Volume, d.point(m), err)
	}
	volumes.Volumes().ForgetSeed(m.Volume)
	return kept, nil
}

// isStillDirectory says that a directory has not become a volume, as when Copies= is rolled back
// because its data did not fit into the pool. If the place of all volumes is missing, nobody can tell.
func (d Dirs) isStillDirectory(volumes *store.Dir, volume string) bool {
	_, noPlace := os.Stat(volumes.Volumes().Entry(""))
	_, noVolume := os.Lstat(volumes.Volumes().Entry(volume))
	if noPlace != nil || !errors.Is(noVolume, os.ErrNotExist) {
		return false
	}
	dir, notOnlyDirectory := d.Find(volume)
	return dir != "" || notOnlyDirectory != nil
}

// Detach undoes [Dirs.Attach]. It leaves no empty directory, which would look like lost data.
func (d Dirs) Detach(volumes *store.Dir, m Mount) error {
	point := d.point(m)
	if !isMountPoint(point) || d.isStillDirectory(volumes, m.Volume) {
		return nil
	}
	if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		return fmt.Errorf("unmount volume %s from %s: %w", m.Volume, point, err)
	}
	if isMountPoint(point) { // the machine's own
		return nil
	}
	p, _ := d.placesOf(m.Volume)
	return errors.Join(os.Remove(point), p.unlink())
}

func isMountPoint(path string) bool {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &st)
	return err == nil && st.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0
}
