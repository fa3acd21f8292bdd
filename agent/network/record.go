package network

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// Record is a container's place on the bridge.
type Record struct {
	ID       string
	Name     string
	PID      int    // its first process ...
	Start    uint64 // ... and when that started, in ticks since boot
	Address  Address
	Hardware string
	Aliases  []string
	Ports    []Forward
	Set      string // that its unit was applied as; see package scope
	Unit     string // the service that it runs in, or whose network it holds; empty: none
	Pending  bool   // its cable isn't connected yet: the ports are taken, and lead nowhere

	// Endpoints are its interfaces, eth0 and so on, if it is on named networks.
	// Address and Hardware are then those of the one that leads out.
	Endpoints    []Endpoint
	Host         string   // its host name
	File         string   // its /etc/hosts, as a file of the machine; empty: not ours to write
	GatewayNames []string // names it has there for the machine
}

// HolderVariable names, in the environment of nsrun run --infra, the service whose network the
// container holds. Its record then has that service as its Unit.
const HolderVariable = "NSRUN_NETWORK_OF"

// Endpoint is what a container has on one network.
type Endpoint struct {
	Network  string // its id; empty: the machine's own bridge
	Name     string // of the network
	Address  Address
	Gateway  Address
	IPv6     string // empty: none
	Hardware string
	Aliases  []string
	Overlay  bool // the network is an overlay network
}

// All returns the ends of a container, also of one that is on the machine's own
// bridge only.
func (r Record) All() []Endpoint {
	if len(r.Endpoints) > 0 {
		return r.Endpoints
	}
	return []Endpoint{{Address: r.Address, Hardware: r.Hardware, Aliases: r.Aliases}}
}

// SharedHardware returns its hardware address on the machine's own bridge; empty: it is not on that one.
func (r Record) SharedHardware() string {
	for _, e := range r.All() {
		if e.Network == "" {
			return e.Hardware
		}
	}
	return ""
}

// State is what was done to the machine for the bridge.
type State struct {
	Subnet Prefix
	MTU    int
	// Opened says that the machine forwarded no packets, and that we had its links
	// do it; Routers are those that do so for somebody else.
	Opened  bool
	Routers []string
	// Forward says that net.ipv4.ip_forward is on because of these containers. Others' packets are
	// dropped, or the machine would be a router for its neighbours. Nothing sets this any more, but a
	// state has it until a reboot, which doctor asks for.
	Forward bool
	// Six says that there is a table of rules for IPv6.
	Six bool
	// Nets are the named networks whose bridges are there, as they were defined
	// when those were made.
	Nets []Named
	// Inbound is not stored. It is found out whenever the rules are made.
	Inbound Inbound
}

// Own is the machine's own bridge.
func (s State) Own() Named {
	return Named{Link: Bridge, Subnet: s.Subnet, Gateway: s.Subnet.Gateway(), MTU: s.MTU}
}

// Net returns the network with an id, false if its bridge isn't there.
func (s State) Net(id string) (Named, bool) {
	if id == "" {
		return s.Own(), true
	}
	i := slices.IndexFunc(s.Nets, func(n Named) bool { return n.ID == id })
	if i < 0 {
		return Named{}, false
	}
	return s.Nets[i], true
}

// Routed says what becomes of others' packets on a machine that forwards packets.
func (s State) Routed() Others {
	if s.Forward {
		return DropOthers
	}
	return LeaveOthers
}

// Dir holds the records. Any number of processes may use it at once; a process
// that changes something must hold the lock.
type Dir struct {
	// OnWarning is told of the failures that an operation goes on after; nil: nobody is.
	OnWarning func(error)

	root  string // lock, NETNS/{bridge,live/ID,nets/ID}
	own   string // of the network namespace we are in
	names string // the directory of the cluster's name server
}

// RunDir is nsrun's run directory, below which records are kept. It is the same
// wherever containers are kept (NSRUN_DIR): the bridge is one for all of them.
const RunDir = "/run/nsrun"

// Open returns the records below a run directory, for the network
// namespace of the calling thread. Nothing need exist.
func Open(run string) (*Dir, error) {
	var st unix.Stat_t
	if err := unix.Stat("/proc/thread-self/ns/net", &st); err != nil {
		return nil, fmt.Errorf("find our network namespace: %w", err)
	}
	root := filepath.Join(run, "network")
	return &Dir{root: root, own: filepath.Join(root, strconv.FormatUint(st.Ino, 10)), names: filepath.Dir(NamesFile)}, nil
}

