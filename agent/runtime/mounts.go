package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/run"
)

// tree makes a detached copy of the mounts at source, private: what is mounted
// on one later is not on the other. With a user namespace the ids of its files
// are mapped into that, so that a file of uid 0 belongs to the container's root
// and to nobody else.
func tree(source string, userns int, attr uint64) (fd int, err error) {
	return treeAt(unix.AT_FDCWD, source, source, userns, attr, unix.MS_PRIVATE)
}

// resolvedTree is tree for a source that was resolved and found harmless: whoever
// owns a directory on the way may have put a link there since.
func resolvedTree(source string, userns int, attr uint64) (fd int, err error) {
	return resolvedTreeAs(source, userns, attr, unix.MS_PRIVATE)
}

// slaveTree is resolvedTree, but what is mounted below source later is below the
// copy, too; never the other way round.
func slaveTree(source string, userns int, attr uint64) (fd int, err error) {
	return resolvedTreeAs(source, userns, attr, unix.MS_SLAVE)
}

func resolvedTreeAs(source string, userns int, attr, propagation uint64) (fd int, err error) {
	at, err := unix.Openat2(unix.AT_FDCWD, source, &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_SYMLINKS,
	})
	if errors.Is(err, unix.ELOOP) {
		return -1, fmt.Errorf("take %s: the path was just replaced by a symbolic link; name the link's target", source)
	}
	if err != nil {
		return -1, fmt.Errorf("take %s: %w", source, err)
	}
	defer unix.Close(at)
	return treeAt(at, "", source, userns, attr, propagation)
}

// subTree is resolvedTree for a step with a SubPath.
func (s makeTree) subTree(source string, userns int, attr uint64) (fd int, err error) {
	at, _, err := store.OpenSubPath(source, s.SubPath)
	if err != nil {
		return -1, err
	}
	defer unix.Close(at)
	propagation := uint64(unix.MS_PRIVATE)
	if s.Slave {
		propagation = unix.MS_SLAVE
	}
	return treeAt(at, "", source, userns, attr, propagation)
}

// treeAt makes a detached copy of the mounts at a path below a directory, or
// with an empty path at the directory itself; source is what messages call it.
func treeAt(at int, file, source string, userns int, attr, propagation uint64) (fd int, err error) {
	flags := uint(unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC | unix.AT_RECURSIVE)
	if file == "" {
		flags |= unix.AT_EMPTY_PATH
	}
	fd, err = unix.OpenTree(at, file, flags)
	if err != nil {
		return -1, fmt.Errorf("take %s: %w", source, err)
	}
	// A copy joins the peers of its original, and systemd makes all of a
	// machine's mounts shared: what is mounted on one is mounted on the other. A
	// root that has peers can't even be pivoted to.
	set := unix.MountAttr{Attr_set: attr, Propagation: propagation}
	if userns >= 0 {
		set.Attr_set |= unix.MOUNT_ATTR_IDMAP
		set.Userns_fd = uint64(userns)
	}
	err = unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH|unix.AT_RECURSIVE, &set)
	if err == nil {
		return fd, nil
	}
	unix.Close(fd)
	if userns >= 0 && (errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EPERM)) {
		return -1, unmappable{source, cantMap(source, userns), withoutUsers}
	}
	return -1, fmt.Errorf("set attributes of the mount of %s: %w", source, err)
}

// fsName names the file system of a path, for messages.
func fsName(file string) string {
	var st unix.Statfs_t
	if unix.Statfs(file, &st) != nil {
		return "unknown"
	}
	switch uint32(st.Type) {
	case unix.OVERLAYFS_SUPER_MAGIC:
		return "overlay"
	case unix.NFS_SUPER_MAGIC:
		return "nfs"
	case unix.TMPFS_MAGIC:
		return "tmpfs"
	case unix.EXT4_SUPER_MAGIC:
		return "ext4"
	case unix.XFS_SUPER_MAGIC:
		return "xfs"
	case unix.BTRFS_SUPER_MAGIC:
		return "btrfs"
	case unix.PROC_SUPER_MAGIC:
		return "proc"
	case unix.SYSFS_MAGIC:
		return "sysfs"
	case 0x65735546:
		return "fuse"
	}
	return fmt.Sprintf("type %#x", uint32(st.Type))
}

// readIn reads a file below root as the container sees it: no link in it leads
// out. A file that isn't there is empty.
func readIn(root int, file string) ([]byte, error) {
	fd, err := store.OpenIn(root, file, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY)
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the container's %s: %w", file, err)
	}
	f := os.NewFile(uintptr(fd), file)
	defer f.Close()
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() > 1<<20 {
		return nil, fmt.Errorf("read the container's %s: it must be a file of at most 1 MiB", file)
	}
	data := make([]byte, info.Size())
	n, err := f.ReadAt(data, 0)
	if n < len(data) && err != nil {
		return nil, fmt.Errorf("read the container's %s: %w", file, err)
	}
	return data, nil
}

// PrepareVolumes resolves the links in the volumes' sources, and finds out whether
// their ids, and the root's, can be mapped. With make, a missing source is made as a
// directory, as docker does.
func (s *Spec) PrepareVolumes(make bool) error {
	if len(s.Volumes) == 0 && (s.RootFS == "" || mapsAsKnown(fsName(s.RootFS))) {
		return nil
	}
	mounts, err := mounttable.Read()
	if err != nil {
		return err
	}
	if err := prepareVolumes(mounts, s.Volumes, make); err != nil {
		return err
	}
	if Root() && !s.HostIDs {
		s.fixed = s.findUnmappable(mounts)
	}
	return nil
}

