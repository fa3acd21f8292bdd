package runtime

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/apparmor"
	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/agent/runtime/seccomp"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// launch is a container being started. Fields are set as the steps are carried out.
type launch struct {
	dir     *Dir
	plan    *Plan
	message *gateMessage

	ids    uint32 // first of the range
	pid    int
	pidfd  int
	gate   int // our end
	notify int
	userns int
	fds    map[string]int
	taken  bool     // the container's directory is ours
	table  *builder // the child works in our memory until execve: this stays as it is
	spent  []int    // descriptors to close when there is time

	connected func() (own, gateway string, err error) // waits for the bridge; nil: not connecting

	filter   *seccomp.Filter // of a profile of the user's; nil: the built-in one
	replaced bool            // an earlier container of the name went to the trash
	terminal *terminal       // nil: none
	channels *channels       // nil: none
	reader   int             // connection to the machine's, or -1
}

// Run carries out a plan. With a hand-over, it returns once systemd has taken the
// container over; otherwise when the container has ended, with its exit code, or
// 128 and the number of the signal that ended it. It must be called from the
// main goroutine's thread, which it locks permanently: the child is
// killed when that thread ends.
func (d *Dir) Run(p *Plan) (code int, err error) {
	runtime.LockOSThread()
	// Only now: the child inherits this thread's timer slack.
	SlowMonitor()
	unix.Umask(0o022) // the child's, too; a unit's UMask= must not lock the container's users out
	l := &launch{dir: d, plan: p, message: &gateMessage{}, pidfd: -1, gate: -1, notify: -1, userns: -1, reader: -1, fds: map[string]int{}}
	if err := p.loadAppArmor(); err != nil {
		return ExitFailed, err
	}
	if err := l.claim(); err != nil {
		return ExitFailed, err
	}
	// Until the gate opens a signal ends us, and the child with us; from then on
	// the program must get it.
	signals := -1
	for _, step := range p.Parent {
		err := error(nil)
		if p.releases(step) && !p.HandOver {
			signals, err = catchSignals()
		}
		if err == nil {
			err = l.do(step)
		}
		if err != nil {
			if errors.Is(err, unix.ENOSYS) {
				err = fmt.Errorf("%w%s", err, tooOld)
			}
			return ExitFailed, errors.Join(err, l.undo())
		}
	}
	if p.HandOver {
		l.tidy()
		return 0, nil
	}
	if err := l.terminal.begin(p.Spec.Stdin); err != nil {
		return ExitFailed, errors.Join(err, d.ended(p.Spec, l.end()))
	}
	l.tidy()
	code = l.wait(signals)
	l.terminal.end()
	l.channels.close()
	if slices.Contains(p.Parent, Step(delegate{})) {
		delegate{}.removeSubgroups(l.ids)
	}
	runtime.KeepAlive(l.table)
	l.explainExit(code)
	// A job's end is recorded for good, and scripts rarely sync what they write.
	if p.Spec.Unit != "" {
		if err := store.SyncVolumes(p.Spec.Volumes); err != nil {
			return ExitFailed, errors.Join(err, d.ended(p.Spec, ExitFailed))
		}
	}
	return code, d.ended(p.Spec, code)
}

// ended says how the container of s ended.
func (d *Dir) ended(s Spec, code int) error {
	if len(s.Hooks) > 0 {
		defer d.EndHooks()
	}
	return d.End(Record{Name: s.Name, ID: s.ID, Remove: s.Remove}, code)
}

// end kills the container and returns its exit code.
func (l *launch) end() int {
	unix.PidfdSendSignal(l.pidfd, unix.SIGKILL, nil, 0)
	rawcall.Wait(l.pid)
	return ExitFailed
}

// tidy does what needn't be done before the program starts, while it starts:
// closing a mount that nobody sees takes the kernel longer than making it.
func (l *launch) tidy() {
	if s := l.plan.Spec; s.Health.Exists() {
		if err := l.dir.Health().Write(s.Name, &store.Health{ID: s.ID, Unit: s.Unit, State: s.Health.First()}); err != nil {
			fmt.Fprintf(os.Stderr, "nsrun: run %s: warning: its health isn't checked: %v\n", s.Name, err)
		}
	}
	// Last: the container would wait for that, while it lets go of the machine's.
	for _, fd := range l.spent {
		unix.Close(fd)
	}
	if !l.replaced {
		return
	}
	if err := l.dir.EmptyTrash(); err != nil {
		fmt.Fprintf(os.Stderr, "nsrun: run %s: %v\n", l.plan.Spec.Name, err)
	}
}

