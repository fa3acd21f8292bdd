package runtime

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// A container has a range of ids of its own, and what it is given of the machine has its
// ids mapped into that. Some file systems can't: overlay, NFS, FUSE. There a container owns
// nothing unless it has the machine's ids, so a container that needs to own files there gets those
// ids, still in a user namespace: its root is the machine's by number, and has no capability
// outside. docker's root is the machine's, too, and has some capabilities there.

// findUnmappable returns the first place, of the root and the volumes, whose ids can't be
// mapped though the container may need that; empty: there is none.
func (s *Spec) findUnmappable(mounts []mounttable.Mount) string {
	var places []mounttable.Mount
	if s.RootFS != "" {
		places = mountsAt(mounts, s.RootFS)
	}
	for _, v := range s.Volumes {
		for _, m := range mountsAt(mounts, v.Source) {
			isSystem := slices.Contains(kernelTypes, m.Type) || slices.Contains(machineTypes, m.Type)
			if !isSystem && ownersCount(m.Point, v.ReadOnly) {
				places = append(places, m)
			}
		}
	}
	userns := -1
	for _, m := range places {
		if mapsAsKnown(m.Type) {
			continue
		}
		if userns < 0 {
			var err error
			if userns, err = mappedUsers(); err != nil {
				return "" // the start will say why there is none
			}
			defer unix.Close(userns)
		}
		if !mapsIDs(m.Point, userns) {
			return fmt.Sprintf("%s (%s)", m.Point, m.Type)
		}
	}
	return ""
}

// machinesIDs says why a container gets the machine's ids, in a user namespace; empty:
// it has a range of its own.
func (s *Spec) machinesIDs(host Host, caps capSet) (why string, err error) {
	against := strings.Join(s.againstMachinesIDs(caps), " and ")
	switch {
	case !host.Root || s.HostIDs:
		return "", nil
	case s.Hold:
		return "its containers' ids may be any", nil
	case s.sharesIPC() && s.with.live.IDs == 0 && against != "":
		return "", fmt.Errorf("--ipc=%s: container %s has the machine's ids, because of a volume, and this one can't have them with %s; leave one of the two out", s.IPC, s.with.name, against)
	case s.sharesIPC() && s.with.live.IDs == 0:
		return "container " + s.with.name + " has them, too", nil
	case against != "", s.sharesIPC() && !s.with.anyIDs:
		return "", nil
	case s.fixed != "":
		return s.fixed + " can't map ids", nil
	}
	return "", nil
}

// againstMachinesIDs returns the container's setting with which uid 0 alone would give
// rights outside: the kernel and systemd sometimes check nothing more.
func (s *Spec) againstMachinesIDs(caps capSet) (all []string) {
	devices := slices.ContainsFunc(s.Volumes, func(v Volume) bool {
		_, device := below("/dev", v.Source)
		return device && !v.ReadOnly
	})
	for _, strong := range []struct {
		there bool
		what  string
	}{
		{s.OwnIDs, "--userns=auto"},
		{caps.has(unix.CAP_SYS_ADMIN), "--cap-add SYS_ADMIN"}, // it may mount /proc/sys once more
		{len(s.Unmasked) > 0, "unmask="},
		{s.Boots, "systemd as its program"},
		{s.Security.Seccomp != "", "seccomp="},   // keyrings, and more namespaces
		{s.IPC == IPCHost, "--ipc=host"},         // the machine root's memory
		{s.Notify != "", "--sdnotify=container"}, // systemd trusts root's word on which process is the unit's
		{devices, "the volume of devices"},
		{slices.ContainsFunc(s.Devices, Device.restricted), "a device with r or w alone"}, // see makeNodes
	} {
		if strong.there {
			all = append(all, strong.what)
		}
	}
	return all
}

// machineTypes are file systems that hold no user data, in addition to kernelTypes.
var machineTypes = []string{"autofs", "devpts", "devtmpfs", "mqueue", "nsfs", "rpc_pipefs"}

// mapsAsKnown spares most containers the trial, which takes longer than
// everything else about a volume.
func mapsAsKnown(fstype string) bool {
	switch fstype {
	case "ext4", "xfs", "btrfs":
		return true
	case "tmpfs": // from Linux 6.3 on
		return !LayersByPath()
	}
	return false
}

// ownersCount says whether a container may want to do with a file or directory what only
// its owner may. The machine's own public files, such as a time zone, are only bound for
// reading, with or without :ro.
func ownersCount(file string, readOnly bool) bool {
	var st unix.Stat_t
	if unix.Stat(file, &st) != nil {
		return true // it will be made
	}
	_, program := below("/usr", file)
	_, setting := below("/etc", file)
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return !program
	case unix.S_IFREG:
		return !worldAccessible(st.Mode) || !readOnly && !program && !setting
	}
	return !worldAccessible(st.Mode)
}

