package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/depends"
	volumehook "github.com/clusterd/clusterd/agent/hook/volumes"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/engine"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
)

// machine is one of the cluster's, with what lasts longer than a boot.
type machine struct {
	*world
	id      registry.MachineID
	name    string
	control bool    // it has an engine
	pace    float64 // of its clock: 1 is right
	boots   int
	booted  time.Time
	starts  int // of clusterd
	pids    uint32
	on      bool
	cut     bool   // nothing gets to the registry from here, or back
	stalled bool   // the same, but it only waits on its way
	held    []call // what waits
	systemd *systemd
	run     *clusterd                    // nil: it isn't running
	leaving *clusterd                    // was told to stop, and has not stopped yet
	dir     string                       // its /run
	disk    atomic.Pointer[fence.Memory] // what else is there
	volumes volumes
	pool    *pool     // nil: no volume is replicated
	lost    time.Time // when it last ended, or the registry thought so

	lastSettings *registry.Settings // that an operator asked for
	unfit        bool               // an operator has taken its tier away
	lacksTier    spell              // the registry has it as unfit

	release version.Number // of its program, where there are two

	// The rest is for TestMachinesChange.
	moves     int  // to another address
	disks     int  // that it lost
	empty     bool // it has to join again
	stopping  bool // it shuts down
	wish      agent.RebootWish
	inhibited time.Time // until when a program holds a reboot back; zero: none has in this boot
	turnEnded time.Time // when its units last had to leave for a reboot
	primary   string    // the boot that the registry has as alive; empty: none
	clone     *machine  // of it, that is on
	rivalled  spell     // a clone was the last to take its identity
	original  *machine  // nil: it is not a clone
	hadChance bool      // a clone's: the original's lease has ended since it was made
}

// clusterd is one run of the program.
type clusterd struct {
	link   *link
	cancel context.CancelCauseFunc
	left   chan error // of its agent
	engine chan error // nil without one
	leader *engine.Engine
	mirror *registry.Cache
	agent  *agent.Agent

	handsOver bool        // it begins again at once, at another address
	stopping  atomic.Bool // it ends because the machine shuts down
	duplicate atomic.Bool // it has ended, since another boot has its identity
	metClone  atomic.Bool // a clone had the identity during this run
}

// boot turns the machine on, unless it is already on, or is off for good.
func (m *machine) boot() {
	if m.on || m == m.dead || m.empty {
		return
	}
	m.boots++
	m.on, m.booted = true, time.Now()
	m.stopping, m.wish, m.inhibited = false, agent.RebootWish{}, time.Time{}
	m.systemd = m.newSystemd(m)
	m.dir = m.newDir()
	m.disk.Store(&fence.Memory{})
	m.say("%s boots", m.name)
	m.markIfFirstOfPair()
	if m.ledgers != nil {
		m.startReplicator()
	}
	m.start()
	m.spread()
}

func (m *machine) newDir() string {
	m.starts++
	dir := filepath.Join(m.root, fmt.Sprint(m.name, "-", m.starts))
	if err := os.Mkdir(dir, 0o755); err != nil {
		panic(err)
	}
	return dir
}

// incarnation is the boot id.
func (m *machine) incarnation() string { return fmt.Sprintf("%s-boot%d", m.name, m.boots) }

// by is how long a duration measured by the machine's clock really takes.
func (m *machine) by(d time.Duration) time.Duration { return time.Duration(float64(d) / m.pace) }

// start starts clusterd.
func (m *machine) start() {
	l := &link{machine: m, who: m.name, to: m.restores, from: m.moves}
	c := &clusterd{link: l, left: make(chan error, 1)}
	c.metClone.Store(m.isDisplaced())
	config := agent.Config{
		Store: l, Manager: m.systemd, ID: m.id, Machine: m.record(),
		Incarnation: m.incarnation(), ClusterID: "c1", RunDir: m.dir, Log: l.log(),
		KeepAlive: m.by(1500 * time.Millisecond), LeaseTTL: machineLease, Fence: m.newSwitch(), End: m.systemd.killNow,
	}
	config.Hooks = l.hooks
	config.Halt = m.systemd.halt
	if m.project != nil {
		config.Checks = m.systemd.watchChecks
	}
	if m.hasData || m.ledgers != nil || m.storage != nil {
		config.IsNsrun = func(string) bool { return true }
	}
	if m.ledgers != nil {
		config.Machine.Facts, config.Machine.Metadata = poolFacts(), map[string]string{tier: "db"}
	}
	if m.floats {
		config.Machine.Addresses = []string{"192.0.2." + m.name[1:] + "/24"}
	}
	if m.years != nil || m.storage != nil {
		config.Reboot, config.Stopping = l.reboot, func(context.Context) bool { return c.stopping.Load() }
	}
	cmp.Or(m.release, version.Current).MarkMachine(config.Machine)
	a, err := agent.New(config)
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	c.agent, c.cancel = a, cancel
	if m.wish.Why != "" {
		a.SetRebootWish(m.wish)
	}
	go func() {
		err := a.Run(ctx)
		c.duplicate.Store(errors.Is(err, agent.ErrDuplicate))
		c.left <- err
	}()
	if m.control {
		m.stand(ctx, c)
	}
	m.run = c
}