func (l *launch) claim() error {
	s := l.plan.Spec
	security := s.Security
	if ownProfile(security) {
		var err error
		if l.filter, security.Seccomp, err = l.dir.profileFilter(s.Seccomp, l.plan.Caps); err != nil {
			return err
		}
	}
	rec := Record{
		Name: s.Name, ID: s.ID, Image: s.Image, Digest: s.Digest, Layers: s.Layers, RootFS: s.RootFS, Command: s.Argv,
		Created: time.Now().UTC(), Unit: s.Unit, Invocation: s.Invocation, Remove: s.Remove,
		StopSignal: s.StopSignal, StopTimeout: s.StopTimeout, Network: s.Network, Networks: s.Bridge.names(), Labels: s.Labels, Expose: s.Expose,
		Volumes: s.Volumes, Details: l.plan.details(), Health: s.Health, Security: security,
		Aliases: s.Aliases, Hold: s.Hold, Pod: s.Pod, KeptLayer: s.KeptLayer,
	}
	if s.with != nil {
		rec.IDsOf = s.with.name
	}
	_, overlay := l.plan.overlay()
	ids, replaced, err := l.dir.Claim(rec, overlay, l.plan.hasIDRange())
	if errors.Is(err, store.ErrConflict) && l.dir.awaitDeath(s.Name) {
		ids, replaced, err = l.dir.Claim(rec, overlay, l.plan.hasIDRange())
	}
	if err != nil {
		return err
	}
	l.ids, l.taken, l.replaced = ids, true, replaced
	if err := l.dir.Volumes().MakeOwn(s.Volumes); err != nil {
		return errors.Join(err, l.undo())
	}
	if overlay && s.Image != "" || len(s.Images) > 0 {
		if err := l.dir.HoldImage(s.ID); err != nil {
			return errors.Join(err, l.undo())
		}
	}
	return nil
}

// etcContents are the files that are written again for every container.
func etcContents(s Spec) map[string]string {
	hosts := "127.0.0.1\tlocalhost\n::1\tlocalhost ip6-localhost ip6-loopback\n"
	if s.shared != nil {
		files := maps.Clone(s.shared.files)
		files[localtime] = s.Zone
		return files
	}
	if s.Network == NetworkHost { // as in docker: it can reach the same names as the machine
		if machine, err := kvfile.ReadFile("/etc/hosts"); err == nil {
			hosts = strings.TrimRight(string(machine), "\n") + "\n"
		}
	}
	if s.Hostname != "" && s.Network != NetworkBridge && !slices.Contains(strings.Fields(hosts), s.Hostname) {
		hosts += "127.0.1.1\t" + s.Hostname + "\n"
	}
	for _, line := range s.Names.Hosts {
		hosts += line + "\n"
	}
	return map[string]string{"hosts": hosts, "hostname": s.Hostname + "\n", "resolv.conf": resolvOf(s), localtime: s.Zone}
}

// affects says whether n asks for something that a file of store.EtcFiles has to tell.
func (n Names) affects(file string) bool {
	return file == "hosts" && len(n.Hosts) > 0 || file == "resolv.conf" && len(n.Servers)+len(n.Search)+len(n.Options)+len(n.Set) > 0
}

// undo takes back what was done before the gate opened.
func (l *launch) undo() error {
	if l.gate >= 0 {
		unix.Close(l.gate) // end of file: the child exits
	}
	if l.connected != nil {
		l.connected() // the container goes, and its cable with it
	}
	if l.pid > 0 && !l.plan.HandOver {
		rawcall.Wait(l.pid)
	} else if l.pidfd >= 0 {
		waitReadable(l.pidfd, barrierMax)
	}
	if !l.taken {
		return nil
	}
	if len(l.plan.Spec.Hooks) > 0 {
		defer l.dir.EndHooks()
	}
	return l.dir.RemoveAll(l.plan.Spec.Name)
}