// Lock takes the lock, having made the directories if need be; call the result
// to unlock.
func (d *Dir) Lock() (unlock func(), err error) {
	if err := os.MkdirAll(d.root, 0o700); err != nil {
		return nil, fmt.Errorf("make the directory for records: %w", err)
	}
	return kvfile.Lock(filepath.Join(d.root, "lock"), unix.O_RDWR|unix.O_CREAT, unix.LOCK_EX)
}

// Records returns those of this network namespace, by id. One that can't be read
// was never finished, and belongs to no container.
func (d *Dir) Records() ([]Record, error) {
	entries, err := os.ReadDir(d.LiveDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list records: %w", err)
	}
	var all []Record
	for _, e := range entries {
		r, err := d.record(e.Name())
		if errors.Is(err, fs.ErrNotExist) {
			continue // gone meanwhile
		}
		if err != nil {
			return nil, fmt.Errorf("read record: %w", err)
		}
		all = append(all, r)
	}
	return all, nil
}

// record reads one file of LiveDir.
func (d *Dir) record(file string) (Record, error) {
	data, err := kvfile.ReadFile(filepath.Join(d.LiveDir(), file))
	if err != nil {
		return Record{}, err
	}
	r, err := decodeRecord(data)
	if err != nil || strings.HasSuffix(file, ".new") {
		r = Record{} // it names no process, so it counts as dead
	}
	r.ID = file
	return r, nil
}

// Find returns the record of a container, in whatever namespace its nsrun was;
// nil when it has none, or none that can be read: [Dir.Records] reports that.
func (d *Dir) Find(id string) *Record {
	files, _ := filepath.Glob(filepath.Join(d.root, "*", "live", id)) // only a bad pattern fails
	for _, file := range files {
		if data, err := os.ReadFile(file); err == nil {
			if r, err := decodeRecord(data); err == nil {
				return &r
			}
		}
	}
	return nil
}

// LiveOn returns the live containers that are on a network, by its id, in
// whatever namespace their nsrun was.
func (d *Dir) LiveOn(id string, alive func(pid int, start uint64) bool) ([]Record, error) {
	files, err := filepath.Glob(filepath.Join(d.root, "*", "live", "*"))
	var all []Record
	for _, file := range files {
		data, err := os.ReadFile(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue // gone meanwhile
		} else if err != nil {
			return nil, fmt.Errorf("read record: %w", err)
		}
		if r, err := decodeRecord(data); err == nil { // otherwise it was never finished
			all = append(all, r)
		}
	}
	live, _ := Split(all, alive)
	return Users(live, id), err
}

// Split separates the live containers from the others.
func Split(all []Record, alive func(pid int, start uint64) bool) (live, dead []Record) {
	for _, r := range all {
		if r.PID > 0 && alive(r.PID, r.Start) {
			live = append(live, r)
		} else {
			dead = append(dead, r)
		}
	}
	return live, dead
}

// Stale says whether something is left of containers that have ended, so that
// there is work for nsrun-network reconcile. It needs no lock.
func (d *Dir) Stale(alive func(pid int, start uint64) bool) bool {
	all, err := d.Records()
	if err != nil {
		return true
	}
	live, dead := Split(all, alive)
	if len(dead) > 0 || len(live) > 0 {
		return len(dead) > 0
	}
	if unix.Access(d.own, unix.F_OK) != nil {
		return false
	}
	overlays, _ := d.Overlays().List() // they keep the bridge; after an error, reconcile reports it
	return len(overlays) == 0
}

// DropSilent drops the record of a container that has ended if that is all there is to do for it:
// it published nothing, nobody knows it by name, and another is alive, so no rule and no bridge has
// to go. Otherwise, and after an error, done is false, and [Dir.Stale] decides.
func (d *Dir) DropSilent(id string, alive func(pid int, start uint64) bool) (done bool) {
	r, err := d.record(id)
	if errors.Is(err, fs.ErrNotExist) {
		return d.anyAlive(alive)
	}
	silent := r.PID > 0 && len(r.Ports)+len(r.Endpoints) == 0
	if err != nil || !silent || alive(r.PID, r.Start) {
		return false
	}
	unlock, err := d.Lock()
	if err != nil {
		return false
	}
	defer unlock()
	return d.anyAlive(alive) && d.Drop(id) == nil
}

// anyAlive reads the records up to the first of a live container.
func (d *Dir) anyAlive(alive func(pid int, start uint64) bool) bool {
	entries, _ := os.ReadDir(d.LiveDir()) // Records reports the error
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		r, err := d.record(e.Name())
		return err == nil && r.PID > 0 && alive(r.PID, r.Start)
	})
}

// Put writes a container's record; Drop removes it. The lock is held.
func (d *Dir) Put(r Record) error {
	if err := os.MkdirAll(filepath.Join(d.own, "live"), 0o700); err != nil {
		return fmt.Errorf("write record: %w", err)
	}
	return d.write(filepath.Join("live", r.ID), r.encode())
}

