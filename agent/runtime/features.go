package runtime

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/cgroup"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/store"
)

// Feature is something that containers may need of the machine.
type Feature struct {
	Name     string
	Works    bool
	Note     string // which kind it is, or what is done instead; may be empty
	Optional bool   // containers work as well without it, and many stock kernels lack it
	Fix      string // what to do if it does not work; empty: the kernel lacks it
}

// Features tries out what this machine can do, for people. It takes a while and
// leaves nothing. Containers are started by plans that ask for less; see
// [InspectHost].
func (d *Dir) Features() []Feature {
	h := InspectHost()
	list := []Feature{
		call("clone3", unix.SYS_CLONE3, "clone, with signal handlers reset one by one"),
		call("mounts by descriptor (fsopen, open_tree, move_mount)", unix.SYS_FSOPEN, "nothing: no container starts before Linux 5.2", unix.SYS_OPEN_TREE, unix.SYS_MOVE_MOUNT),
		call("paths that stay inside (openat2)", unix.SYS_OPENAT2, "nothing: no container starts before Linux 5.6"),
		call("attributes of mounts (mount_setattr)", unix.SYS_MOUNT_SETATTR, "nothing: no container starts before Linux 5.12"),
		call("process descriptors (pidfd_open)", unix.SYS_PIDFD_OPEN, "nothing: no stop, no kill before Linux 5.3", unix.SYS_PIDFD_SEND_SIGNAL),
		optional("descriptors closed at once (close_range)", !h.CloseOneByOne, "one by one"),
		optional("check before execve (AT_EXECVE_CHECK)", execveChecks(), "this kernel (before 6.14) reports a damaged program only after the start"),
		optional("layers by descriptor", !h.LayersByPath, "by path, at most 127 of them (Linux 6.15)"),
		feature("system call filters (seccomp)", filters(), "nothing: no container starts"),
		feature("user namespaces", clones(unix.CLONE_NEWUSER) == nil, orElse(usersRefused("/proc/sys"), "--userns=host, for root only")),
	}
	list = append(list, appArmorFeatures(h)...)
	return append(append(list, d.storeFeatures(h)...), machineFeatures()...)
}

func feature(name string, works bool, instead string) Feature {
	if works {
		instead = ""
	}
	return Feature{Name: name, Works: works, Note: instead}
}

func optional(name string, works bool, instead string) Feature {
	f := feature(name, works, instead)
	f.Optional = true
	return f
}

// untried is a feature that could not be tried out.
func untried(name string, err error) []Feature {
	f := feature(name, false, err.Error())
	if errors.Is(err, unix.ENOSPC) {
		f.Fix = "free space on the disk"
	}
	return []Feature{f}
}

func orElse(a, b string) string {
	if a != "" {
		return a
	}
	return b
}

// call tries system calls with arguments that none of them takes.
func call(name string, nr uintptr, instead string, more ...uintptr) Feature {
	works := true
	for _, n := range append(more, nr) {
		_, _, errno := syscall.RawSyscall6(n, ^uintptr(0), 0, 0, 0, 0, 0)
		works = works && errno != unix.ENOSYS
	}
	return feature(name, works, instead)
}

// execveChecks asks about a program that isn't there: a kernel that doesn't know
// the flag refuses it before it looks.
func execveChecks() bool {
	file, _ := unix.BytePtrFromString("/proc/self/nosuch")
	none := [1]uintptr{}
	_, _, errno := syscall.RawSyscall6(unix.SYS_EXECVEAT, ^uintptr(99), uintptr(unsafe.Pointer(file)), uintptr(unsafe.Pointer(&none)), uintptr(unsafe.Pointer(&none)), atExecveCheck, 0)
	return errno == unix.ENOENT
}

func filters() bool {
	action := uint32(unix.SECCOMP_RET_KILL_PROCESS)
	_, _, errno := syscall.RawSyscall(unix.SYS_SECCOMP, unix.SECCOMP_GET_ACTION_AVAIL, 0, uintptr(unsafe.Pointer(&action)))
	return errno == 0
}

// clones makes a process in new namespaces that ends at once, having worked
// through the steps.
func clones(flags uint64, steps ...func(b *builder)) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	b := newBuilder("nsrun: info: ")
	for _, step := range steps {
		step(b)
	}
	b.Silence() // a failure here is a result, and needs no message
	b.Call("end", unix.SYS_EXIT_GROUP, 0)
	pid, err := b.Start(rawcall.Clone{Flags: flags, ExitSignal: uint64(unix.SIGCHLD)})
	if err != nil {
		return err
	}
	if status := rawcall.Wait(pid); !status.Exited() || status.ExitStatus() != 0 {
		return errors.New("refused")
	}
	return nil
}