func prepareVolumes(mounts []mounttable.Mount, volumes []Volume, make bool) error {
	for i, v := range volumes {
		real, err := resolve(v.Source)
		if err != nil {
			return fmt.Errorf("volume %s: %w", v.Source, err)
		}
		if err := run.CheckSource(real); err != nil { // before anything is made there
			return fmt.Errorf("volume %w", err)
		}
		make := make && !v.Made // that is made when the container's record names it
		if make && v.Exists {
			if _, err := os.Lstat(real); err != nil {
				return fmt.Errorf("volume %s: no such file or directory on this machine; make it first; only --volume of docker run does so itself", v.Source)
			}
		} else if make {
			if err := makeSource(real); err != nil {
				return fmt.Errorf("make volume %s: %w", v.Source, err)
			}
		}
		info, err := os.Stat(real)
		if err != nil && make {
			return fmt.Errorf("volume %s: %w", v.Source, err)
		}
		volumes[i].Source, volumes[i].File = real, err == nil && !info.IsDir()
		if v.SubPath != "" { // the start opens it again, and reports what is wrong with it
			if fd, file, err := store.OpenSubPath(real, v.SubPath); err == nil {
				unix.Close(fd)
				volumes[i].File = file
			}
		}
		if err := checkVolume(mounts, volumes[i]); err != nil {
			return fmt.Errorf("volume %w", err)
		}
		if err == nil && info.Mode()&os.ModeSocket != 0 && info.Sys().(*syscall.Stat_t).Nlink > 1 {
			return fmt.Errorf("volume %s: is a socket with several names, one of which may give root access to this machine; bind the directory it is in", real)
		}
	}
	return nil
}

// PrepareDevices resolves the links in the devices' paths, and
// leaves out optional devices that are missing. hostIDs says that there
// will be no user namespace.
func PrepareDevices(devices []Device, hostIDs bool) ([]Device, error) {
	var there []Device
	for _, d := range devices {
		real, err := filepath.EvalSymlinks(d.Source)
		if d.Optional && errors.Is(err, os.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("device %s: not found on this machine: %w", d.Source, err)
		}
		info, err := os.Stat(real)
		switch {
		case err != nil:
			return nil, fmt.Errorf("device %s: %w", d.Source, err)
		case !strings.HasPrefix(real, "/dev/"), info.Mode()&os.ModeDevice == 0 && !info.IsDir():
			return nil, fmt.Errorf("device %s: not a device or a directory below /dev; bind it: --volume", d.Source)
		case info.IsDir() && !holdsDevices(real, info):
			return nil, fmt.Errorf("device %s: holds terminals or shared memory of the machine's programs, not devices; a container has its own; leave it out, or name one device in it", d.Source)
		case isMemory(info):
			return nil, fmt.Errorf("device %s: gives access to all of the machine's memory or I/O ports; name only the device that the program needs", d.Source)
		}
		d.Source, d.dir = real, info.IsDir()
		if err := d.checkOwnership(); err != nil {
			return nil, err
		}
		switch {
		case d.restricted() && !Root():
			return nil, fmt.Errorf("device %s: only root can limit the access to it; start the container as root, or write rw", d.Source)
		case d.NoRead && hostIDs:
			return nil, fmt.Errorf("device %s: without a user namespace root reads every device it has; write rw, or leave out --network=host and --userns=host", d.Source)
		case d.restricted(), d.Ownership != nil:
			d.own = true
		case !hostIDs && !usable(real, info):
			d.own = Root()
			if !d.own && !d.dir {
				return nil, fmt.Errorf("device %s: only its owner and group may use it (%s), and in a user namespace a container is neither; start the container as root",
					d.Source, info.Mode().Perm())
			}
		}
		there = append(there, d)
	}
	return there, nil
}

// sharedDirs of /dev hold what programs make, even where they are not mounts.
var sharedDirs = []string{"hugepages", "mqueue", "pts", "shm"}

// holdsDevices says whether a directory below /dev is a part of /dev itself, with
// the nodes that the kernel and udev make.
func holdsDevices(dir string, info os.FileInfo) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(dir, "/dev/"), "/")
	dev, err := os.Stat("/dev")
	return err == nil && !slices.Contains(sharedDirs, top) && info.Sys().(*syscall.Stat_t).Dev == dev.Sys().(*syscall.Stat_t).Dev
}

// isMemory says whether a node, by whatever name, is /dev/mem, kmem or port: a
// capability alone should not decide whether a container can use those.
func isMemory(info os.FileInfo) bool {
	whole := []uint64{unix.Mkdev(1, 1), unix.Mkdev(1, 2), unix.Mkdev(1, 4)}
	return info.Mode()&os.ModeCharDevice != 0 && slices.Contains(whole, info.Sys().(*syscall.Stat_t).Rdev)
}

// resolve follows all links of an absolute path; its end need not exist.
func resolve(file string) (string, error) {
	real, err := filepath.EvalSymlinks(file)
	if !errors.Is(err, os.ErrNotExist) || file == "/" {
		return real, err
	}
	if _, err := os.Lstat(file); err == nil {
		return "", errors.New("a broken symbolic link")
	}
	up, err := resolve(filepath.Dir(file))
	return filepath.Join(up, filepath.Base(file)), err
}

func makeSource(file string) error {
	if _, err := os.Lstat(file); err == nil {
		return nil // MkdirAll wants a directory
	}
	return os.MkdirAll(file, 0o755)
}
