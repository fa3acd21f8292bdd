package bridge

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/closer"
	"github.com/clusterd/clusterd/unit/publish"
)

// ErrUnavailable says that this machine, or what we may do on it, doesn't allow a bridge.
var ErrUnavailable = errors.New("unavailable")

// unavailableError is an error that is ErrUnavailable, too, and doesn't say so.
type unavailableError struct{ error }

func (e unavailableError) Unwrap() error        { return e.error }
func (e unavailableError) Is(target error) bool { return target == ErrUnavailable }

// Request is what a container wants of the bridge.
type Request struct {
	ID, Name  string
	PID       int    // its first process, which hasn't begun yet ...
	Start     uint64 // ... and when that started, in ticks since boot
	Netns     int    // descriptor of its network namespace
	Address   network.Address
	Hardware  string // empty: derived from the address
	Aliases   []string
	Publish   []publish.Port
	Set, Unit string // see network.Record

	Joins        []Join              // named networks to join; none: the machine's own bridge
	Networks     network.Definitions // where they are defined
	Host         string              // its host name
	File         string              // its /etc/hosts, see network.Record
	GatewayNames []string            // names for the machine in there
}

// Alive says whether a process, identified by its id and start time, runs.
type Alive func(pid int, start uint64) bool

// Up connects a container and returns its record and the bridge's state. Its
// ports lead to it once it can answer there; until then they refuse. What is left
// of containers that have ended is removed along the way. When it fails nothing is left.
func Up(d *network.Dir, c network.Config, w Request, alive Alive) (network.Record, network.State, error) {
	l, err := lockRecords(d, alive)
	if err != nil {
		return network.Record{}, network.State{}, err
	}
	r, s, err := l.claim(c, w)
	if err != nil {
		l.release()
		return r, s, err
	}
	r, err = l.connect(r, s, w.Netns, alive)
	if err == nil {
		err = catchUp(d, r, s, alive)
	}
	if err == nil {
		err = closer.Admit(r)
	}
	if err != nil {
		return r, s, errors.Join(err, undo(d, w.ID, alive))
	}
	return r, s, nil
}

// lockedRecords are the containers on the bridge, while the lock is held. Reading them takes
// two files for each, so a start does that as seldom as it can.
type lockedRecords struct {
	dir        *network.Dir
	kernel     *kernel
	live, dead []network.Record
	unlock     func()
}

// lockRecords takes the lock, which the caller must release.
func lockRecords(d *network.Dir, alive Alive) (*lockedRecords, error) {
	unlock, err := d.Lock()
	if err != nil {
		return nil, err
	}
	all, err := d.Records()
	if err != nil {
		unlock()
		return nil, err
	}
	k, err := open()
	if err != nil {
		unlock()
		return nil, err
	}
	live, dead := network.Split(all, alive)
	return &lockedRecords{dir: d, kernel: k, live: live, dead: dead, unlock: unlock}, nil
}

func (l *lockedRecords) release() {
	l.kernel.close()
	l.unlock()
}

// claim takes an address and ports for a container, and makes the bridge if it is
// the first.
func (l *lockedRecords) claim(c network.Config, w Request) (r network.Record, s network.State, err error) {
	d := l.dir
	k := l.kernel
	if s, err = k.state(d, c, w.Networks, l.live); err != nil {
		return r, s, err
	}
	networks, err := k.networks(d, &s, w, l.live)
	if err == nil {
		r, err = w.record(s.Subnet, networks, l.live)
	}
	if err == nil {
		err = d.Put(r)
	}
	if err == nil {
		err = errors.Join(k.makeBridge(s), k.makeBridges(s, []network.Record{r}, false))
	}
	// In the order of Records: the same containers must give the same rules.
	at, _ := slices.BinarySearchFunc(l.live, r, func(a, b network.Record) int { return strings.Compare(a.ID, b.ID) })
	live := slices.Concat(l.live[:at], []network.Record{r}, l.live[at:])
	// The address may be a dead container's, whose ports must not lead to the new one.
	if err == nil && slices.ContainsFunc(l.dead, func(old network.Record) bool { return len(old.Ports) > 0 }) {
		err = k.reconcile(d, live, l.dead, network.Record{})
		if err == nil {
			l.dead = nil
		}
	}
	if err != nil {
		return r, s, errors.Join(err, k.reconcile(d, l.live, append(l.dead, r), network.Record{}))
	}
	l.live = live
	return r, s, nil
}

// connect plugs a container in and admits it. It releases the lock.
func (l *lockedRecords) connect(r network.Record, s network.State, ns int, alive Alive) (network.Record, error) {
	if len(r.Ports) == 0 { // the rules need not wait
		cable := make(chan error, 1)
		go func() { cable <- plug(r, s, ns) }()
		admitted, err := l.admit(r)
		l.release()
		return admitted, errors.Join(err, <-cable)
	}
	// Its ports must not lead to it before it can answer. Other starts go on meanwhile.
	l.release()
	if err := plug(r, s, ns); err != nil {
		return r, err
	}
	again, err := lockRecords(l.dir, alive)
	if err != nil {
		return r, err
	}
	defer again.release()
	return again.admit(r)
}

// state returns the bridge's state, and begins one if there is none. The lock is held.
func (k *kernel) state(d *network.Dir, c network.Config, named network.Definitions, live []network.Record) (network.State, error) {
	s, there, err := d.State()
	// The number of a namespace is given to another when it is gone, and then the
	// state belongs to the earlier one.
	if err != nil || there && (len(live) > 0 || k.installed()) {
		return s, err
	}
	if s, err = k.choose(c, named); err != nil {
		return s, err
	}
	return s, d.PutState(s)
}