// worldAccessible says whether a volume of this mode is of use to users that own nothing
// in it. One that everybody may only read counts too, even if it was asked for as writable.
func worldAccessible(mode uint32) bool {
	need := uint32(0o4)
	switch mode & unix.S_IFMT {
	case unix.S_IFDIR:
		need = 0o5
	case unix.S_IFSOCK, unix.S_IFIFO:
		need = 0o6
	}
	return mode&need == need
}

// mappedUsers makes a user namespace with a container's map.
func mappedUsers() (fd int, err error) {
	var gate [2]int
	if err := unix.Pipe2(gate[:], unix.O_CLOEXEC); err != nil {
		return -1, err
	}
	defer unix.Close(gate[0])
	b := newBuilder("nsrun: ")
	b.Call("close", unix.SYS_CLOSE, gate[1])
	b.Call("wait", unix.SYS_READ, gate[0], b.Bytes(make([]byte, 1)), 1)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	pid, err := b.Start(rawcall.Clone{Flags: unix.CLONE_NEWUSER | unix.CLONE_VM, ExitSignal: uint64(unix.SIGCHLD)})
	if err != nil {
		unix.Close(gate[1])
		return -1, cloneError(err, []string{"user"})
	}
	l := &launch{pid: pid, ids: store.IDsFirst}
	err = l.mapIDs(mapIDs{Range: true})
	unix.Close(gate[1])
	rawcall.Wait(pid)
	runtime.KeepAlive(b) // the process works in our memory
	return l.userns, err
}

// mapsIDs tries whether the mount at a path can have its ids mapped.
func mapsIDs(at string, userns int) bool {
	fd, err := unix.OpenTree(unix.AT_FDCWD, at, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return true // it can't be opened at all, which is not the question here
	}
	defer unix.Close(fd)
	set := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(userns)}
	return unix.MountSetattr(fd, "", unix.AT_EMPTY_PATH, &set) == nil
}

// cantMap says which file system is in the way of mapping ids below source.
func cantMap(source string, userns int) string {
	mounts, err := mounttable.Read()
	if err != nil {
		return fmt.Sprintf("its file system (%s), or one mounted below it,", fsName(source))
	}
	at := mountsAt(mounts, source)
	for _, m := range at[1:] {
		if !mapsIDs(m.Point, userns) {
			return fmt.Sprintf("the file system mounted at %s (%s)", m.Point, m.Type)
		}
	}
	return fmt.Sprintf("its file system (%s)", at[0].Type)
}

// unmappable says that the ids of a source can't be mapped, what is in the way, and how
// to do without.
type unmappable struct{ source, what, without string }

const withoutUsers = "disable the user namespace: --userns=host"

func (e unmappable) Error() string {
	return fmt.Sprintf("map ids of %s: %s can't do that; put it on ext4, xfs or btrfs (tmpfs from Linux 6.3 on), or %s", e.source, e.what, e.without)
}

// cloneMapped takes a volume with mapped ids. If it, or a mount below it, can't be
// mapped, that mount is taken as it is, if that is of use: in the container its files
// belong to user nobody, so the container may do what everybody may.
func (l *launch) cloneMapped(take func(source string, userns int, attr uint64) (int, error), v makeTree, attr uint64) (fd int, err error) {
	fd, err = take(v.Source, l.userns, attr)
	var none unmappable
	if !errors.As(err, &none) {
		return fd, err
	}
	s := &l.plan.Spec
	if against := s.againstMachinesIDs(l.plan.Caps); len(against) > 0 {
		none.without = "leave " + strings.Join(against, " and ") + " out"
	} else if s.sharesIPC() {
		none.without = "give it to container " + s.with.name + ", too, whose memory this one shares"
	}
	mounts, err := mounttable.Read()
	if err != nil {
		return -1, err
	}
	if fd, err = take(v.Source, -1, attr); err != nil {
		return -1, err
	}
	set := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(l.userns)}
	for i, m := range mountsAt(mounts, v.Source) {
		if i > 0 && v.SubPath != "" {
			break // their paths are relative to the whole volume
		}
		inside, _ := below(v.Source, m.Point)
		if unix.MountSetattr(fd, inside, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW, &set) == nil {
			continue
		}
		var st unix.Stat_t
		if unix.Fstatat(fd, inside, &st, unix.AT_EMPTY_PATH|unix.AT_SYMLINK_NOFOLLOW) != nil {
			continue // another mount covers it
		}
		if (i == 0 || !v.ReadOnly) && !worldAccessible(st.Mode) {
			unix.Close(fd)
			return -1, none
		}
		if i == 0 && !v.ReadOnly && st.Mode&unix.S_IFMT == unix.S_IFDIR && st.Mode&0o2 == 0 {
			fmt.Fprintf(os.Stderr, "nsrun: run %s: warning: %s can be read only: %s can't map ids; to write there, %s\n", l.plan.Spec.Name, v.Source, none.what, none.without)
		}
	}
	return fd, nil
}
