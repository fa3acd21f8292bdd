package runtime

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Networks a container can have. Besides these there are container:NAME, the
// network of another container, and ns:PATH, a network namespace by its file.
const (
	NetworkNone   = "none" // a namespace of its own with nothing but loopback
	NetworkHost   = "host"
	NetworkBridge = "bridge" // a namespace of its own with a cable (veth pair) to the machine's bridge

	ofContainer = "container:"
	ofFile      = "ns:"
)

// Bridge is what a container on the bridge asks for.
type Bridge struct {
	Address  string   // empty: one that is free
	Hardware string   // empty: derived from the address
	Aliases  []string // further names, for /etc/hosts
	Publish  []string // in the form of --publish
	Gateway  []string // names for the machine's address on the bridge, for /etc/hosts
	Default  bool     // nobody named the bridge: if there is none it may be NetworkNone
	Joins    []Join   // named networks to join, in place of the machine's bridge
	Hosts    string   // file of the machine that is its /etc/hosts then; empty: it has one of its own
}

// Join is one named network, and what the container asks for there.
type Join struct {
	Network  string // NetworkBridge: the machine's bridge
	Address  string
	IPv6     string
	Hardware string
	Aliases  []string
	Overlay  bool // its names come from the cluster's name server
}

func (b Bridge) names() (names []string) {
	for _, j := range b.Joins {
		names = append(names, j.Network)
	}
	return names
}

// gatewayNames are podman's and docker's for the machine.
var gatewayNames = []string{"host.containers.internal", "host.docker.internal"}

// Network connects containers to the bridge.
type Network interface {
	// Connect begins to connect the container of spec, whose first process is pid,
	// started at start. It closes netns, a descriptor of that process's network. wait
	// returns the container's address and the bridge's; ErrNoBridge, if this
	// machine can't have one.
	Connect(spec Spec, pid int, start uint64, netns int) (wait func() (own, gateway string, err error), err error)
}

// ErrNoBridge says that this machine can't have a bridge.
var ErrNoBridge = errors.New("this machine can't have bridge networks")

// UseNetwork makes n connect containers to the bridge.
func (d *Dir) UseNetwork(n Network) { d.network = n }

// Alive says whether a process runs, known by its id and its start, in ticks
// since boot.
func Alive(pid int, start uint64) bool { return (&store.Live{PID: pid, Start: start}).Alive() }

// joins says whether a network is one that is there already.
func joins(network string) bool {
	return strings.HasPrefix(network, ofContainer) || strings.HasPrefix(network, ofFile)
}

// checkNetwork refuses networks that are not possible.
func checkNetwork(s *Spec, host Host) error {
	switch {
	case s.Network == NetworkNone, s.Network == NetworkHost:
		return nil
	case s.Network != NetworkBridge && !joins(s.Network):
		return fmt.Errorf("--network=%s: use bridge, none, host, container:NAME or ns:PATH", s.Network)
	case !host.Root:
		return fmt.Errorf("--network=%s: needs root; without root use --network=none or --network=host", s.Network)
	case strings.HasPrefix(s.Network, ofFile) && !path.IsAbs(strings.TrimPrefix(s.Network, ofFile)):
		return fmt.Errorf("--network=%s: write the absolute path, such as ns:/run/netns/NAME", s.Network)
	case strings.HasPrefix(s.Network, ofContainer) && s.shared == nil:
		return fmt.Errorf("--network=%s: its container was not looked up", s.Network)
	}
	if s.Network != NetworkBridge {
		return nil
	}
	names := slices.Concat(s.Bridge.Aliases, s.Bridge.Gateway)
	for _, j := range s.Bridge.Joins {
		names = append(names, j.Aliases...)
	}
	for _, name := range names {
		if !OneWord(name) {
			return fmt.Errorf("--network-alias: %q is not a host name; write letters, digits, - and dots", name)
		}
	}
	return nil
}

