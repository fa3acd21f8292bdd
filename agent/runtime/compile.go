package runtime

import (
	"path"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/seccomp"
	"github.com/clusterd/clusterd/agent/runtime/startlimit"
)

// childStep is a step the child carries out, as system calls.
type childStep interface {
	Step
	compile(b *builder, in *inputs)
}

// inputs is what the child's table is compiled with besides the plan.
type inputs struct {
	files   map[string]string // of store.EtcFiles
	env     []string          // the program's
	secrets SecretValues      // for the placeholders in the program's arguments
	notify  int               // socket connected to systemd, or -1
	filter  *seccomp.Filter   // in place of the built-in one
	gate    int               // the child's end of the gate
	far     int               // the parent's end, which the child must not hold open
	message *gateMessage      // what comes through the gate
	given   []int             // descriptors that nsrun was started with, if they are to be closed one by one
	base    string            // the lowest layer of an overlay that the child makes ...
	own     string            // ... and where its writable layer is
	target  int               // of an exec: pidfd of the container's process

	outlets [3]int // what it uses as standard output and error; zero: unchanged
}

// gateMessage is what the parent sends through the gate besides descriptors. The child
// receives it straight into this memory, which its calls then point into.
type gateMessage struct {
	uid, gid int32
	groups   int32 // how many
	list     [groupsMax]int32
	home     [homeMax]byte // "HOME=…", NUL-terminated

	own, gateway       [addressMax]byte // on the bridge
	ownLen, gatewayLen int32
}

const (
	groupsMax = 64
	homeMax   = 256

	addressMax = 16
	fdsMax     = 250 // the kernel sends 253 at most
)

// compile turns the child's steps into a table.
func (p *Plan) compile(in *inputs) *builder {
	b := newBuilder("nsrun: run " + p.Spec.Name + ": ")
	for _, step := range p.Child {
		step.(childStep).compile(b, in)
	}
	return b
}

func (s dieWithParent) compile(b *builder, in *inputs) {
	b.Call("ask for death with the parent", unix.SYS_PRCTL, unix.PR_SET_PDEATHSIG, int(unix.SIGKILL))
	if s.Again {
		// It may have died in between: its end of the gate is closed then.
		fd := unix.PollFd{Fd: int32(in.gate), Events: unix.POLLRDHUP}
		none := unix.Timespec{}
		b.Call("look for the parent", unix.SYS_PPOLL, pin(b, &fd), 1, pin(b, &none), 0, 0).Flags = rawcall.Zero | rawcall.Quiet
	}
}

func (s awaitIDs) compile(b *builder, in *inputs) {
	b.Call("close the far end of the gate", unix.SYS_CLOSE, in.far)
	b.Call("wait until its ids are mapped", unix.SYS_READ, in.gate, b.Bytes(make([]byte, len(idsMapped))), len(idsMapped)).Flags = rawcall.NonZero | rawcall.Quiet
}

func (s gate) compile(b *builder, in *inputs) {
	if !s.Again {
		b.Call("close the far end of the gate", unix.SYS_CLOSE, in.far)
	}
	control := make([]byte, unix.CmsgSpace(4*max(1, len(s.Names))))
	fds := make([]*int32, len(s.Names))
	for i, name := range s.Names {
		fds[i] = (*int32)(unsafe.Pointer(&control[unix.CmsgLen(0)+4*i]))
		*fds[i] = -1
		b.SetCell(name, fds[i])
	}
	payload := &unix.Iovec{Base: (*byte)(unsafe.Pointer(in.message))}
	payload.SetLen(int(unsafe.Sizeof(*in.message)))
	msg := &unix.Msghdr{Iov: payload, Iovlen: 1, Control: &control[0]}
	msg.SetControllen(len(control))
	b.Keep(control, payload, msg, in.message)
	wait := func() *rawcall.Op {
		return b.Call("wait at the gate", unix.SYS_RECVMSG, in.gate, pin(b, msg), unix.MSG_CMSG_CLOEXEC)
	}
	if s.Asked != 0 {
		o := wait()
		o.Flags, o.Skip = rawcall.NonZero|rawcall.Ignore, askedOps+1
		// nsrun has ended. If it was asked to stop, we are asked too, at once or in a
		// moment: systemd sends a unit's processes the signal one after the other.
		s.Asked.compile(b, 100*time.Millisecond)
	}
	wait().Flags = rawcall.NonZero | rawcall.Quiet
}