// do carries out one of the parent's steps.
func (l *launch) do(step Step) error {
	s := l.plan.Spec
	switch step := step.(type) {
	case cloneChild:
		clone := func() error { return apparmor.StartFor(s.AppArmor, func() error { return l.cloneChild(step) }) }
		return l.inPod(func() error {
			if step.Join != "" {
				return l.inNetwork(clone)
			}
			return clone()
		})
	case makeOutlets:
		return l.makeOutlets(step)
	case handOutlets:
		return l.handOutlets()
	case makeHosts:
		return l.makeHosts()
	case connect:
		return l.connect()
	case awaitNetwork:
		return l.awaitNetwork()
	case mapIDs:
		if err := l.mapIDs(step); err != nil || !step.Range {
			return err
		}
		return l.sendIDs()
	case makeOverlay:
		return l.makeRoot(step)
	case makeTree:
		if err := l.fill(step); err != nil {
			return err
		}
		take, attr := tree, uint64(unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOSUID)
		if step.Resolved {
			take = resolvedTree
		}
		if step.Slave {
			take = slaveTree
		}
		if step.SubPath != "" {
			take = step.subTree
		}
		if step.ReadOnly {
			attr |= unix.MOUNT_ATTR_RDONLY
		}
		if step.Suid {
			attr &^= unix.MOUNT_ATTR_NOSUID
		}
		if step.NoExec {
			attr |= unix.MOUNT_ATTR_NOEXEC
		}
		var fd int
		var err error
		if step.Mapped && step.Name != "root" {
			fd, err = l.cloneMapped(take, step, attr)
		} else {
			fd, err = take(step.Source, l.mapFor(step.Mapped), attr)
		}
		l.fds[step.Name] = fd
		return err
	case mountImage:
		return l.mountImage(step)
	case makeNodes:
		fd, err := step.do(l.ids)
		l.fds["nodes"] = fd
		return err
	case raiseLimits:
		return step.do(l.pid)
	case scoreOOM:
		return step.do(l.pid)
	case delegate:
		return step.do(l.pid, int(l.ids))
	case lockMemory:
		return step.do(l.pid)
	case lookUpUser:
		return l.lookUpUser(step.User, step.Groups)
	case chownTree:
		return step.do(int(l.message.uid), int(l.message.gid))
	case writeState:
		return l.dir.SetLive(s.Name, l.pid, false, l.ids)
	case announce:
		return notifyMainPID(l.notify, l.pid)
	case openGate:
		return l.openGate()
	case takeTerminal:
		return l.acceptTerminal()
	case makeBundle:
		return l.makeBundle()
	case awaitPause:
		return l.awaitPause()
	case runHook:
		return l.runHook(*step.Hook)
	case resume:
		return os.NewSyscallError(step.String(), unix.Sendto(l.gate, []byte{0}, unix.MSG_NOSIGNAL, nil))
	case awaitProgram: // execve closes the gate
		_, err := l.receive()
		return err
	}
	panic(fmt.Sprintf("unimplemented step: %T", step))
}

func (l *launch) fill(step makeTree) error {
	s := l.plan.Spec
	c := store.Content{Name: s.Name, ID: s.ID, Root: l.fds["root"], Path: step.Fill, Layers: s.Layers}
	if step.Mapped {
		c.IDs = l.ids
	}
	switch {
	case step.SubPath != "" && !step.Exists:
		return l.dir.MakeSubPath(step.Source, step.SubPath, c)
	case step.Fill != "":
		fill := l.dir.Fill
		if step.Bound {
			fill = l.dir.FillBound
		}
		if err := fill(step.Source, c); err != nil {
			return fmt.Errorf("fill %s from the image's %s: %w", step.Source, step.Fill, err)
		}
	}
	return nil
}

func (l *launch) mapFor(mapped bool) int {
	if mapped {
		return l.userns
	}
	return -1
}

// namespaceFlags are clone's, by the names in /proc/PID/ns.
var namespaceFlags = map[string]uint64{
	"mnt": unix.CLONE_NEWNS, "pid": unix.CLONE_NEWPID, "ipc": unix.CLONE_NEWIPC, "uts": unix.CLONE_NEWUTS,
	"cgroup": unix.CLONE_NEWCGROUP, "net": unix.CLONE_NEWNET, "user": unix.CLONE_NEWUSER,
}

func (l *launch) cloneChild(step cloneChild) error {
	var gate [2]int
	gate, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("make the gate: %w", err)
	}
	defer unix.Close(gate[1])
	l.gate = gate[0]
	if l.plan.HandOver {
		if l.notify, err = dialNotify(os.Getenv("NOTIFY_SOCKET")); err != nil {
			return err
		}
	}
	given, err := openFiles(l.plan)
	if err != nil {
		return err
	}
	b := l.plan.compile(&inputs{
		given: given, secrets: l.plan.Spec.SecretEnv,
		files: etcContents(l.plan.Spec), env: l.plan.Spec.environment(), notify: l.notify,
		gate: gate[1], far: gate[0], message: l.message, filter: l.filter,
		base: l.dir.Base(), own: l.dir.Container(l.plan.Spec.Name), outlets: l.channels.ends(),
	})
	pidfd := new(int32)
	l.table = b
	clone := rawcall.Clone{
		// Our memory and not a copy of it: that would cost a tenth of the whole start.
		// The child is alone in its pid namespace, so nobody in there can look at it.
		Flags:      unix.CLONE_PIDFD | unix.CLONE_VM,
		PIDFD:      uint64(uintptr(unsafe.Pointer(pidfd))),
		ExitSignal: uint64(unix.SIGCHLD),
	}
	for _, name := range step.Namespaces {
		clone.Flags |= namespaceFlags[name]
	}
	if step.Sibling {
		clone.Flags |= unix.CLONE_PARENT
		clone.ExitSignal = 0 // it takes ours
	}
	b.Keep(pidfd)
	if l.pid, err = b.Start(clone); err != nil {
		return cloneError(err, step.Namespaces)
	}
	l.pidfd = int(*pidfd)
	l.channels.cloned()
	return nil
}