// shared is the container whose network another one shares.
type shared struct {
	name  string
	live  store.Live
	files map[string]string // its store.EtcFiles
	hosts string            // the file that is its /etc/hosts, if others write into it

	anyIDs bool // its memory is for containers of any ids
}

// ShareNetwork looks up the container that s.Network names as container:NAME, and
// has s share its names, too: /etc/hosts, resolv.conf, and the host name unless s has
// one. For other networks it does nothing.
func (d *Dir) ShareNetwork(s *Spec) error {
	name, ok := strings.CutPrefix(s.Network, ofContainer)
	if !ok {
		return nil
	}
	c, err := d.Get(name)
	if err != nil {
		return fmt.Errorf("--network=%s: %w", s.Network, err)
	}
	if !c.Running() {
		return fmt.Errorf("--network=%s: container %s is not running, and so has no network to share; start it first", s.Network, c.Name)
	}
	share := &shared{name: c.Name, live: *c.Live, files: map[string]string{}}
	// As the container sees them: its links can't lead out.
	root, err := unix.Open(fmt.Sprintf("/proc/%d/root", c.Live.PID), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("--network=%s: look into %s: %w", s.Network, c.Name, err)
	}
	defer unix.Close(root)
	for _, file := range store.EtcFiles {
		text, err := readIn(root, "/etc/"+file)
		if err != nil {
			return fmt.Errorf("--network=%s: %w", s.Network, err)
		}
		share.files[file] = string(text)
	}
	if !c.Live.Alive() { // the pid belonged to another process by then
		return fmt.Errorf("--network=%s: container %s has just ended; start it first", s.Network, c.Name)
	}
	if file := d.HostsFile(c.Name); len(c.Networks) > 0 && unix.Access(file, unix.R_OK) == nil {
		share.hosts = file
	}
	if s.Hostname != "" {
		share.files["hostname"] = s.Hostname + "\n"
		if !slices.Contains(strings.Fields(share.files["hosts"]), s.Hostname) {
			share.files["hosts"] = strings.TrimRight(share.files["hosts"], "\n") + "\n127.0.1.1\t" + s.Hostname + "\n"
		}
	} else if host := strings.TrimSpace(share.files["hostname"]); OneWord(host) && len(host) <= hostnameMax {
		s.Hostname = host
	}
	s.shared, s.Network = share, ofContainer+c.Name
	return nil
}

// openNetwork opens the network namespace that a container is to join.
func (s *Spec) openNetwork() (int, error) {
	file, named := strings.CutPrefix(s.Network, ofFile)
	if !named {
		pidfd, err := s.shared.live.Open()
		if err != nil {
			return -1, fmt.Errorf("join the network of %s: it has just ended; start it first", s.shared.name)
		}
		defer unix.Close(pidfd)
		file = fmt.Sprintf("/proc/%d/ns/net", s.shared.live.PID)
		fd, err := unix.Open(file, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil && !s.shared.live.Alive() {
			unix.Close(fd)
			return -1, fmt.Errorf("join the network of %s: it has just ended; start it first", s.shared.name)
		}
		return fd, err
	}
	fd, err := unix.Open(file, unix.O_RDONLY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1, fmt.Errorf("--network=ns:%s: %w; make it: ip netns add NAME, which is /run/netns/NAME then", file, err)
	}
	return fd, nil
}

// inNetwork carries f out in the network namespace that the container is to
// join: the child must be born there, since the user namespace that it is born
// into has no rights over it. Nor can it mount the sysfs that shows it, so that
// is made here, too. The thread is locked.
func (l *launch) inNetwork(f func() error) error {
	ns, err := l.plan.Spec.openNetwork()
	if err != nil {
		return err
	}
	defer unix.Close(ns)
	own, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open our own network: %w", err)
	}
	defer unix.Close(own)
	switch err := unix.Setns(ns, unix.CLONE_NEWNET); {
	case errors.Is(err, unix.EINVAL):
		return fmt.Errorf("--network=%s: that is not a network namespace; ip netns list shows those with a name", l.plan.Spec.Network)
	case err != nil:
		return fmt.Errorf("join the network: %w", err)
	}
	fd, err := sysFS()
	if err == nil {
		l.fds["sysfs"] = fd
		err = f()
	}
	if back := unix.Setns(own, unix.CLONE_NEWNET); back != nil {
		return errors.Join(err, fmt.Errorf("come back from the other network: %w", back))
	}
	return err
}

