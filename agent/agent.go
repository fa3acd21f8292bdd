package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Config is what an Agent works with.
type Config struct {
	Store   registry.Store
	Manager Manager
	// ID is this machine's identity, Machine its record; the agent writes it
	// when it differs from what the registry has.
	ID      registry.MachineID
	Machine *registry.Machine
	// Incarnation names this boot; see [Incarnation].
	Incarnation string
	// ClusterID is the cluster this machine joined. Empty takes the registry's, as
	// long as RunDir knows no other.
	ClusterID string
	// RunDir is where the agent keeps what it has done until the machine is
	// rebooted; empty is /run/clusterd.
	RunDir string
	// UnitDir is where Manager keeps the cluster's unit files; empty is
	// /run/systemd/system. It is only for reports.
	UnitDir string
	// IsNsrun says whether a program, as written in a unit, is nsrun on this
	// machine; nil means that none is. See [ResolveNsrun].
	IsNsrun func(program string) bool
	// Hooks makes the hooks, in the order in which they act; nil: there are none.
	Hooks func(hook.Env) hook.List
	// Checks calls changed with the health of a unit's container, and again
	// when that changes, until ctx ends; nil: nobody checks.
	Checks func(ctx context.Context, changed func(u unit.Name, h Health))
	// ChecksListed is closed once Checks has told of the containers that ran at its start; nil: the
	// first reports don't wait for that.
	ChecksListed <-chan struct{}
	// CheckOf reads what Checks is yet to tell of a container, by its name; nil: Checks alone counts.
	CheckOf func(container string) Health
	// RunsInPod says whether any container runs in a unit's pod; nil: only those of units count.
	RunsInPod func(pod unit.Name) bool
	// ProgramOf looks at a unit's container; nil: nothing is known of any.
	ProgramOf func(unit.Name) Program
	// Version asks the service manager for its version, a fact of Machine; nil leaves it.
	Version func(ctx context.Context) (string, error)
	// LastFinished says when a job last succeeded here; nil: one whose start got no answer runs again.
	LastFinished func(context.Context, unit.Name) (time.Time, error)
	// ExitedByItself says whether a service's last run has ended well, and without a stop; nil: it never has.
	ExitedByItself func(context.Context, unit.Name) bool
	// Fence ends units with Fencing=lease when the cluster can't be reached; nil: this
	// machine can't have such units.
	Fence *fence.Switch
	// End kills units at once, whatever systemd does meanwhile. It is for Fence.
	End fence.Kill
	// Halt is End that also keeps the units from restarting, and removes their floating addresses.
	Halt func(context.Context, []unit.Name) error
	// Fenced is told of each fence when it is over, and must not block; nil: nobody is.
	Fenced func(calls.Fence)
	// Stopping says whether the whole machine is going down; nil means no.
	Stopping func(ctx context.Context) bool
	// Faults returns the facts of the machine that come and go; nil: it has none.
	Faults func() map[string]string
	// CutOff is told whether the registry has stopped answering heartbeats; nil: nobody is told.
	CutOff func(bool) error
	// Reboot reboots the machine; nil: it can't be told to.
	Reboot func(ctx context.Context) error
	// LeaseTTL is how long the machine counts as alive without a keep-alive; 0 is 5 s.
	// KeepAlive is how often it sends one; 0 is 1.5 s.
	LeaseTTL, KeepAlive time.Duration
	// LeaseLeft says how long a lease lasts if nobody keeps it alive; nil: LeaseTTL at most.
	LeaseLeft func(context.Context, registry.LeaseID) (time.Duration, error)
	// Log is required.
	Log *slog.Logger
}

// Agent runs one machine's share of the units. Make it with New.
type Agent struct {
	Config
	ledger   *ledger
	hooks    hook.List
	records  hookStore
	executor *executor
	reporter *reporter
	presence *presence
	timers   *timers
	rebooter *rebooter
	epoch    atomic.Uint64 // see hook.Env
	routed   atomic.Int64  // how many units get calls through a hook.Router
	inbox    chan func()
	workers  sync.WaitGroup

	// Only the loop touches the rest.
	units              map[unit.Name]*managed
	dirty              map[unit.Name]bool
	restartPending     map[unit.Name]bool    // units whose stop also stopped others that are busy now; see restartDependents
	finishedBeforeBoot map[unit.Name]unitRun // of the units that are still to be here
	health             map[unit.Name]Health  // of those whose container has a check
	files              fileCache
	leftovers          bool // hooks may hold the data of a unit file that no unit has
	reviving           bool // fenced units are looked at; see reviveFenced

	cluster   clusterCheck
	synced    bool // the cluster's record and the assignments were read
	admitOnce sync.Once
	admitted  chan struct{} // closed once the registry is known not to be another cluster's
	verified  bool          // no other boot holds this machine's identity
	frozen    string        // why nothing may be done

	later     *time.Timer      // the next round, when one is put off
	podsDue   <-chan time.Time // nil: no pod is polled
	roundAt   time.Time        // when later is set to; zero: it isn't
	heldUntil time.Time        // until when units to be started wait for files of others; zero: none does
}