// admit lets packets for a container's ports in, now that it is connected.
func (l *lockedRecords) admit(r network.Record) (network.Record, error) {
	i := slices.IndexFunc(l.live, func(other network.Record) bool { return other.ID == r.ID })
	if i < 0 {
		return r, errors.New("the container's process is gone")
	}
	r.Pending = false
	l.live[i] = r
	if err := l.dir.Put(r); err != nil {
		return r, err
	}
	return r, l.kernel.reconcile(l.dir, l.live, l.dead, r)
}

// record decides what the container gets.
func (w Request) record(subnet network.Prefix, networks []network.Named, live []network.Record) (network.Record, error) {
	r := network.Record{ID: w.ID, Name: w.Name, PID: w.PID, Start: w.Start, Hardware: w.Hardware, Aliases: w.Aliases, Set: w.Set, Unit: w.Unit, Pending: true, Host: w.Host, File: w.File, GatewayNames: w.GatewayNames}
	var err error
	if len(networks) > 0 {
		if r.Endpoints, err = w.endpoints(networks, live); err != nil {
			return r, err
		}
		out := firstExternal(networks)
		r.Address, r.Hardware = r.Endpoints[max(0, out)].Address, r.Endpoints[max(0, out)].Hardware
		if out < 0 { // nobody outside is to reach it
			return r, nil
		}
	} else if r.Address, err = subnet.Choose(w.Name, w.Address, network.Owner(live)); err != nil {
		return r, err
	}
	if r.Hardware == "" {
		r.Hardware = r.Address.Hardware()
	}
	if len(w.Publish) == 0 {
		return r, nil
	}
	first, last, err := ephemeral()
	if err != nil {
		return r, err
	}
	r.Ports, err = network.Assign(w.Name, w.Publish, first, last, func(f network.Forward) error {
		if name := network.Taken(live, f); name != "" {
			return fmt.Errorf("port %d/%s of the machine is used by container %s; choose another, or stop that container: nsrun stop %s", f.Port, f.Protocol, name, name)
		}
		return checkPortFree(f)
	})
	return r, err
}

// ephemeral is the range of ports that the machine takes for itself.
func ephemeral() (first, last uint16, err error) {
	const file = "/proc/sys/net/ipv4/ip_local_port_range"
	data, err := os.ReadFile(file)
	if err != nil {
		return 0, 0, err
	}
	f := strings.Fields(string(data))
	if len(f) == 2 {
		from, err1 := strconv.ParseUint(f[0], 10, 16)
		to, err2 := strconv.ParseUint(f[1], 10, 16)
		if err1 == nil && err2 == nil && from > 0 && from < to {
			return uint16(from), uint16(to), nil
		}
	}
	return 0, 0, fmt.Errorf("read %s: %q are not two ports", file, data)
}

// Reconcile removes what is left of containers that have ended, and everything
// when no container is alive and no overlay network is defined.
func Reconcile(d *network.Dir, alive Alive) error { return undo(d, "", alive) }

// undo is Reconcile with one container taken for dead, by its id.
func undo(d *network.Dir, id string, alive Alive) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	all, err := d.Records()
	if err != nil {
		return err
	}
	var live, dead []network.Record
	for _, r := range all {
		if r.ID != id && r.PID > 0 && alive(r.PID, r.Start) {
			live = append(live, r)
		} else {
			dead = append(dead, r)
		}
	}
	k, err := open()
	if err != nil {
		return err
	}
	defer k.close()
	return k.reconcile(d, live, dead, network.Record{})
}

// reconcile brings the kernel up to date for live containers, then drops the records
// of the dead. fresh is the container whose ports are new. The lock is held.
func (k *kernel) reconcile(d *network.Dir, live, dead []network.Record, fresh network.Record) error {
	s, there, err := d.State()
	if err != nil {
		return err
	}
	if err := k.dropOverlays(d, &s, live); err != nil {
		return err
	}
	if len(live) == 0 && !s.HasOverlays() {
		if there {
			d.Warn(admission{}.install())
			if err := k.dismantle(s, dead); err != nil {
				return err
			}
		}
		return d.Clear()
	}
	if s, err = recordRouters(d, s); err != nil {
		return err
	}
	if err := k.install(s, live, dead, fresh); err != nil {
		return err
	}
	if err := errors.Join(k.reconcileIPv6(d, s, live, false), k.dropBridges(d, s, live)); err != nil {
		return err
	}
	// None of these may fail a start.
	d.Warn(admissionOf(s, live).install())
	d.Warn(d.PutAttached(s, live))
	d.Warn(updateHosts(live))
	if err := d.PutProxied(live); err != nil {
		return err
	}
	for _, old := range dead {
		if err := d.Drop(old.ID); err != nil {
			return err
		}
	}
	return nil
}

// unavailable marks the errors by which a kernel says that it can't, or that we
// may not.
func unavailable(err error) error {
	for _, e := range []error{
		unix.EOPNOTSUPP, unix.EAFNOSUPPORT, unix.EPROTONOSUPPORT, unix.EPFNOSUPPORT, unix.ENOENT, unix.EPERM, unix.EACCES, unix.EROFS, unix.ENODEV,
	} {
		if errors.Is(err, e) {
			return unavailableError{err}
		}
	}
	return err
}
