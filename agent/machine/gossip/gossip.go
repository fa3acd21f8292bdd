package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// State is what gossip says of a machine.
type State int

const (
	Unknown State = iota // never heard of
	Alive
	Suspect // does not answer somebody; it may still object
	Dead    // does not answer, or said that it left
)

func (s State) String() string { return [...]string{"unknown", "alive", "suspect", "dead"}[s] }

// Config is what a Gossip works with.
type Config struct {
	// Name is this machine's identity.
	Name registry.MachineID
	// Cluster keeps clusters apart that share a network. It may be empty.
	Cluster string
	// BindAddr and Port are where it listens, TCP and UDP. Port 0 takes any free one.
	BindAddr string
	Port     int
	// Announce is the address that the others call; zero: BindAddr.
	Announce netip.Addr
	// Key has 32 bytes and is required.
	Key []byte
	// OtherKey is accepted, too, during a rotation of the keys; else empty.
	OtherKey []byte
	// Boot is the id of this machine's boot, for the others to know.
	Boot string
	// Moved says that the others may know this machine by another address.
	Moved bool
	// Silence is how long after its last answer a machine that comes and goes is only Suspect, on
	// a machine that announces a [Control]. Short outages then don't add up to a death.
	Silence time.Duration
	// Changed is called when the State of a machine may have changed; nil
	// leaves it out. It must return soon.
	Changed func(registry.MachineID)
	// Log is required.
	Log *slog.Logger
}

// Gossip is this machine's part in the gossip. Make it with New.
type Gossip struct {
	config Config
	list   *memberlist.Memberlist
	keys   *memberlist.Keyring
	dials  *transport
	queue  *memberlist.TransmitLimitedQueue
	wake   chan struct{}
	mu     sync.Mutex
	states map[registry.MachineID]*heard
	peers  map[string]bool // host:port
	// own is what this machine announces about itself; others is what control machines announce.
	own    *Control
	others map[registry.MachineID]Control
	boots  map[registry.MachineID]string // the boots that others are in
	// addresses are those of the members, this machine too, as host:port. memberlist changes
	// what its Members returns under a lock that only its events are called with.
	addresses map[registry.MachineID]string
}

// heard is what is known of one machine.
type heard struct {
	alive     bool
	suspected time.Time // zero: not suspected
	unheard   time.Time // see Unheard
	answered  time.Time // its last sign of life after it was given up
	confirmed time.Time // the latest moment for which Confirm has an answer
	pinged    bool      // a ping of Confirm is under way
}

// The interval and timeouts of probes. A dead machine is known everywhere in
// 1.4 s at 10 machines and in 2.7 s at 100; memberlist stretches its own
// timeouts where this machine itself is slow.
const (
	probeEvery   = 250 * time.Millisecond
	probeTimeout = 100 * time.Millisecond
	gossipEvery  = probeEvery / 2 // each tick wakes clusterd, even with nothing to tell
	suspectedFor = 4 * probeEvery // at least, with up to ten machines; memberlist's SuspicionMult
)

// datagramMax fits an MTU of 1280 with all headers: many firewalls drop fragments.
const datagramMax = 1200

// New listens and begins to gossip. It knows nobody until Peers is called.
func New(c Config) (*Gossip, error) {
	if len(c.Key) != 32 {
		return nil, fmt.Errorf("start gossip: the key has %d bytes, not 32; take the gossip key that clusterd init made", len(c.Key))
	}
	if c.Name == "" || c.Log == nil {
		return nil, errors.New("start gossip: Name and Log must be set")
	}
	if c.Changed == nil {
		c.Changed = func(registry.MachineID) {}
	}
	g := &Gossip{config: c, wake: make(chan struct{}, 1), states: map[registry.MachineID]*heard{}, peers: map[string]bool{}, others: map[registry.MachineID]Control{}, boots: map[registry.MachineID]string{}, addresses: map[registry.MachineID]string{}}
	g.queue = &memberlist.TransmitLimitedQueue{NumNodes: g.known, RetransmitMult: 3}
	g.keys = new(memberlist.Keyring)
	err := g.UseKeys(c.Key, c.OtherKey)
	if err != nil {
		return nil, err
	}
	m := g.memberlistConfig()
	if g.dials, err = listen(c.BindAddr, c.Port, m.Logger); err != nil {
		return nil, fmt.Errorf("start gossip at %s: %w; is the port free?", net.JoinHostPort(c.BindAddr, strconv.Itoa(c.Port)), err)
	}
	m.Transport = g.dials
	m.BindPort = g.dials.address().Port
	m.AdvertisePort = m.BindPort
	if g.list, err = memberlist.Create(m); err != nil {
		return nil, errors.Join(fmt.Errorf("start gossip: %w", err), g.dials.Shutdown())
	}
	return g, nil
}

func (g *Gossip) memberlistConfig() *memberlist.Config {
	m := memberlist.DefaultLANConfig()
	m.Name = string(g.config.Name)
	m.Label = g.config.Cluster
	m.BindAddr = g.config.BindAddr
	if g.config.Announce.IsValid() {
		m.AdvertiseAddr = g.config.Announce.String()
	}
	m.UDPBufferSize = datagramMax
	m.Keyring = g.keys
	m.ProbeInterval, m.ProbeTimeout, m.GossipInterval = probeEvery, probeTimeout, gossipEvery
	m.EnableCompression = false // anybody with the key could send a decompression bomb
	m.DeadNodeReclaimTime = time.Second
	m.DNSConfigPath = "/dev/null" // addresses are numbers
	m.Logger = log.New(&lines{g}, "", 0)
	m.Events, m.Delegate, m.Ping, m.Conflict = &events{g}, &delegate{g}, &pings{g}, &conflicts{g}
	return m
}