// managed is what the loop knows of one unit. Only the loop touches it.
type managed struct {
	want       *Desired
	broken     string // why its assignment can't be used
	state      State
	known      bool      // state was observed
	placed     uint64    // rises with each place that it is given: see fencing
	source     []byte    // the cluster's file that state.File is, or was rendered from
	hash       unit.Hash // of source
	reason     registry.Reason
	delay      registry.Reason // the last reason that was only a wait for the cluster
	timings    timings
	saved      *timings // what the file of its timings has; nil before that was read
	tried      uint64
	doneBefore uint64 // the generation that was done when its worker began
	gone       bool
	worked     bool   // its run for the generation that is to be gone had ended well by then
	reported   uint64 // the generation that was last reported
	triggered  int64  // when it last elapsed, if it is a timer on each machine
	resumed    bool   // an earlier agent began its start, and did not see its end
	recheck    bool   // a look at a name that is taken is due
	working    bool
	cancel     context.CancelFunc
	planned    Desired   // what the steps under way lead to
	ran        time.Time // since when, as it was last seen to come up
	retry      time.Duration
	restart    bool // a hook has asked for a restart, for the reason in its entry
	routing    routing
	pod        podState
	grace      grace
	exit       *exitCheck // nil: its last end was not looked at
	task       *task      // its steps that are under way; nil: there are none
	relations  *relations // in state.File; nil: not read yet
	notedRun   time.Time  // the start of the last run for which stranded units were looked for
}

// New returns an Agent over what an earlier one left in RunDir.
func New(c Config) (*Agent, error) {
	if c.Store == nil || c.Manager == nil || c.Log == nil || c.Machine == nil || c.ID == "" || c.Incarnation == "" {
		return nil, errors.New("make agent: Store, Manager, ID, Machine, Incarnation and Log must be set")
	}
	c.RunDir, c.UnitDir = cmp.Or(c.RunDir, "/run/clusterd"), cmp.Or(c.UnitDir, "/run/systemd/system")
	c.LeaseTTL, c.KeepAlive = cmp.Or(c.LeaseTTL, 5*time.Second), cmp.Or(c.KeepAlive, 1500*time.Millisecond)
	if c.IsNsrun == nil {
		c.IsNsrun = func(string) bool { return false }
	}
	if c.Stopping == nil {
		c.Stopping = func(context.Context) bool { return false }
	}
	l, err := openLedger(ledgerDir(c.RunDir))
	if err != nil {
		return nil, err
	}
	schedules, err := schedule.Open(timersDir(c.RunDir), c.Log)
	if err != nil {
		return nil, err
	}
	a := &Agent{
		Config:         c,
		ledger:         l,
		reporter:       newReporter(c.Store, c.ID, c.Incarnation, c.Log),
		cluster:        openClusterCheck(filepath.Join(c.RunDir, "cluster"), c.ClusterID),
		inbox:          make(chan func()),
		dirty:          map[unit.Name]bool{},
		restartPending: map[unit.Name]bool{},
		units:          map[unit.Name]*managed{},
		health:         map[unit.Name]Health{},
		files:          fileCache{content: map[unit.Hash][]byte{}, asked: map[unit.Hash]bool{}, missing: map[unit.Hash]error{}},
		admitted:       make(chan struct{}),
		frozen:         "the cluster store was not read yet",
	}
	a.records = newHookStore(c.Store)
	if c.Hooks != nil {
		a.hooks = c.Hooks(hook.Env{
			Agent: hookAgent{a}, Units: hookAgent{a}, Epoch: a.epoch.Load, Boot: c.Incarnation,
			Evict: hookAgent{a}.evict,
			Store: a.records, Reader: c.Store, Machine: c.ID, RunDir: c.RunDir, IsNsrun: c.IsNsrun, Log: c.Log,
		})
	}
	a.presence = &presence{Config: &a.Config, epoch: a.epoch.Load, again: make(chan struct{}, 1), leaseWatch: leaseWatch{ttl: c.LeaseTTL}, fence: a.newFencing()}
	a.presence.staleness = staleness{ttl: c.LeaseTTL, renewed: time.Now()}
	a.executor = &executor{
		Config: &a.Config, ledger: l, fencing: a.presence.fence, staleness: &a.presence.staleness,
		hooks: a.hooks, schedules: schedules, withdrawFirst: a.withdrawFirst, showProgress: hookAgent{a}.ShowProgress,
		awaitInstalled: relatives{a}.await,
	}
	a.timers = &timers{Config: &a.Config, ledger: l, fencing: a.presence.fence, schedules: schedules, units: a.units, byService: map[unit.Name]unit.Name{}}
	a.rebooter = &rebooter{Config: &a.Config, orders: make(chan bool, 1), withdrawAll: a.withdrawAll}
	a.leftovers = true // of an earlier boot
	a.cluster.restored = func() {
		a.Log.Warn("the cluster store was restored: units stay as they are, and the agent continues from the restored state")
		if err := l.restored(); err != nil {
			a.Log.Error("units may return to their state in the cluster store", "error", err)
		}
	}
	for _, u := range schedules.Timers() {
		a.units[u] = &managed{}
	}
	for u, e := range l.entries {
		a.units[u] = &managed{resumed: e.Begun > e.Done}
	}
	for u := range l.worked {
		a.units[u] = &managed{}
	}
	return a, nil
}