// sysFS makes a sysfs that shows this thread's network.
func sysFS() (int, error) {
	fs, err := unix.Fsopen("sysfs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return -1, fmt.Errorf("make sysfs: %w", err)
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return -1, fmt.Errorf("make sysfs: %w", err)
	}
	fd, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY|unix.MOUNT_ATTR_NOSUID|unix.MOUNT_ATTR_NODEV|unix.MOUNT_ATTR_NOEXEC)
	if err != nil {
		return -1, fmt.Errorf("make sysfs: %w", err)
	}
	return fd, nil
}

// sharesHosts says whether others write into the container's /etc/hosts while it
// runs: on named networks, its own or another's, unless it has brought its own file.
func (s *Spec) sharesHosts() bool {
	return (s.Network == NetworkBridge && len(s.Bridge.Joins) > 0 || s.shared != nil && s.shared.hosts != "") &&
		!slices.ContainsFunc(s.Volumes, func(v Volume) bool { return path.Clean(v.Target) == "/etc/hosts" })
}

// makeHosts writes the container's /etc/hosts next to its other stored files, and
// takes a mount of that. Its root owns the file. In another's network it is the
// other's file, which it can read.
func (l *launch) makeHosts() (err error) {
	const attr = unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NOEXEC
	if other := l.plan.Spec.shared; other != nil {
		l.fds["hosts"], err = resolvedTree(other.hosts, -1, attr|unix.MOUNT_ATTR_RDONLY)
		return err
	}
	file := l.dir.HostsFile(l.plan.Spec.Name)
	err = kvfile.WriteFile(file, []byte(etcContents(l.plan.Spec)["hosts"]), 0o644)
	if err == nil {
		err = os.Chown(file, int(l.ids), int(l.ids))
	}
	if err != nil {
		return fmt.Errorf("make /etc/hosts: %w", err)
	}
	b := &l.plan.Spec.Bridge
	b.Hosts, b.Gateway = file, slices.Concat(gatewayNames, b.Gateway)
	l.fds["hosts"], err = resolvedTree(file, -1, attr)
	return err
}

// connect begins to connect the container to the bridge.
func (l *launch) connect() error {
	if l.dir.network == nil {
		return errors.New("--network=bridge: no helper is available to connect it")
	}
	start, _, err := store.StartTime(l.pid)
	if err != nil {
		return fmt.Errorf("connect it to the bridge: its process is gone: %w", err)
	}
	netns, err := unix.Open(fmt.Sprintf("/proc/%d/ns/net", l.pid), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		// If the process still exists, its id can't have been reused.
		if err = unix.PidfdSendSignal(l.pidfd, 0, nil, 0); err != nil {
			unix.Close(netns)
		}
	}
	if err != nil {
		return fmt.Errorf("connect it to the bridge: its process is gone: %w", err)
	}
	l.connected, err = l.dir.network.Connect(l.plan.Spec, l.pid, start, netns)
	return err
}

// awaitNetwork waits until the container is connected, and keeps its address
// and the bridge's for the gate.
func (l *launch) awaitNetwork() error {
	own, gateway, err := l.connected()
	l.connected = nil
	if errors.Is(err, ErrNoBridge) && l.plan.Spec.Bridge.Default {
		fmt.Fprintf(os.Stderr, "nsrun: run %s: warning: %v; so it has loopback only; write --network=none if that is intended\n", l.plan.Spec.Name, err)
		own, gateway, err = "127.0.1.1", "127.0.0.1", nil
	}
	if err != nil {
		return err
	}
	l.message.ownLen = int32(copy(l.message.own[:], own))
	l.message.gatewayLen = int32(copy(l.message.gateway[:], gateway))
	return nil
}