// Addr is where the others reach this machine's gossip.
func (g *Gossip) Addr() string { return g.list.LocalNode().Address() }

// Peers says where machines may be found, as host:port. Those that are not
// heard of are asked again and again.
func (g *Gossip) Peers(addresses []string) {
	peers := map[string]bool{}
	for _, a := range addresses {
		peers[a] = true
	}
	g.mu.Lock()
	known := maps.Equal(peers, g.peers)
	g.peers = peers
	g.mu.Unlock()
	if known {
		return
	}
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// Meet asks all peers at once what they know, and returns when all have answered or ctx ends.
func (g *Gossip) Meet(ctx context.Context) {
	g.mu.Lock()
	peers := slices.Collect(maps.Keys(g.peers))
	g.mu.Unlock()
	peers = slices.DeleteFunc(peers, func(p string) bool { return p == g.Addr() })
	answered := make(chan struct{}, len(peers))
	for _, p := range peers {
		go func() { // runs until the peer answers or is given up, or gossip ends
			_, _ = g.list.Join([]string{p})
			answered <- struct{}{}
		}()
	}
	for range peers {
		select {
		case <-ctx.Done():
			return
		case <-answered:
		}
	}
}

// Run joins peers that are not heard of, until ctx ends. It is called once.
func (g *Gossip) Run(ctx context.Context) {
	context.AfterFunc(ctx, func() { close(g.dials.ended) })
	pauses := backoff.Backoff{First: 500 * time.Millisecond, Max: 15 * time.Second, NoJitter: true}
	began := time.Now()
	for {
		if g.joinSome(g.config.Moved && time.Since(began) < believedAfter) {
			pauses.Reset()
		}
		select {
		case <-ctx.Done():
			return
		case <-g.wake:
			pauses.Reset()
		case <-time.After(pauses.Next()):
		}
	}
}

// believedAfter is when the others have found out for certain that nobody answers at the
// address that a machine had: only then do they believe another one.
const believedAfter = 8 * time.Second

// joinSome asks a few of the peers that are not members; if again is set, members too.
// It returns whether anybody answered.
func (g *Gossip) joinSome(again bool) bool {
	const some = 3
	members := map[string]bool{}
	g.mu.Lock()
	for _, address := range g.addresses {
		members[address] = true
	}
	var missing []string
	for p := range g.peers { // in any order: others are asked the next time
		if (again || !members[p]) && len(missing) < some {
			missing = append(missing, p)
		}
	}
	g.mu.Unlock()
	if len(missing) == 0 {
		return false
	}
	slices.Sort(missing)
	n, err := g.list.Join(missing)
	if err != nil {
		g.config.Log.Debug("gossip peers don't answer", "peers", missing, "error", err)
	}
	return n > 0
}

// State is what gossip says of a machine.
func (g *Gossip) State(m registry.MachineID) State {
	if m == g.config.Name {
		return Alive
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.states[m]
	switch {
	case h == nil:
		return Unknown
	case !h.alive && time.Since(h.answered) < g.config.Silence:
		return Suspect
	case !h.alive:
		return Dead
	case !h.suspected.IsZero() && time.Since(h.suspected) < g.suspicionMax():
		return Suspect
	}
	return Alive
}

// Members returns host:port of the machines that are not known to be dead, this one among them.
func (g *Gossip) Members() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Values(g.addresses))
}

// Addresses is [Gossip.Members] by machine.
func (g *Gossip) Addresses() map[registry.MachineID]string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.addresses)
}

// At is the machine that has an address.
func (g *Gossip) At(address string) (registry.MachineID, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for m, at := range g.addresses {
		if host, _, _ := net.SplitHostPort(at); host == address {
			return m, true
		}
	}
	return "", false
}

// suspicionMax is when a suspicion that nobody confirmed is over: then
// memberlist has either declared the machine dead or heard its objection.
func (g *Gossip) suspicionMax() time.Duration {
	scale := 1
	for n := len(g.states); n > 10; n /= 10 {
		scale++
	}
	return 6 * suspectedFor * time.Duration(scale)
}

func (g *Gossip) known() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.states)
}

// Leave says good-bye, so that the others need not find out, and stops.
func (g *Gossip) Leave(timeout time.Duration) error {
	err := g.list.Leave(timeout)
	if err := errors.Join(err, g.list.Shutdown()); err != nil {
		return fmt.Errorf("leave gossip: %w", err)
	}
	return nil
}

// Move is Leave for a machine that has lost the address it was reached at. The others take its
// next one at once, as they do for any machine that left.
func (g *Gossip) Move(timeout time.Duration) error {
	g.dials.moved.Store(true)
	return g.Leave(timeout)
}

// Moved reports whether Move was called.
func (g *Gossip) Moved() bool { return g.dials.moved.Load() }

// Stop ends without a word; the others find out.
func (g *Gossip) Stop() error {
	if err := g.list.Shutdown(); err != nil {
		return fmt.Errorf("stop gossip: %w", err)
	}
	return nil
}