// ErrHandover is the cause to end an agent's context with when another agent
// takes its place on this machine at once: the machine is not away then.
var ErrHandover = errors.New("another agent takes over")

// Run works until ctx ends, then tells the cluster that it left, unless
// ErrHandover is the cause, and returns nil. No unit is stopped by that. It
// returns ErrDuplicate when another machine is in the cluster under this one's
// identity, registry.ErrRemoved when this one was taken out of it, and
// registry.ErrRestored when what it knows of the registry no longer holds: another
// agent is to begin again then.
func (a *Agent) Run(ctx context.Context) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var side sync.WaitGroup
	kept := make(chan struct{})
	side.Go(func() { a.presence.hold(ctx, kept) })
	a.askVersion(ctx)
	side.Go(func() { a.follow(ctx, stop) })
	side.Go(func() { a.watchManager(ctx) })
	a.reporter.listed = func(names []unit.Name) { a.post(ctx, func() { a.reportAbsent(names) }) }
	side.Go(func() { a.watchHealth(ctx) })
	side.Go(func() { a.rebooter.run(ctx) })
	side.Go(func() { a.presence.fence.watch(ctx) })
	side.Go(func() {
		select {
		case <-a.admitted:
		case <-ctx.Done():
			return
		}
		if err := a.presence.claimIdentity(ctx); err != nil {
			stop(err)
			return
		}
		past := a.reporter.readPreviousBoot(ctx)
		awaitChecks(ctx, a.ChecksListed)
		admit := sync.OnceFunc(func() {
			a.restorePreviousBoot(past)
			a.verified = true
			a.updateFrozen(ctx)
		})
		// A machine that was removed may find the assignments of its former boot. Until it is
		// registered, the leader deletes those without having their units stopped.
		unknown := a.presence.wasUnknown
		a.post(ctx, func() {
			if rejoins := unknown && (len(past) > 0 || a.hasAssignments()); !rejoins {
				admit()
			}
		})
		if a.ledger.outlived() {
			a.reportFirst(ctx)
		}
		side.Go(func() { a.reporter.run(ctx) })
		hook.Each(a.hooks, func(r hook.Reporter) { r.ReportFirst(ctx) })
		close(kept)
		for _, h := range a.hooks {
			side.Go(func() { h.Run(ctx) })
		}
		side.Go(func() { a.records.repairLateWrites(ctx, a.hooks) })
		a.presence.registered = func() { a.post(ctx, admit); a.post(ctx, a.reportAgain) }
		if a.Fence != nil {
			a.presence.fence.revive = func() { a.post(ctx, func() { a.reviveFenced(ctx) }) }
			a.presence.fence.replan = func(units []unit.Name) { a.post(ctx, func() { a.replan(units) }) }
		}
		if err := a.presence.run(ctx); err != nil {
			stop(err)
		}
	})
	a.observeAll(ctx)
	hook.Each(a.hooks, func(r hook.Reporter) { r.Adopt(a.unitsHere) })
	a.loop(ctx)
	a.workers.Wait()
	side.Wait()
	switch err := context.Cause(ctx); {
	case errors.Is(err, ErrDuplicate), errors.Is(err, registry.ErrRestored):
		return err
	case errors.Is(err, registry.ErrRemoved):
		a.Log.Warn("machine removed from the cluster; its units stay as they are here", "machine", a.ID, "units", slices.Sorted(maps.Keys(a.ledger.entries)))
		return err
	}
	a.leave(ctx)
	return nil
}

