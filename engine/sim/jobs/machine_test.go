package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// machine is one with an agent. What its service manager and the agent know lasts until
// its power is cut.
type machine struct {
	*cluster
	id     registry.MachineID
	boot   int
	runDir string
	units  *manager
	cord   *cord
	stop   func(cause error)
	stamps map[unit.Name]time.Time // of timers, on its disk
}

// up starts clusterd.
func (m *machine) up() {
	m.cord = &cord{Store: m.store}
	a, err := agent.New(agent.Config{
		Store: m.cord, Manager: m.units, ID: m.id,
		Machine:     version.Current.MarkMachine(&registry.Machine{Hostname: string(m.id), Address: "10.0.0.1"}),
		Incarnation: fmt.Sprintf("%s-boot%d", m.id, m.boot), ClusterID: "c1", RunDir: m.runDir, Log: m.log,
		Stopping: m.units.isStopping,
	})
	if err != nil {
		m.t.Fatal(err)
	}
	ctx, cancel := context.WithCancelCause(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	m.stop = func(cause error) {
		cancel(cause)
		if err := <-ended; err != nil {
			m.t.Errorf("agent of %s: %v", m.id, err)
		}
	}
}

// powerOn boots the machine.
func (m *machine) powerOn() {
	m.boot++
	m.runDir, m.units = filepath.Join(m.dir, fmt.Sprint(m.id, "-", m.boot)), newManager(m.cluster, m.stamps)
	if err := os.Mkdir(m.runDir, 0o755); err != nil {
		m.t.Fatal(err)
	}
	m.up()
}

// powerOff ends everything at once; nothing more is heard of the machine.
func (m *machine) powerOff() {
	m.cord.cutOff()
	m.units.kill()
	m.stop(agent.ErrHandover)
}

// shutDown ends the jobs first, and clusterd a moment later.
func (m *machine) shutDown() {
	m.units.kill()
	time.Sleep(time.Second)
	m.stop(errors.New("the machine shuts down"))
}

// cord is what connects a machine to the registry.
type cord struct {
	registry.Store
	mu  sync.Mutex
	cut bool
}

func (c *cord) cutOff() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = true
}

func (c *cord) dead() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut {
		return registry.ErrNoAnswer
	}
	return nil
}

func (c *cord) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if err := c.dead(); err != nil {
		return 0, err
	}
	return c.Store.Commit(ctx, preconditions, ops)
}

func (c *cord) KeepAlive(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	if err := c.dead(); err != nil {
		return 0, err
	}
	return c.Store.KeepAlive(ctx, id)
}

func (c *cord) Revoke(ctx context.Context, id registry.LeaseID) error {
	return errors.Join(c.dead(), c.Store.Revoke(ctx, id))
}

// manager does with oneshots and timers what systemd does.
type manager struct {
	*cluster
	mu    sync.Mutex
	files map[unit.Name][]byte
	runs  map[unit.Name]*run
	news  chan struct{}

	dropIns  map[unit.Name][]byte
	timers   map[unit.Name]*timer
	stamps   map[unit.Name]time.Time
	booted   time.Time
	stopping bool
}

// run is one run of a job.
type run struct {
	over   chan struct{} // closed at its end
	kill   *time.Timer
	active string // activating, failed, or empty after a success
	heard  bool   // somebody awaited its end

	began, ended time.Time
}

func newManager(c *cluster, stamps map[unit.Name]time.Time) *manager {
	return &manager{
		cluster: c, files: map[unit.Name][]byte{}, runs: map[unit.Name]*run{}, news: make(chan struct{}, 1),
		dropIns: map[unit.Name][]byte{}, timers: map[unit.Name]*timer{}, stamps: stamps, booted: time.Now(),
	}
}

// end ends a run; it is called with the lock held.
func (s *manager) end(r *run, active string) {
	r.active, r.ended = active, time.Now()
	close(r.over)
	s.waitAgain()
}

func (s *manager) tell() {
	select {
	case s.news <- struct{}{}:
	default:
	}
}

func (s *manager) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = true
	for _, r := range s.runs {
		if r.active == "activating" && r.kill.Stop() {
			s.end(r, "failed")
		}
	}
}

func (s *manager) status(u unit.Name) agent.Status {
	if t := s.timers[u]; t != nil {
		return t.status
	}
	switch r := s.runs[u]; {
	case r == nil, r.active == "" && s.timers[timerOf(u)] == nil: // a timer keeps its service in memory
		return agent.Status{}
	default:
		return agent.Status{Load: "loaded", Active: cmp.Or(r.active, "inactive"), MainStart: r.began, Since: latest(r.began, r.ended)}
	}
}

func (s *manager) Observe(_ context.Context, units []unit.Name) (map[unit.Name]agent.State, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	states := map[unit.Name]agent.State{}
	for _, u := range units {
		states[u] = agent.State{Status: s.status(u), File: s.files[u], DropIn: s.dropIns[u]}
	}
	return states, nil
}

func (s *manager) Watch(ctx context.Context, changed func(unit.Name, agent.Status)) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.news:
		}
		s.mu.Lock()
		all := map[unit.Name]agent.Status{}
		for u := range s.runs {
			all[u] = s.status(u)
		}
		for u := range s.timers {
			all[u] = s.status(u)
		}
		s.mu.Unlock()
		for u, status := range maps.All(all) {
			changed(u, status)
		}
	}
}

func (s *manager) Do(ctx context.Context, step agent.Request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := step.Unit
	if u.Type() == "timer" {
		return s.doTimer(step)
	}
	switch r := s.runs[u]; step.Verb {
	case agent.Write:
		s.files[u] = step.File
	case agent.Remove:
		delete(s.files, u)
	case agent.Gone, agent.ResetFailed:
		delete(s.runs, u)
	case agent.Stop:
		switch {
		case r == nil:
		case r.active == "activating" && r.kill.Stop():
			if step.Interrupts != nil {
				step.Interrupts(true)
			}
			s.end(r, "failed")
		case r.active == "" && !r.heard && step.Ended != nil:
			step.Ended()
		}
	case agent.Start, agent.Restart:
		if r == nil || r.active != "activating" {
			r = s.begin(u)
			if t := s.timers[timerOf(u)]; t != nil { // it counts from this run, too
				t.elapse.Stop()
				s.wait(timerOf(u), t)
			}
		}
		step.Begun()
		s.mu.Unlock()
		defer s.mu.Lock()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.over:
		}
		if r.heard = true; r.active == "failed" {
			return &agent.Failure{Unit: u, Why: "signal"}
		}
	}
	return nil
}

func (s *manager) begin(u unit.Name) *run {
	r := &run{over: make(chan struct{}), active: "activating", began: time.Now()}
	r.kill = time.AfterFunc(s.began(u), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.succeeded(u, r.began)
		s.end(r, "")
	})
	s.runs[u] = r
	return r
}

var _ agent.Manager = (*manager)(nil)

func (*manager) Forget(unit.Name) {}