func (s becomeRoot) compile(b *builder, in *inputs) {
	b.Call("become root of the user namespace", sysSetresgid, 0, 0, 0)
	b.Call("become root of the user namespace", sysSetresuid, 0, 0, 0)
	if s.Groups {
		b.Call("become root of the user namespace", sysSetgroups, 0, 0)
	}
}

func (s ownSession) compile(b *builder, in *inputs) {
	b.Call("start a session", unix.SYS_SETSID)
	// Without one of its own the container would share the machine's keys.
	b.Call("start a keyring", unix.SYS_KEYCTL, unix.KEYCTL_JOIN_SESSION_KEYRING, 0).Flags = rawcall.Ignore
}

func (s setHostname) compile(b *builder, in *inputs) {
	what := "set host name " + s.Name
	if s.Hint != "" { // the first that needs a capability
		what += " (" + s.Hint + ")"
	}
	b.Call(what, unix.SYS_SETHOSTNAME, s.Name, len(s.Name))
}

func (s loopbackUp) compile(b *builder, in *inputs) {
	sock := b.Cell("loopback")
	b.CallInto(sock, "bring loopback up", unix.SYS_SOCKET, unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	request := make([]byte, 40) // struct ifreq
	copy(request, "lo")
	request[16] = unix.IFF_UP | unix.IFF_RUNNING
	b.Call("bring loopback up", unix.SYS_IOCTL, sock, unix.SIOCSIFFLAGS, b.Bytes(request))
}

func (s privateMounts) compile(b *builder, in *inputs) {
	b.Call("cut mounts off", unix.SYS_MOUNT, 0, "/", 0, unix.MS_REC|unix.MS_PRIVATE, 0)
}

func (s makeFS) compile(b *builder, in *inputs) {
	what := flagged(s.Flag, "make "+s.Name)
	fs := b.Cell("fs")
	b.CallInto(fs, what, unix.SYS_FSOPEN, s.Type, unix.FSOPEN_CLOEXEC)
	for _, o := range strings.Split(s.Options, ",") {
		key, value, set := strings.Cut(o, "=")
		switch {
		case key == "":
		case set:
			b.Call(what+": "+o, unix.SYS_FSCONFIG, fs, unix.FSCONFIG_SET_STRING, key, value, 0)
		default:
			b.Call(what+": "+o, unix.SYS_FSCONFIG, fs, unix.FSCONFIG_SET_FLAG, key, 0, 0)
		}
	}
	b.Call(what, unix.SYS_FSCONFIG, fs, unix.FSCONFIG_CMD_CREATE, 0, 0, 0)
	b.CallInto(b.Cell(s.Name), what, unix.SYS_FSMOUNT, fs, unix.FSMOUNT_CLOEXEC, mountAttr(s.Attr))
	b.Call(what, unix.SYS_CLOSE, fs)
}

// flagged puts the flag in front of the description of what is done for it.
func flagged(flag, what string) string {
	if flag == "" {
		return what
	}
	return flag + ": " + what
}

// mountAttr turns mount options into MOUNT_ATTR_ bits.
func mountAttr(list string) int {
	bits := map[string]int{
		"ro": unix.MOUNT_ATTR_RDONLY, "nosuid": unix.MOUNT_ATTR_NOSUID,
		"nodev": unix.MOUNT_ATTR_NODEV, "noexec": unix.MOUNT_ATTR_NOEXEC,
	}
	attr := 0
	for _, o := range strings.Split(list, ",") {
		attr |= bits[o]
	}
	return attr
}

func (s cloneTree) compile(b *builder, in *inputs) {
	from := s.Path
	flags := unix.OPEN_TREE_CLONE | unix.OPEN_TREE_CLOEXEC
	device := strings.HasPrefix(s.Path, "/dev/")
	if !device {
		flags |= unix.AT_RECURSIVE
	}
	c := b.Cell(s.Name)
	take := b.CallInto(c, "take "+from, unix.SYS_OPEN_TREE, unix.AT_FDCWD, from, flags)
	if s.Optional {
		take.Flags = rawcall.Ignore
	}
	attr := uint64(unix.MOUNT_ATTR_NOSUID)
	if s.Suid {
		attr = 0
	}
	if !device {
		attr |= unix.MOUNT_ATTR_NODEV
	}
	if s.ReadOnly {
		attr |= unix.MOUNT_ATTR_RDONLY
	}
	if s.NoExec {
		attr |= unix.MOUNT_ATTR_NOEXEC
	}
	b.setAttr("restrict the mount of "+from, c, attr, unix.AT_RECURSIVE).Flags |= take.Flags
}

// setAttr sets attributes of the mount in cell c.
func (b *builder) setAttr(what string, c *int32, attr uint64, flags int) *rawcall.Op {
	set := &unix.MountAttr{Attr_set: attr}
	return b.Call(what, unix.SYS_MOUNT_SETATTR, c, "", unix.AT_EMPTY_PATH|flags, pin(b, set), unix.MOUNT_ATTR_SIZE_VER0)
}

// move attaches a mount to a place given by a directory's cell and a path below it.
func (b *builder) move(what string, mount, dir *int32, to string) *rawcall.Op {
	flags := unix.MOVE_MOUNT_F_EMPTY_PATH
	if to == "" {
		flags |= unix.MOVE_MOUNT_T_EMPTY_PATH
	}
	return b.Call(what, unix.SYS_MOVE_MOUNT, mount, "", dir, to, flags)
}

func (s pivot) compile(b *builder, in *inputs) {
	root := b.Cell("root")
	// On top of the machine's root: the one place that is always within reach.
	b.Call("put the root in place", unix.SYS_MOVE_MOUNT, root, "", unix.AT_FDCWD, "/", unix.MOVE_MOUNT_F_EMPTY_PATH)
	b.pivotRoot()
}

// pivotRoot makes the root, which is mounted, the only one.
func (b *builder) pivotRoot() {
	b.Call("enter the root", unix.SYS_FCHDIR, b.Cell("root"))
	b.Call("pivot_root", unix.SYS_PIVOT_ROOT, ".", ".")
	b.Call("let go of the machine's mounts", unix.SYS_UMOUNT2, ".", unix.MNT_DETACH)
	b.Call("enter the root", unix.SYS_CHDIR, "/")
	b.CallInto(b.Cell("/"), "open the root", unix.SYS_OPENAT, unix.AT_FDCWD, "/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC)
}

// open opens a path below the root for use as a mount point or directory. It
// never follows the links of /proc, which lead out. The root is the container's
// by now, so ordinary links can lead nowhere else.
func (b *builder) open(what, file string, flags uint64, strict bool) *int32 {
	c := b.Cell("at " + file)
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | flags, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS}
	if strict {
		how.Resolve |= unix.RESOLVE_NO_SYMLINKS
		what += ": no symbolic link may be there"
	}
	b.CallInto(c, what, unix.SYS_OPENAT2, b.Cell("/"), strings.TrimPrefix(file, "/"), pin(b, how), unix.SizeofOpenHow)
	if !strict {
		b.Again(openAttempts)
	}
	return c
}

// openAttempts is how often a path is tried again. The kernel says EAGAIN where a link leads up and
// something was renamed or mounted meanwhile; see store.OpenIn.
const openAttempts = 15

// directory makes sure that dir and its parents exist; it returns dir's cell.
func (b *builder) directory(what, dir string, strict bool) *int32 {
	if dir == "/" {
		return b.Cell("/")
	}
	parent, name := path.Split(dir)
	up := b.directory(what, path.Clean(parent), strict)
	// What counts is that it can be opened afterwards.
	b.Call(what, unix.SYS_MKDIRAT, up, name, 0o755).Flags = rawcall.Ignore
	return b.open(what, dir, unix.O_DIRECTORY, strict)
}

func (s attach) compile(b *builder, in *inputs) {
	what, mount := flagged(s.Flag, s.String()), b.Cell(s.Name)
	if s.Base != "" { // our own file system: no link of the image's is in the way
		base := b.Cell(s.Base)
		switch {
		case s.Exists:
		case s.File:
			b.Call(what, unix.SYS_MKNODAT, base, s.Target, unix.S_IFREG|0o644, 0)
		default:
			b.Call(what, unix.SYS_MKDIRAT, base, s.Target, 0o755)
		}
		if last := b.move(what, mount, base, s.Target); s.Optional {
			last.Flags = rawcall.Ignore
		}
		return
	}
	var at *int32
	flags := uint64(0)
	if s.OnLink {
		flags = unix.O_NOFOLLOW
	}
	switch {
	case !s.File:
		at = b.directory(what, s.Target, s.Strict)
	case s.Exists:
		at = b.open(what, s.Target, flags, s.Strict)
	default:
		dir, name := path.Split(s.Target)
		up := b.directory(what, path.Clean(dir), s.Strict)
		b.Call(what, unix.SYS_MKNODAT, up, name, unix.S_IFREG|0o644, 0).Flags = rawcall.Ignore
		at = b.open(what, s.Target, flags, s.Strict)
	}
	if s.Optional {
		b.Last().Flags = rawcall.Ignore
	}
	if s.File && s.Flag != "" {
		what += ", where a file must be, too"
	}
	last := b.move(what, mount, at, "")
	if s.Optional {
		last.Flags = rawcall.Ignore
	}
}

// The files are in a file system of their own. Only what is mounted can be cloned,
// so it is mounted where /dev will cover it.
func (s makeEtc) compile(b *builder, in *inputs) {
	what := s.String()
	etc, file := b.Cell("etc"), b.Cell("etc file")
	b.move(what, etc, b.directory("mount dev on /dev", "/dev", true), "")
	for _, name := range s.Files {
		b.CallInto(file, what, unix.SYS_OPENAT, etc, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o644)
		b.Call(what, unix.SYS_WRITE, file, in.files[name], len(in.files[name]))
		if name == "hosts" && s.Own != "" {
			own, gateway := "\t"+s.Own+"\n", "\t"+s.Gateway+"\n"
			b.Call(what, unix.SYS_WRITE, file, pin(b, &in.message.own), &in.message.ownLen)
			b.Call(what, unix.SYS_WRITE, file, own, len(own))
			b.Call(what, unix.SYS_WRITE, file, pin(b, &in.message.gateway), &in.message.gatewayLen)
			b.Call(what, unix.SYS_WRITE, file, gateway, len(gateway))
		}
		b.Call(what, unix.SYS_CLOSE, file)
		b.CallInto(b.Cell(name), what, unix.SYS_OPEN_TREE, etc, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	}
}

func (s devLinks) compile(b *builder, in *inputs) {
	for _, link := range [][2]string{
		{"/proc/self/fd", "fd"}, {"/proc/self/fd/0", "stdin"}, {"/proc/self/fd/1", "stdout"},
		{"/proc/self/fd/2", "stderr"}, {"pts/ptmx", "ptmx"}, {"/proc/kcore", "core"},
	} {
		b.Call("link /dev/"+link[1], unix.SYS_SYMLINKAT, link[0], b.Cell("dev"), link[1])
	}
}

func (s sysctl) compile(b *builder, in *inputs) {
	// Through the descriptor of our own procfs: an image can't redirect that path. For our own
	// settings, a kernel that lacks one (without IPv4, for example) is not a reason to stop.
	c, flags := b.Cell("sysctl"), rawcall.Flags(0)
	if s.Optional {
		flags = rawcall.Ignore
	}
	b.CallInto(c, s.String(), unix.SYS_OPENAT, b.Cell("proc"), "sys/"+strings.ReplaceAll(s.Name, ".", "/"), unix.O_WRONLY|unix.O_CLOEXEC)
	b.Last().Flags = flags
	b.Call(s.String(), unix.SYS_WRITE, c, s.Value, len(s.Value)).Flags = flags
	b.Call(s.String(), unix.SYS_CLOSE, c).Flags = rawcall.Ignore
}

// kernelPath splits a path below /proc or /sys into that file system's cell and
// what is below.
func (b *builder) kernelPath(file string) (*int32, string) {
	if rest, ok := strings.CutPrefix(file, "/sys/"); ok {
		return b.Cell("sysfs"), rest
	}
	return b.Cell("proc"), strings.TrimPrefix(file, "/proc/")
}

func (s mask) compile(b *builder, in *inputs) {
	base, rest := b.kernelPath(s.Path)
	source, name := b.Cell("nothing"), ""
	if !s.Dir {
		source, name = b.Cell("dev"), "null"
	} else if !b.masking {
		// Only what is mounted somewhere can be cloned, so the first is moved.
		b.masking = true
		b.move(s.String(), source, base, rest)
		return
	}
	c := b.Cell("mask")
	b.CallInto(c, s.String(), unix.SYS_OPEN_TREE, source, name, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	b.move(s.String(), c, base, rest)
	b.Call(s.String(), unix.SYS_CLOSE, c)
}

func (s readOnlyPath) compile(b *builder, in *inputs) {
	base, rest := b.kernelPath(s.Path)
	c := b.Cell("mask")
	b.CallInto(c, s.String(), unix.SYS_OPEN_TREE, base, rest, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	b.setAttr(s.String(), c, unix.MOUNT_ATTR_RDONLY, 0)
	b.move(s.String(), c, base, rest)
	b.Call(s.String(), unix.SYS_CLOSE, c)
}

func (s workDir) compile(b *builder, in *inputs) {
	b.Call(s.String(), unix.SYS_FCHDIR, b.directory(s.String(), path.Clean(s.Path), false))
}

func (s readOnlyRoot) compile(b *builder, in *inputs) {
	b.setAttr(s.String(), b.Cell("/"), unix.MOUNT_ATTR_RDONLY, 0)
}

func (s restoreLimits) compile(b *builder, in *inputs) {
	if soft, hard := startlimit.Files(); hard != 0 {
		b.Call("set limit of open files", unix.SYS_PRLIMIT64, 0, unix.RLIMIT_NOFILE, pin(b, &unix.Rlimit{Cur: softFiles(soft, hard), Max: hard}), 0)
	}
}

func (s emptyStdin) compile(b *builder, in *inputs) {
	c := b.Cell("stdin")
	b.CallInto(c, s.String(), unix.SYS_OPENAT, b.Cell("dev"), "null", unix.O_RDONLY|unix.O_CLOEXEC)
	b.Call(s.String(), unix.SYS_DUP3, c, 0, 0)
}

func (s dropBounding) compile(b *builder, in *inputs) {
	for n, name := range capNames {
		if s.Keep&(1<<n) == 0 {
			// An older kernel doesn't know the newest ones, and so can't grant them.
			b.Call("drop capability "+name, unix.SYS_PRCTL, unix.PR_CAPBSET_DROP, n, 0, 0, 0).Flags = dropFlags(n)
		}
	}
}

// dropFlags tolerates a capability that came after Linux 5.4, no other.
func dropFlags(n int) rawcall.Flags {
	if n >= unix.CAP_PERFMON {
		return rawcall.Ignore
	}
	return 0
}

func (s becomeUser) compile(b *builder, in *inputs) {
	what := s.String()
	if s.Groups {
		b.Call(what, sysSetgroups, &in.message.groups, pin(b, &in.message.list))
	}
	b.Call(what, sysSetresgid, &in.message.gid, &in.message.gid, &in.message.gid)
	b.Call(what, sysSetresuid, &in.message.uid, &in.message.uid, &in.message.uid)
}

func (s keepCaps) compile(b *builder, in *inputs) {
	header := &unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	lower, upper := uint32(s.Keep), uint32(s.Keep>>32)
	data := &[2]unix.CapUserData{{Effective: lower, Permitted: lower}, {Effective: upper, Permitted: upper}}
	none := &[2]unix.CapUserData{}
	b.Call("clear ambient capabilities", unix.SYS_PRCTL, unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)
	// Root keeps these; another user has none left and is refused, which is as it should be.
	o := b.Call("set capabilities", unix.SYS_CAPSET, pin(b, header), pin(b, data))
	o.Flags, o.Skip = rawcall.Ignore, 1
	b.Call("clear capabilities", unix.SYS_CAPSET, pin(b, header), pin(b, none))
}

func (s enterAppArmor) compile(b *builder, in *inputs) {
	// Through our own procfs, as for settings: the image's /proc may be anything.
	what, line, c := s.String(), "exec "+s.Profile, b.Cell("label")
	b.CallInto(c, what, unix.SYS_OPENAT, b.Cell("proc"), "self/attr/apparmor/exec", unix.O_WRONLY|unix.O_CLOEXEC)
	b.Call(what+": is it loaded? See aa-status", unix.SYS_WRITE, c, line, len(line))
	b.Call(what, unix.SYS_CLOSE, c)
}

func (s noNewPrivileges) compile(b *builder, in *inputs) {
	b.Call("set no_new_privs", unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
}

func (s closeFiles) compile(b *builder, in *inputs) {
	if !s.OneByOne {
		b.Call("close descriptors", unix.SYS_CLOSE_RANGE, s.From, uint64(^uint32(0)), unix.CLOSE_RANGE_CLOEXEC)
		return
	}
	for _, fd := range in.given {
		if fd >= s.From {
			b.Call("close descriptors", unix.SYS_FCNTL, fd, unix.F_SETFD, unix.FD_CLOEXEC).Flags = rawcall.Ignore // closed already
		}
	}
}