// loop is the only goroutine that touches the agent's state.
func (a *Agent) loop(ctx context.Context) {
	a.later = time.NewTimer(time.Hour)
	a.later.Stop()
	defer a.later.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case do := <-a.inbox:
			do()
			a.drain()
			a.startRound(ctx)
		case <-a.podsDue:
			pollPods(a)
		case <-a.later.C:
			a.round(ctx)
		}
	}
}

// drain takes what else has arrived meanwhile, so that one round serves it all.
func (a *Agent) drain() {
	for {
		select {
		case do := <-a.inbox:
			do()
		default:
			return
		}
	}
}

// post hands the loop something to do.
func (a *Agent) post(ctx context.Context, do func()) {
	select {
	case a.inbox <- do:
	case <-ctx.Done():
	}
}

// call is post, and waits until the loop has done it. It returns false when ctx ended first.
func (a *Agent) call(ctx context.Context, do func()) bool {
	done := make(chan struct{})
	a.post(ctx, func() { do(); close(done) })
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}

// leave writes the remaining reports, in the little time there is.
func (a *Agent) leave(ctx context.Context) {
	handover := errors.Is(context.Cause(ctx), ErrHandover)
	timeout := 2 * time.Second
	if handover { // the next agent waits, and with another address there is no answer for this one
		timeout = 200 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	if !a.verified || a.cluster.foreign {
		return
	}
	a.settleWithdrawals(!handover && a.routed.Load() > 0 && a.Stopping(ctx))
	a.reporter.leave()
	_ = a.reporter.flush(ctx) // logged there; the next clusterd reports again
	if handover {
		return
	}
	shutdown := a.Stopping(ctx)
	if shutdown {
		hook.Each(a.hooks, func(r hook.Releaser) {
			if err := r.Release(context.WithoutCancel(ctx)); err != nil {
				a.Log.Warn("units move although this machine has not released all that they need", "error", err)
			}
		})
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
	}
	if err := a.presence.leave(ctx, shutdown); err != nil {
		a.Log.Warn("machine not marked away", "error", err)
		return
	}
	a.Log.Info("machine away", "machine", a.ID, "shutdown", shutdown)
}

// observeAll learns the state of the ledger's units, before anything else.
func (a *Agent) observeAll(ctx context.Context) {
	names := slices.Sorted(maps.Keys(a.units))
	retry(ctx, func() bool {
		states, err := a.Manager.Observe(ctx, names)
		if err == nil {
			for u, s := range states {
				a.units[u].set(s)
				a.dirty[u] = true
			}
		} else if ctx.Err() == nil {
			a.Log.Warn("service manager does not answer", "error", fmt.Errorf("observe %d units: %w", len(names), err))
		}
		return err == nil
	})
}

func (a *Agent) watchManager(ctx context.Context) {
	retry(ctx, func() bool {
		err := a.Manager.Watch(ctx, func(u unit.Name, s Status) {
			a.timers.noteShutdown(ctx, u, s)
			a.executor.runEnds.note(s)
			a.post(ctx, func() {
				if m := a.units[u]; m != nil && m.state.Status != s {
					a.noteStatus(u, m, s)
					a.noteTriggered(ctx, u, m, s)
					m.state.Status = s
					exitFinder{a}.check(ctx, u, m)
					a.publish(u, m)
					a.publishTimers(u)
				}
			})
		})
		if ctx.Err() == nil {
			a.Log.Warn("service manager not watched", "error", err)
		}
		return false
	})
}

const (
	retryFirst = 250 * time.Millisecond
	retryMax   = 5 * time.Second
)

// retry calls try, with pauses that double, until it succeeds or ctx ends, and says whether it did.
func retry(ctx context.Context, try func() bool) bool {
	pauses := backoff.Backoff{First: retryFirst, Max: retryMax, NoJitter: true}
	for !try() {
		if !pauses.Wait(ctx) {
			return false
		}
	}
	return true
}
