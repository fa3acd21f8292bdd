package sim

import (
	"bufio"
	"context"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/hook/volumes/locks"
	replicated "github.com/clusterd/clusterd/agent/hook/volumes/replica"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/hostsim"
	"github.com/clusterd/clusterd/agent/volume"
	"github.com/clusterd/clusterd/registry"
)

// pool is a machine's disk with its volumes, and the real clusterd-copies.service on it.
type pool struct {
	*hostsim.Machine
	orders, calls *socket // of the service's present run
	onDisk        *volume.Store

	blocked   time.Time // until when no stream comes or goes
	disturbed time.Time // until when the service may not have answered other machines
	burstEnds time.Time // streams that it receives take until then
	deaf      bool      // its requests arrive, but no answers
	reverted  spell     // the disk was set back, and the copies have not caught up yet
	failed    bool      // the pool is broken

	hangEnds   time.Time // of the disk's last hang
	failsSends bool
}

// peerFaults is what the replicators' goroutines read of the world.
type peerFaults struct {
	trouble
	apartUntil [3]time.Time // by machine
	burstEnds  [3]time.Time // likewise
	deaf       [3]bool      // likewise
}

// publishFaults is called after each step of the world.
func (w *world) publishFaults() {
	now := peerFaults{trouble: w.trouble}
	w.lossy = w.lossy || w.trouble.lose > 0
	for i, m := range w.machines {
		now.deaf[i] = m.pool.deaf
		now.burstEnds[i] = m.pool.burstEnds
		switch {
		case m.cut && w.seed%2 == 0:
			now.apartUntil[i] = w.began.AddDate(1, 0, 0)
			m.pool.disturb(0)
		default:
			now.apartUntil[i] = m.pool.blocked
		}
	}
	if was := w.peerFaults.Load(); was == nil || *was != now {
		w.peerFaults.Store(new(now))
	}
}

func (p *pool) disturb(d time.Duration) { p.disturbed = latest(p.disturbed, time.Now().Add(d)) }

// addPools gives each machine a disk, and connects their replicators.
func (w *world) addPools() {
	network, index := hostsim.NewNetwork(w.seed), map[string]int{}
	w.replicators = network
	network.Passes = func(from, to string) bool {
		if from == ingressID || to == ingressID {
			return true
		}
		f := w.peerFaults.Load()
		if f.deaf[index[to]] {
			return false
		}
		return !time.Now().Before(latest(f.apartUntil[index[from]], f.apartUntil[index[to]])) && !w.dice(from+to).sometimes(f.lose)
	}
	network.StreamTime = func(from, to string) time.Duration {
		r := w.dice(from + to)
		burst := max(time.Until(w.peerFaults.Load().burstEnds[index[to]]), 0)
		return burst + r.upTo(pick(r, 100*time.Millisecond, time.Second, time.Second, 4*time.Second))
	}
	for i, m := range w.machines {
		index[string(m.id)] = i
		m.pool = &pool{Machine: network.Add(string(m.id), filepath.Join(w.root, m.name+"-disk"))}
		m.pool.onDisk = volume.New(m.pool.Store)
		m.pool.Inject(m.interruptReplicator)
	}
}

// startReplicator replaces the service, and with it all that was only in its memory.
func (m *machine) startReplicator() {
	p := m.pool
	p.Crash()
	p.disturb(time.Second)
	p.Containers, p.Leases = m.systemd.volumeUsers, m.deadlines()
	p.Start(func(ctx context.Context, h *host.Host) func() {
		orders, calls := newSocket(ctx), newSocket(ctx)
		p.orders, p.calls = orders, calls
		log := (&link{machine: m, who: m.name + "'s keeper", killed: p.Killed}).log()
		return func() { replicator.Serve(ctx, h, orders, calls, log) }
	})
}

// interruptReplicator now and then puts a crash or a power cut between two operations on the disk.
func (m *machine) interruptReplicator(operation, _ string) error {
	often := m.peerFaults.Load().crash
	changesDisk := slices.Contains([]string{"Create", "Snapshot", "Clone", "Delete", "CopyTree", "Received", "WriteSync", "SyncDir"}, operation)
	if often == 0 || !changesDisk || !m.dice(m.name+operation).sometimes(2*often) {
		return nil
	}
	m.pool.Kill()
	m.post(&question{who: m.name, text: "the keeper has ended", fate: func(*question) {
		if m.say("%s: the keeper ends before %s", m.name, operation); m.dice("power").sometimes(3) {
			m.cutPower(20 * time.Second)
		} else if m.on {
			m.startReplicator()
		}
	}})
	return nil
}