// hooks are those of the features that the world has.
func (l *link) hooks(env hook.Env) (list hook.List) {
	if l.ledgers != nil {
		list = l.replicationHooks(env)
	} else if l.storage != nil {
		list = l.storage.hooks(env, l.machine)
	} else if l.hasData {
		list = hook.List{volumehook.New(env, &l.volumes)}
	}
	if l.lans != nil {
		list = append(list, l.overlayHook(env)...)
	}
	if l.project != nil {
		list = append(list, l.systemd.trialHooks(env)...)
	}
	if l.isPair {
		list = append(hook.List{recoveryHook(env)}, list...)
	}
	return append(list, depends.New(env))
}

// stand has an engine stand for election.
func (m *machine) stand(ctx context.Context, c *clusterd) {
	l := &link{machine: m, who: m.name + "'s engine", of: c.link, to: c.link.to, from: c.link.from}
	log := l.log()
	mirror := registry.NewCache(l, []registry.Range{registry.Everything()}, log)
	e, err := engine.New(engine.Config{
		Store: l, Cache: mirror, Machine: m.id, Incarnation: m.incarnation(), Log: log, Gossip: gossip{m}, OverlayRange: netip.MustParsePrefix(overlayRange),
		Timing: engine.Timing{KeepAlive: m.by(1500 * time.Millisecond), Grace: m.by(grace), Settle: m.by(settle), Silence: m.by(silence), AwayLimit: m.by(awayLimit), Reboot: m.by(rebootLimit)},

		Release:   m.release,
		SubnetKey: []byte(sliceKey),
	})
	if err != nil {
		panic(err)
	}
	c.leader, c.mirror, c.engine = e, mirror, make(chan error, 1)
	followed := make(chan error, 1)
	go func() { followed <- mirror.Run(ctx) }()
	go func() {
		err := e.Run(ctx)
		<-followed
		c.engine <- err
	}()
}

// stumbles makes clusterd crash at a call, if the seed says so. systemd starts it again.
func (m *machine) stumbles(when string, l *link) bool {
	if m.run == nil || l != nil && l.gone() || !m.dice(m.name+when).sometimes(m.trouble.crash) {
		return false
	}
	m.say("%s: clusterd crashes %s", m.name, when)
	m.crash()
	m.startLater(3 * time.Second)
	return true
}

// startLater starts clusterd in a while, unless something else does.
func (m *machine) startLater(d time.Duration) {
	m.after(m.dice(m.name).upTo(d), func() {
		if m.on && !m.stopping && m.run == nil && m.leaving == nil {
			m.say("%s: clusterd starts", m.name)
			m.start()
		}
	})
}

// restart stops clusterd cleanly, and starts it again.
func (m *machine) restart() { m.beginAgain(errors.New("clusterd is restarted")) }

// beginAgain ends clusterd for a reason, and starts it again.
func (m *machine) beginAgain(why error) {
	c := m.run
	if c == nil {
		return
	}
	m.say("%s: %v", m.name, why)
	m.run, m.leaving = nil, c
	c.cancel(why)
	go func() {
		m.wait(c)
		m.mu.Lock()
		m.ended = append(m.ended, m)
		m.mu.Unlock()
		m.wake()
	}()
}

// hasEnded is called once clusterd has ended cleanly.
func (m *machine) hasEnded() {
	c := m.leaving
	switch m.leaving = nil; {
	case c == nil:
	case c.handsOver:
		m.startLater(50 * time.Millisecond)
	default:
		m.startLater(20 * time.Second)
	}
}

// crash ends clusterd in the middle of whatever it does. What it wrote down stays.
func (m *machine) crash() {
	if c := m.leaving; c != nil {
		m.leaving = nil
		c.link.crashed.Store(true)
	}
	c := m.run
	if c == nil {
		return
	}
	m.run = nil
	c.link.crashed.Store(true)
	kept := m.newDir()
	if err := os.CopyFS(kept, os.DirFS(m.dir)); err != nil {
		panic(err)
	}
	m.disk.Store(m.disk.Load().Clone())
	c.cancel(agent.ErrHandover)
	m.wait(c)
	if err := errors.Join(os.RemoveAll(m.dir), os.Rename(kept, m.dir)); err != nil {
		panic(err)
	}
}

// wait returns once a program that is to end has ended.
func (m *machine) wait(c *clusterd) {
	if err := <-c.left; err != nil && !errors.Is(err, registry.ErrRestored) && !m.mayBeRefused(c, err) {
		m.gaveUp(fmt.Sprintf("clusterd of %s ended: %v", m.name, err))
	}
	if c.engine == nil {
		return
	}
	if err := <-c.engine; err != nil {
		m.gaveUp(fmt.Sprintf("engine of %s ended: %v", m.name, err))
	}
}

// gaveUp notes that a program ended by itself, which must never happen.
func (m *machine) gaveUp(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.fatal = append(m.fatal, text)
}

// powerOff ends everything on the machine at once.
func (m *machine) powerOff() {
	m.say("%s loses its power", m.name)
	m.on, m.held, m.lost = false, nil, time.Now()
	m.systemd.kill()
	m.crash()
	if m.pool != nil {
		m.loseCache()
	}
	m.spread()
}
