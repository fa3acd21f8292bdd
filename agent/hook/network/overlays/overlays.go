package overlays

import (
	"context"
	"errors"
	"iter"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/registry"
	views "github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// Follow yields the views of some networks from one control machine, and ends with an error.
// The next call then goes to another one.
type Follow func(context.Context, []unit.Network) iter.Seq2[views.View, error]

// Config is what the hook needs of its surroundings; see [OnThisMachine]. All fields are required.
type Config struct {
	Follow Follow
	// Routes lists the addresses that are in use on this machine, apart from overlay networks.
	Routes func() ([]Route, error)
	// Containers lists the live containers on named networks.
	Containers func() ([]Container, error)
	// Alive says whether a container that was listed still runs.
	Alive func(Container) bool
	// Watch calls changed when Containers may have changed, until ctx ends.
	Watch func(ctx context.Context, changed func())
	// Defined returns the machine subnet of a network that nsrun gives new containers; zero: none.
	Defined func(unit.Network) netip.Prefix
	// AwaitWithdrawn waits until an address is out of service, and names the machines where it isn't.
	AwaitWithdrawn func(context.Context, overlay.State, netip.Addr) (late []string)
	// Drain waits for the calls that have already reached the container with a process.
	Drain func(ctx context.Context, pid int)
}

// Hook keeps a machine on its overlay networks. Make it with New.
type Hook struct {
	hook.Nop
	Config
	env     hook.Env
	dir     overlay.Dir
	keyFile string

	record, follow, scan chan struct{} // wake the goroutines of Run

	mu       sync.Mutex
	units    map[unit.Network]bool          // the networks whose units are here
	members  map[unit.Name][]unit.Network   // the units here that name .network files
	held     map[unit.Network]overlay.State // as in the files
	pending  map[unit.Network]overlay.State // newer than held; its machine subnet is to be recorded first
	delayed  map[unit.Network]time.Time     // since when a pending network waits for its own removal
	refusals map[unit.Network]string        // with the fix
	found    []Container                    // by the last scan
	routes   map[unit.Name]route            // made of found and held
	rerouted map[unit.Name]bool             // changes of routes that the agent was not told of
	warned   map[string]bool                // the messages of warnOnce since the last pass without a failure
	key      views.Key                      // zero: not needed yet
	reread   bool                           // the registry may not have what was written
	restream bool                           // views are to be asked for again

	// Only ReportFirst and then keepRecord touch these.
	written   []byte // what the registry has; nil: no record
	inherited bool   // the refusals of an earlier clusterd were read
}

var (
	_ hook.Reporter = (*Hook)(nil)
	_ hook.Router   = (*Hook)(nil)
)

// New returns the hook.
func New(env hook.Env, c Config) *Hook {
	return &Hook{
		Config: c, env: env, reread: true, warned: map[string]bool{}, delayed: map[unit.Network]time.Time{},
		dir:     overlay.Dir(filepath.Join(env.RunDir, filepath.Base(string(overlay.Networks)))),
		keyFile: filepath.Join(env.RunDir, filepath.Base(overlay.KeyFile)),
		record:  make(chan struct{}, 1), follow: make(chan struct{}, 1), scan: make(chan struct{}, 1),
		units: map[unit.Network]bool{}, members: map[unit.Name][]unit.Network{}, refusals: map[unit.Network]string{},
		held: map[unit.Network]overlay.State{}, pending: map[unit.Network]overlay.State{}, rerouted: map[unit.Name]bool{},
	}
}

// Adopt takes over the networks that an earlier clusterd has left. It finds the members' addresses
// before the agent's first report: one without them would reset their connections.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	states, err := h.dir.List()
	if err != nil {
		h.env.Log.Warn("overlay networks not taken over; they wait for a control machine", "error", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range states {
		h.held[s.Name] = s
	}
	for u := range units {
		h.note(u)
	}
	h.findContainers()
}

// Notify follows the units that come and go.
func (h *Hook) Notify(_ context.Context, e hook.Event, u hook.Unit) error {
	if e != hook.Writing && e != hook.Gone {
		return nil
	}
	if e == hook.Gone {
		u.File = nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note(u)
	return nil
}

// note records what a unit is by its file; without one it has left.
func (h *Hook) note(u hook.Unit) {
	delete(h.members, u.Name)
	isOverlay := false
	if u.File != nil {
		_, isOverlay = u.File.Overlay()
		if on := u.File.Memberships(u.Name); len(on) > 0 {
			h.members[u.Name] = slices.Collect(maps.Keys(on))
		}
	}
	n, ok := u.Name.Network()
	if !ok || h.units[n] == isOverlay {
		return
	}
	if h.units[n] = true; !isOverlay {
		delete(h.units, n)
	}
	h.wakeAll()
}

func (h *Hook) wakeAll() {
	hook.Signal(h.record)
	hook.Signal(h.follow)
	hook.Signal(h.scan)
}

// Recheck implements [hook.Rechecker].
func (h *Hook) Recheck() { h.ReportAgain() }

// ReportAgain makes the hook compare its record with the registry's.
func (h *Hook) ReportAgain() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reread = true
	h.wakeAll()
}

// Run keeps the files, the record and the members' addresses until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { h.keepRecord(ctx) })
	all.Go(func() { h.keepFollowing(ctx) })
	all.Go(func() { h.keepMembers(ctx) })
	all.Wait()
	if errors.Is(context.Cause(ctx), registry.ErrRemoved) {
		h.isolate()
	}
}

// isolate leaves a removed machine with its own part of each network.
func (h *Hook) isolate() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range h.held {
		if err := h.dir.Put(alone(s)); err != nil {
			h.env.Log.Warn("overlay network still names the machines of the cluster", "error", err)
		}
	}
}

// alone is a network without the other machines, so that calls to their instances are refused at
// once. It has no epoch: any view of the cluster that the machine joins next is newer.
func alone(s overlay.State) overlay.State {
	own := func(all []netip.Addr) []netip.Addr {
		return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return !s.Own.MachineSubnet.Contains(a) })
	}
	s.Epoch, s.Revision, s.Peers = 0, 0, []views.Peer{s.Own}
	s.Running, s.Services = own(s.Running), slices.Clone(s.Services)
	for i := range s.Services {
		s.Services[i].Ready, s.Services[i].Spare = own(s.Services[i].Ready), own(s.Services[i].Spare)
	}
	return s
}