// cutPower turns a machine off for at most a time.
func (m *machine) cutPower(most time.Duration) {
	if m.on {
		m.powerOff()
		m.after(m.dice("power").upTo(most), m.boot)
	}
}

// volumeUsers are the containers of the units that run.
func (s *systemd) volumeUsers() (all []*store.Container) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, u := range slices.Sorted(maps.Keys(s.runs)) {
		if r := s.runs[u]; r.alive() && len(r.mounts) > 0 {
			c := &store.Container{Live: &store.Live{}}
			c.Name, c.Unit = u.Prefix(), string(u)
			for _, v := range r.mounts {
				c.Volumes = append(c.Volumes, store.Volume{Name: v.volume, Source: v.dir})
			}
			all = append(all, c)
		}
	}
	return all
}

// poolFacts are those of a machine that has btrfs.
func poolFacts() map[string]string {
	return map[string]string{registry.FactPool: registry.PoolBtrfs}
}

// replicationHooks are the real hooks, in clusterd's order.
func (l *link) replicationHooks(env hook.Env) hook.List {
	onDisk := l.pool.onDisk
	h := replicated.New(env, "", "", l.pool.Store, onDisk.NoteChange)
	h.Dial = l.dialReplicator
	h.TakeSnapshot = l.takeSnapshot
	return hook.List{h, locks.New(env, onDisk), volumehook.New(env, allVolumes{&l.volumes, onDisk})}
}

// allVolumes are those that are only modelled, and those on the disk.
type allVolumes struct {
	*volumes
	onDisk *volume.Store
}

func (v allVolumes) Changed() <-chan struct{} { return v.onDisk.Changed() }

func (v allVolumes) List() ([]volumehook.Volume, error) {
	list, err := v.volumes.List()
	found, _ := v.onDisk.List() // a new disk has no directory for them
	for _, one := range found {
		list = append(list, volumehook.Volume{Name: one.Name}) // the times of files are not simulated
	}
	return list, err
}

// socket is a listener in memory.
type socket struct {
	open     context.Context
	close    context.CancelFunc
	arriving chan net.Conn
}

func newSocket(ctx context.Context) *socket {
	s := &socket{arriving: make(chan net.Conn)}
	s.open, s.close = context.WithCancel(ctx)
	return s
}

func (s *socket) Addr() net.Addr { return &net.UnixAddr{} }
func (s *socket) Close() error   { s.close(); return nil }

func (s *socket) Accept() (net.Conn, error) {
	select {
	case conn := <-s.arriving:
		return conn, nil
	case <-s.open.Done():
		return nil, net.ErrClosed
	}
}

func (s *socket) dial(ctx context.Context) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case s.arriving <- theirs:
		return ours, nil
	case <-s.open.Done():
	case <-ctx.Done():
	}
	return nil, net.ErrClosed
}

func (l *link) dialReplicator(ctx context.Context) (net.Conn, error) {
	var orders *socket
	err := l.ask(ctx, &question{who: l.who, text: "dial the keeper", fate: func(q *question) {
		orders = l.pool.orders
		q.answered <- nil
	}})
	if err != nil || l.gone() {
		return nil, net.ErrClosed
	}
	service, err := orders.dial(ctx)
	if err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	open, end := context.WithCancel(orders.open)
	context.AfterFunc(open, func() {
		service.Close()
		// The agent reads the disk when it loses the replicator, and a crash rewrites all files at this moment.
		time.AfterFunc(1, func() { ours.Close() })
	})
	go func() { defer end(); l.relay(open, "orders", ours, service) }()
	go func() { defer end(); l.relay(open, "reports", service, ours) }()
	return theirs, nil
}

// relay passes lines on after a moment. Each line has the whole state, and only the latest is
// passed on: how many a program writes at one moment is up to the scheduler.
func (l *link) relay(ctx context.Context, what string, from, to net.Conn) {
	var waiting atomic.Pointer[[]byte]
	for lines := bufio.NewReader(from); ; {
		line, err := lines.ReadBytes('\n')
		if err != nil || l.gone() {
			return
		}
		if waiting.Swap(&line) != nil {
			continue
		}
		time.AfterFunc(1+l.dice(l.who+what).upTo(10*time.Millisecond), func() {
			if ctx.Err() == nil {
				_, _ = to.Write(*waiting.Swap(nil)) // the other direction notices the end
			}
		})
	}
}