func cloneError(err error, namespaces []string) error {
	switch {
	case errors.Is(err, unix.EPERM), errors.Is(err, unix.EACCES):
		why := usersRefused("/proc/sys")
		if why == "" {
			why = "this machine allows that only for root, or not at all: a system call filter, AppArmor or SELinux blocks it"
		}
		return fmt.Errorf("make namespaces: %w; %s", err, why)
	case errors.Is(err, unix.ENOSPC):
		return fmt.Errorf("make namespaces: a limit in /proc/sys/user/max_*_namespaces is reached; raise it: %w", err)
	case errors.Is(err, unix.EAGAIN):
		return fmt.Errorf("clone the container's process: no more processes are allowed here (nsrun has some threads itself until it is done); raise the unit's TasksMax=: %w", err)
	}
	return fmt.Errorf("make namespaces %v: %w", namespaces, err)
}

// allIDs is a map of all ids to themselves.
const allIDs = "0 0 4294967295"

// mapsAllIDs says whether a process's user namespace has such a map.
func mapsAllIDs(pid int) bool {
	data, err := kvfile.ReadFile("/proc/" + strconv.Itoa(pid) + "/uid_map")
	return err == nil && strings.Join(strings.Fields(string(data)), " ") == allIDs
}

func (l *launch) mapIDs(step mapIDs) error {
	proc := "/proc/" + strconv.Itoa(l.pid)
	uids := fmt.Sprintf("0 %d %d", l.ids, store.IDsPerContainer)
	if step.Same != "" {
		uids = allIDs
	}
	gids := uids
	if !step.Range {
		uids, gids = fmt.Sprintf("0 %d 1", os.Geteuid()), fmt.Sprintf("0 %d 1", os.Getegid())
		if err := kvfile.WriteFile(proc+"/setgroups", []byte("deny"), 0); err != nil {
			return fmt.Errorf("map ids: %w", err)
		}
	}
	if err := kvfile.WriteFile(proc+"/uid_map", []byte(uids), 0); err != nil {
		return fmt.Errorf("map ids: %w", err)
	}
	if err := kvfile.WriteFile(proc+"/gid_map", []byte(gids), 0); err != nil {
		return fmt.Errorf("map ids: %w", err)
	}
	fd, err := unix.Open(proc+"/ns/user", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open the user namespace: %w", err)
	}
	l.userns = fd
	return nil
}

// idsMapped is what the parent says at the gate when the child's ids are mapped.
const idsMapped = "ids"

func (l *launch) sendIDs() error {
	if err := unix.Sendto(l.gate, []byte(idsMapped), unix.MSG_NOSIGNAL, nil); err != nil {
		return fmt.Errorf("map ids: the new process is gone: %w", err)
	}
	return nil
}

func (l *launch) lookUpUser(user string, groups []string) error {
	ids, err := findUser(user, groups, l.readRoot, l.plan.hasIDRange())
	if err != nil {
		return err
	}
	l.message.uid, l.message.gid = ids.uid, ids.gid
	l.message.groups = int32(copy(l.message.list[:], ids.groups))
	if n := copy(l.message.home[:homeMax-1], "HOME="+ids.home); n < len("HOME="+ids.home) {
		return fmt.Errorf("user %s: its home directory's name is longer than %d bytes; set HOME with -e", user, homeMax-6)
	}
	return nil
}

// readRoot reads a file of the container's root, which is empty when it isn't there.
func (l *launch) readRoot(file string) ([]byte, error) {
	if root, ok := l.fds["root"]; ok {
		return readIn(root, file)
	}
	if layers := l.plan.Spec.Layers; len(layers) > 0 { // not mounted yet
		return readLayers(layers, file)
	}
	return readLayers([]string{l.plan.Spec.RootFS}, file)
}

func (l *launch) openGate() error {
	var fds []int
	for _, name := range l.plan.received() {
		fds = append(fds, l.fds[name])
	}
	if len(fds) > fdsMax {
		return fmt.Errorf("%d volumes: the limit is %d", len(fds), fdsMax)
	}
	payload := unsafe.Slice((*byte)(unsafe.Pointer(l.message)), unsafe.Sizeof(*l.message))
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	err := unix.Sendmsg(l.gate, payload, rights, nil, unix.MSG_NOSIGNAL)
	if !l.plan.HandOver && errors.Is(err, unix.EPIPE) {
		err = nil // it has said why, or was killed: its exit code shows which
	}
	if err != nil {
		return fmt.Errorf("open the gate: the new process is gone: %w", err)
	}
	l.spent = append(l.spent, fds...)
	return nil
}
