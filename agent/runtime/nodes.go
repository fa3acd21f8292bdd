package runtime

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

// A device that only its owner and group may use is of no use in a user namespace:
// there they are user nobody, and devtmpfs maps no ids. So the container gets a node
// of its own for it, with the same numbers, mode and ids, but these are the
// container's: what belongs to the machine's root and group 44 belongs to the
// container's root and group
// 44. Only the machine's root can make one.
//
// A device that the container may only read, or only write, has a node of its own, too. Its mode
// says what is allowed, and it belongs to an id that the container doesn't have, so that no
// capability overrides the mode. A container without a user namespace has all ids. It gets the
// nodes on a mount that doesn't map their owner: the kernel lets nobody write to those.
type (
	makeNodes struct {
		Devices []Device
		HostIDs bool
	}
	takeNodes struct{ Devices []Device }
)

func (s makeNodes) String() string {
	var names []string
	for _, d := range s.Devices {
		if d.own {
			names = append(names, d.Source)
		}
	}
	return "make device nodes of the container's own: " + strings.Join(names, " ")
}

func (takeNodes) String() string { return "take the container's own device nodes" }

// ownNodes says whether there are any to make.
func (s *Spec) ownNodes() bool {
	return slices.ContainsFunc(s.Devices, func(d Device) bool { return d.own })
}

// do makes the nodes in a file system in memory that is mounted nowhere yet.
func (s makeNodes) do(ids uint32) (fd int, err error) {
	fs, err := unix.Fsopen("tmpfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("%s: %w", s, err)
	}
	defer unix.Close(fs)
	err = errors.Join(unix.FsconfigSetString(fs, "mode", "0755"), unix.FsconfigSetString(fs, "size", "64k"), unix.FsconfigCreate(fs))
	if err != nil {
		return -1, fmt.Errorf("%s: %w", s, err)
	}
	// Without nodev, which is the point of it.
	fd, err = unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return -1, fmt.Errorf("%s: %w", s, err)
	}
	for i, d := range s.Devices {
		if !d.own {
			continue
		}
		if err := d.copyNodes(fd, strconv.Itoa(i), d.Source, ids); err != nil {
			unix.Close(fd)
			return -1, fmt.Errorf("device %s: make a node of the container's own: %w", d.Source, err)
		}
	}
	if s.HostIDs && slices.ContainsFunc(s.Devices, Device.restricted) {
		if err := unmapOwner(fd); err != nil {
			unix.Close(fd)
			return -1, fmt.Errorf("make a device read-only without a user namespace: %w; that needs Linux 6.3: leave out :r, or --network=host and --userns=host", err)
		}
	}
	return fd, nil
}

// strangerID is in no container's range, and is not mapped by a container's map either.
const strangerID = store.IDsPerContainer

// restricted says whether the container may not both read and write the device.
func (d Device) restricted() bool { return d.NoRead || d.NoWrite }

// unmapOwner gives a mount a map of ids without strangerID. It is read-only as well, or root
// could give the nodes another owner.
func unmapOwner(mount int) error {
	userns, err := mappedUsers()
	if err != nil {
		return err
	}
	defer unix.Close(userns)
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP | unix.MOUNT_ATTR_RDONLY, Userns_fd: uint64(userns)}
	return unix.MountSetattr(mount, "", unix.AT_EMPTY_PATH, &attr)
}

// copyNodes makes a node, or a directory with those that are in source, as name below at.
func (d Device) copyNodes(at int, name, source string, ids uint32) error {
	info, err := os.Lstat(source)
	if err != nil {
		return err
	}
	st := info.Sys().(*syscall.Stat_t)
	switch {
	case info.IsDir():
		if err := unix.Mkdirat(at, name, 0o755); err != nil {
			return err
		}
		entries, err := os.ReadDir(source)
		if err != nil {
			return err
		}
		for _, e := range entries {
			err := d.copyNodes(at, name+"/"+e.Name(), filepath.Join(source, e.Name()), ids)
			if err != nil && !errors.Is(err, os.ErrNotExist) { // unplugged meanwhile
				return err
			}
		}
	case info.Mode()&os.ModeSymlink != 0: // by-path and similar links
		to, err := os.Readlink(source)
		if err != nil {
			return err
		}
		return unix.Symlinkat(to, at, name)
	case info.Mode()&os.ModeDevice == 0 || isMemory(info):
		return nil
	default:
		if err := unix.Mknodat(at, name, st.Mode, int(st.Rdev)); err != nil {
			return err
		}
	}
	uid, gid, mode := inRange(st.Uid, ids), inRange(st.Gid, ids), st.Mode&0o777
	if o := d.Ownership; o != nil {
		uid, gid, mode = inRange(o.UID, ids), inRange(o.GID, ids), o.Mode
	}
	if d.restricted() && !info.IsDir() {
		uid, gid, mode = strangerID, strangerID, 0o666
		if d.NoRead {
			mode &^= 0o444
		}
		if d.NoWrite {
			mode &^= 0o222
		}
	}
	if err := unix.Fchownat(at, name, int(uid), int(gid), unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	return unix.Fchmodat(at, name, mode, 0) // whatever the umask is
}

// inRange maps an id into a container's range, and an id outside the range to its root.
func inRange(id, first uint32) uint32 {
	if id >= store.IDsPerContainer {
		id = 0
	}
	return first + id
}

// usable says whether everybody may use a device, or all those in a directory.
func usable(file string, info os.FileInfo) bool {
	if !info.IsDir() {
		return info.Mode()&os.ModeDevice == 0 || info.Mode().Perm()&0o006 == 0o006
	}
	entries, err := os.ReadDir(file)
	if err != nil {
		return true
	}
	for _, e := range entries {
		if info, err := e.Info(); err == nil && !usable(filepath.Join(file, e.Name()), info) {
			return false
		}
	}
	return true
}

// Only what is mounted can be cloned: it is mounted where /dev will
// cover it, like the files of makeEtc.
func (s takeNodes) compile(b *builder, in *inputs) {
	nodes := b.Cell("nodes")
	b.move(s.String(), nodes, b.Cell("etc"), "")
	for i, d := range s.Devices {
		if d.own {
			b.CallInto(b.Cell(deviceName(i)), s.String(), unix.SYS_OPEN_TREE, nodes, strconv.Itoa(i), unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		}
	}
}
