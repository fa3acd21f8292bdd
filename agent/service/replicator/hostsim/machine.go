package hostsim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/service/replicator/host"
)

var errKilled = errors.New("the process was killed")

// Machine runs one process at a time. One goroutine starts and ends them.
type Machine struct {
	// SendsHang makes each Send block until it is cancelled, although the disk works.
	SendsHang atomic.Bool

	*Disk
	ID    string
	Store *store.Dir
	// Containers lists the machine's containers. It is set before Start; nil: there are none.
	Containers func() []*store.Container
	// Leases are those of the machine's fence. They are set before Start; at first nobody else uses them.
	Leases fence.Leases

	network *Network
	boots   int
	running atomic.Pointer[process]
	fault   atomic.Pointer[Fault]
	thawsAt atomic.Int64
	delayState
}

// Fault is called before each operation of [host.Storage], with the method's name, and with
// "Received" at the end of a stream. An error becomes the operation's result.
type Fault func(operation, path string) error

// process is one run of a program.
type process struct {
	*Machine
	alive      context.Context
	kill, stop context.CancelFunc
	ended      chan struct{}
	left       *node // the directory at the moment when it was killed; the disk's lock guards it

	mu       sync.Mutex
	draws    map[string]int
	handler  http.Handler // nil: its port is closed
	serving  context.Context
	handlers sync.WaitGroup
}

// Start runs a program, which must return once its context has ended. setUp makes that program.
func (m *Machine) Start(setUp func(context.Context, *host.Host) (run func())) {
	m.Crash()
	p := &process{Machine: m, ended: make(chan struct{}), draws: map[string]int{}}
	p.alive, p.kill = context.WithCancel(context.Background())
	ctx, stop := context.WithCancel(p.alive)
	p.stop = stop
	m.thawsAt.Store(0)
	m.running.Store(p)
	leases := m.Leases
	run := setUp(ctx, &host.Host{
		Storage: storage{p}, Peers: peers{p}, Store: m.Store, Containers: p.containers, Leases: func(string) fence.Leases { return leases },
		BootID: fmt.Sprint(m.ID, "-boot", m.boots), Random: p.random, Yield: p.yield,
	})
	go func() {
		defer close(p.ended)
		run()
	}()
}

// Stop asks the process to end. The channel is closed once it has.
func (m *Machine) Stop() <-chan struct{} {
	p := m.running.Load()
	p.stop()
	return p.ended
}

// Kill ends the process at this point, and may be called from a [Fault]. Its goroutines still have
// to return: Crash or PowerCut must follow, which undo what those do to files meanwhile.
func (m *Machine) Kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p := m.running.Load(); p != nil && p.alive.Err() == nil {
		p.left = m.current()
		p.kill()
	}
}

// Killed says that no process runs, or that it was killed.
func (m *Machine) Killed() bool {
	p := m.running.Load()
	return p == nil || p.alive.Err() != nil
}

// end kills the process, and then calls reset with the disk's lock.
func (m *Machine) end(reset func(left *node)) {
	m.Kill()
	var left *node
	if p := m.running.Swap(nil); p != nil {
		<-p.ended
		left = p.left
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	reset(left)
}

// Crash ends the process at once. What it has written stays, but is no more durable than before.
func (m *Machine) Crash() {
	m.end(func(left *node) {
		if left != nil {
			m.reset(left)
		}
	})
}

// PowerCut ends the process, and loses all writes that are not durable. The next Start is in a new boot.
func (m *Machine) PowerCut() { m.whileOff(func() {}) }

// SetBack is a power cut after which the disk has an earlier content. The zero Image is a new disk.
func (m *Machine) SetBack(to Image) {
	m.whileOff(func() {
		if m.durable, m.transaction = to.tree, to.transaction; to.tree == nil {
			m.durable, m.broken = emptyDir(), false
		}
	})
}

// Repair is a power cut after which a broken pool works again.
func (m *Machine) Repair() { m.whileOff(func() { m.broken = false }) }

func (m *Machine) whileOff(change func()) {
	m.end(func(*node) {
		change()
		m.boots++
		m.SetDelay(NoDelay)
		m.unmounted = m.broken
		m.reset(m.durable)
	})
}

// Inject sets the fault of this and later processes; nil: none.
func (m *Machine) Inject(f Fault) {
	if f == nil {
		m.fault.Store(nil)
	} else {
		m.fault.Store(&f)
	}
}

// Freeze keeps the process from beginning any work for a while.
func (m *Machine) Freeze(d time.Duration) { m.thawsAt.Store(time.Now().Add(d).UnixNano()) }

func (m *Machine) frozenFor() time.Duration {
	return max(time.Until(time.Unix(0, m.thawsAt.Load())), 0)
}

func (p *process) containers() ([]*store.Container, error) {
	if p.Containers == nil {
		return nil, nil
	}
	return p.Containers(), nil
}

func (p *process) random(dataset string) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.draws[dataset]++
	return p.network.draw(p.ID, dataset, fmt.Sprint(p.boots, p.draws[dataset]))
}

func (p *process) yield(worker string) {
	if worker != host.Heartbeats && worker != host.DiskWatch {
		p.awaitDisk()
	}
	sleep(p.alive, p.frozenFor()+p.network.upTo(time.Millisecond, p.ID, worker))
	if rest := p.frozenFor(); rest > 0 { // the freeze began during that sleep
		sleep(p.alive, rest+p.network.upTo(time.Millisecond, p.ID, worker))
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