// storeFeatures are those that depend on the file system of the store.
func (d *Dir) storeFeatures(h Host) []Feature {
	dir := d.Path("making", ".try."+strconv.Itoa(os.Getpid())) // no container has such a name
	unlock, err := d.Lock()
	if err == nil {
		defer unlock() // otherwise another process may take it for a leftover
		for _, sub := range []string{"", "upper", "work", "low", "base"} {
			err = errors.Join(err, os.Mkdir(filepath.Join(dir, sub), 0o755))
		}
		defer store.RemoveTree(dir)
	}
	if err != nil {
		return untried("store "+d.Path(), err)
	}
	on := fmt.Sprintf(" on the store's %s", fsName(d.Path()))
	if !h.Root {
		root := makeOverlay{Layers: []string{dir + "/low"}, Inside: true}
		err := clones(unix.CLONE_NEWUSER|unix.CLONE_NEWNS, func(b *builder) {
			b.mapSelf("map ids", unix.AT_FDCWD, "/proc/", 0, h.UID, 0, h.GID)
			privateMounts{}.compile(b, nil)
			root.compile(b, &inputs{base: dir + "/base", own: dir})
		})
		return []Feature{feature("images without root"+on, err == nil, "--rootfs DIR (overlay in a user namespace: Linux 5.11; ext4, xfs, btrfs, tmpfs)")}
	}
	userns, err := mappedUsers()
	if err != nil {
		return untried("mapped ids"+on, err)
	}
	defer unix.Close(userns)
	fd, err := tree(dir, userns, 0)
	list := []Feature{feature("mapped ids"+on, err == nil, "--userns=host")}
	if err != nil {
		return list
	}
	unix.Close(fd)
	runtime.LockOSThread() // create changes this thread's ids for a moment
	defer runtime.UnlockOSThread()
	fd, spent, err := overlay(makeOverlay{Layers: []string{dir + "/low"}, Mapped: true, ByPath: h.LayersByPath}, dir, dir+"/base", dir, userns, store.IDsFirst)
	for _, s := range append(spent, fd) {
		unix.Close(s)
	}
	return append(list, feature("overlay over mapped layers", err == nil, "--userns=host for images (Linux 5.19)"))
}

// machineFeatures say which other parts the machine has.
func machineFeatures() []Feature {
	layout, group := cgroup.Here()
	where := ""
	if group != "" {
		where = ", here " + group
	}
	tables := nftables()
	_, journal := os.Stat("/run/systemd/journal/socket")
	journald := feature("journal", journal == nil, "nsrun logs has nothing to show")
	journald.Fix = "systemctl start systemd-journald"
	return []Feature{
		{Name: "cgroups", Works: layout != cgroup.None, Note: string(layout) + where},
		feature("published ports (nftables)", tables == nil, "--network=host; "+fmt.Sprint(tables)),
		journald,
	}
}

// nftables asks the kernel's firewall for its generation.
func nftables() error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	const length = unix.SizeofNlMsghdr + 4 // and struct nfgenmsg
	msg := make([]byte, length)
	binary.NativeEndian.PutUint32(msg, length)
	binary.NativeEndian.PutUint16(msg[4:], unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_GETGEN)
	binary.NativeEndian.PutUint16(msg[6:], unix.NLM_F_REQUEST)
	if err := unix.Sendto(fd, msg, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	answer := make([]byte, 4096)
	n, _, err := unix.Recvfrom(fd, answer, unix.MSG_DONTWAIT) // it answers during the send
	if err != nil {
		return err
	}
	if n >= unix.SizeofNlMsghdr+4 && binary.NativeEndian.Uint16(answer[4:]) == unix.NLMSG_ERROR {
		return syscall.Errno(-int32(binary.NativeEndian.Uint32(answer[unix.SizeofNlMsghdr:])))
	}
	return nil
}

// What this kernel can do is found out by trying, never from its version: distributions
// backport calls to old kernels, and filters take them out of new ones.

// tooOld is appended to "function not implemented".
const tooOld = ": Linux 5.12 or newer is needed, or a system call filter hides the kernel's features; nsrun info says what is missing"

// closesAtOnce reports whether one call closes all descriptors at execve.
func closesAtOnce() bool {
	return unix.CloseRange(1<<31-1, 1<<31-1, unix.CLOSE_RANGE_CLOEXEC) == nil // the highest possible descriptor
}

// openFiles lists the descriptors a plan has to close one by one, if any. Those
// that we opened ourselves are closed at execve anyway.
func openFiles(p *Plan) ([]int, error) {
	for _, step := range p.Child {
		if s, ok := step.(closeFiles); !ok || !s.OneByOne {
			continue
		}
		entries, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			return nil, fmt.Errorf("list open descriptors: %w", err)
		}
		var list []int
		for _, e := range entries {
			fd, err := strconv.Atoi(e.Name())
			if err != nil {
				continue
			}
			if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
				list = append(list, fd)
			}
		}
		return list, nil
	}
	return nil, nil
}