// Drop removes a container's record; one that isn't there is not an error.
func (d *Dir) Drop(id string) error {
	if err := os.Remove(filepath.Join(d.own, "live", id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove record: %w", err)
	}
	return nil
}

// Root is the directory that holds the records of all network namespaces.
func (d *Dir) Root() string { return d.root }

// StateFile is the path of the file that holds the state. It exists for as long as
// anything of ours is in the kernel.
func (d *Dir) StateFile() string { return filepath.Join(d.own, stateFile) }

const stateFile = "bridge"

// State returns what was done for the bridge; false: nothing.
func (d *Dir) State() (s State, ok bool, err error) {
	data, err := os.ReadFile(d.StateFile())
	if errors.Is(err, fs.ErrNotExist) {
		return State{}, false, nil
	}
	if err == nil {
		s, err = decodeState(data)
	}
	if err == nil {
		s.Nets, err = d.nets()
	}
	if err != nil {
		return State{}, false, fmt.Errorf("read the bridge's state: %w", err)
	}
	return s, true, nil
}

// nets returns the networks of State.
func (d *Dir) nets() ([]Named, error) {
	return readAllNamed(filepath.Join(d.own, "nets"), func(n Named) string { return n.ID })
}

// PutNet notes a network before its bridge is made, DropNet forgets it when that has
// gone. The lock is held.
func (d *Dir) PutNet(n Named) error {
	dir := filepath.Join(d.own, "nets")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("write network %s: %w", n.Name, err)
	}
	return n.write(dir, n.ID)
}

func (d *Dir) DropNet(id string) error {
	if err := os.Remove(filepath.Join(d.own, "nets", id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("forget network %s: %w", id, err)
	}
	return nil
}

// PutState writes the state, without its networks, before the changes are made. The lock is held.
func (d *Dir) PutState(s State) error {
	if err := os.MkdirAll(d.own, 0o700); err != nil {
		return fmt.Errorf("write the bridge's state: %w", err)
	}
	return d.write(stateFile, s.encode())
}

// proxied is a file that is there while a port is published for IPv6 callers,
// which is while systemd runs the proxy for them.
const proxied = "ipv6"

// Proxied is the path of that file.
func (d *Dir) Proxied() string { return filepath.Join(d.own, proxied) }

// PutProxied makes that file or removes it, as live containers need it. The lock
// is held.
func (d *Dir) PutProxied(live []Record) error {
	for _, r := range live {
		if !r.Pending && slices.ContainsFunc(r.Ports, func(f Forward) bool { return f.IPv6 != "" }) {
			if unix.Access(d.Proxied(), unix.F_OK) == nil {
				return nil
			}
			return d.write(proxied, nil)
		}
	}
	if err := os.Remove(d.Proxied()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", d.Proxied(), err)
	}
	return nil
}

// WatchedDirs are the directories in which something changes when records or the file
// of Proxied do.
func (d *Dir) WatchedDirs() []string { return []string{d.own, d.LiveDir()} }

// LiveDir has the records. It comes with the first container and goes with the last.
func (d *Dir) LiveDir() string { return filepath.Join(d.own, "live") }

// Clear removes everything of this network namespace. The lock is held.
func (d *Dir) Clear() error {
	d.Warn(os.RemoveAll(d.AttachedFile())) // it must not fail a stop
	return os.RemoveAll(d.own)
}

func (d *Dir) write(name string, data []byte) error {
	return atomicfile.Write(filepath.Join(d.own, name), data, 0o600)
}

// Owner returns which of these containers has an address, "" for none. No two
// networks have addresses in common.
func Owner(live []Record) func(Address) string {
	return func(a Address) string {
		has := func(e Endpoint) bool { return e.Address == a }
		if i := slices.IndexFunc(live, func(r Record) bool { return r.Address == a || slices.ContainsFunc(r.Endpoints, has) }); i >= 0 {
			return live[i].Name
		}
		return ""
	}
}

// Users returns the containers that are on a network, by its id.
func Users(all []Record, id string) (on []Record) {
	for _, r := range all {
		if slices.ContainsFunc(r.All(), func(e Endpoint) bool { return e.Network == id }) {
			on = append(on, r)
		}
	}
	return on
}

// Taken says which of these containers has published a port that f would clash
// with, "" for none.
func Taken(live []Record, f Forward) string {
	for _, r := range live {
		if slices.ContainsFunc(r.Ports, f.clashes) {
			return r.Name
		}
	}
	return ""
}

// Warn passes err to OnWarning, unless it is nil.
func (d *Dir) Warn(err error) {
	if err != nil && d.OnWarning != nil {
		d.OnWarning(err)
	}
}
