package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/fence"
	"github.com/clusterd/clusterd/agent/schedule"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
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
	// BesideDir is where the agent keeps what comes with units' texts, which name it as
	// package beside's Dir; empty is a directory in RunDir, for agents that run nothing.
	BesideDir string
	// IsNsrun says whether a program, as written in a unit, is nsrun on this
	// machine; nil means that none is. See [ResolveNsrun].
	IsNsrun func(program string) bool
	// Pull gets the images of units with a [Container] section before they start;
	// nil leaves that to the start.
	Pull Puller
	// Nsrun is the path of nsrun, which gives running units the new values of changed
	// secrets; empty: they are restarted for it.
	Nsrun string
	// Secrets asks a control machine for the values of units' secrets; nil: units that
	// have some don't start.
	Secrets Secrets
	// Checks calls changed with the health of a unit's container, and again
	// when that changes, until ctx ends; nil: nobody checks.
	Checks func(ctx context.Context, changed func(u unit.Name, h Health))
	// Version asks the service manager for its version, a fact of Machine; nil leaves it.
	Version func(ctx context.Context) (string, error)
	// Volumes are this machine's; nil: the cluster isn't told about any.
	Volumes Volumes
	// Fence ends units with Fencing=lease when the cluster can't be reached; nil: this
	// machine can't have such units.
	Fence *fence.Switch
	// End kills units at once, whatever systemd does meanwhile. It is for Fence.
	End fence.Kill
	// Stopping says whether the whole machine is going down; nil means no.
	Stopping func(ctx context.Context) bool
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
	ledger             *ledger
	schedules          *schedule.Tracker
	reporter           *reporter
	presence           *presence
	volumes            *volumeKeeper // nil without Config.Volumes
	cluster            clusterCheck
	inbox              chan func()
	workers            sync.WaitGroup
	dirty              map[unit.Name]bool
	restartPending     map[unit.Name]bool // units whose stop also stopped others that are busy now; see startAgain
	units              map[unit.Name]*managed
	finishedBeforeBoot map[unit.Name]unitRun   // before this machine was last rebooted, of those that are still to be here
	health             map[unit.Name]Health    // of those whose container has a check
	timers             map[unit.Name]unit.Name // by what they start; see keepTimer
	files              map[unit.Hash][]byte
	asked              map[unit.Hash]bool    // files to be fetched; true while that is under way
	awaited            map[unit.Name]awaited // a path that they bind is looked for
	missing            map[unit.Hash]error   // files that the registry does not have
	leftovers          bool                  // BesideDir may hold the files of a text that no unit has
	reviving           bool                  // fenced units are looked at; see reviveFenced
	keeping            bool                  // the service that may hold timers back was started
	synced             bool                  // the cluster's record and the assignments were read
	reboots            chan bool             // whether this machine is to reboot, as last heard
	toReboot           bool                  // what the registry says of that, trusted or not
	admitOnce          sync.Once
	admitted           chan struct{} // closed once the registry is known not to be another cluster's
	verified           bool
	frozen             string
	later              *time.Timer // the next round, when one is put off
	roundAt            time.Time   // when later is set to; zero: it isn't
	heldUntil          time.Time   // until when units to be started wait for files of others; zero: none does
}

// managed is what the loop knows of one unit. Only the loop touches it.
type managed struct {
	want      *Desired
	broken    string // why its assignment can't be used
	state     State
	known     bool      // state was observed
	placed    uint64    // rises with each place that it is given: see fencing
	source    []byte    // the cluster's file that state.File is, or was rendered from
	hash      unit.Hash // of source
	reason    string
	tried     uint64
	gone      bool
	worked    *atomic.Bool // whether its run for the generation that is to be gone had ended well by then; nil: it hadn't
	reported  uint64       // the generation that was last reported
	triggered int64        // when it last elapsed, if it is a timer on each machine
	resumed   bool         // an earlier agent began its start, and did not see its end
	recheck   bool         // a look at a name that is taken is due
	working   bool
	cancel    context.CancelFunc
	planned   Desired   // what the steps under way lead to
	ran       time.Time // since when, as it was last seen to come up
	retry     time.Duration
}

// New returns an Agent over what an earlier one left in RunDir.
func New(c Config) (*Agent, error) {
	if c.Store == nil || c.Manager == nil || c.Log == nil || c.Machine == nil || c.ID == "" || c.Incarnation == "" {
		return nil, errors.New("make agent: Store, Manager, ID, Machine, Incarnation and Log must be set")
	}
	if c.RunDir == "" {
		c.RunDir = "/run/clusterd"
	}
	if c.UnitDir == "" {
		c.UnitDir = "/run/systemd/system"
	}
	if c.BesideDir == "" {
		c.BesideDir = filepath.Join(c.RunDir, "beside")
	}
	if c.IsNsrun == nil {
		c.IsNsrun = func(string) bool { return false }
	}
	if c.Stopping == nil {
		c.Stopping = func(context.Context) bool { return false }
	}
	if c.LeaseTTL == 0 {
		c.LeaseTTL = 5 * time.Second
	}
	if c.KeepAlive == 0 {
		c.KeepAlive = 1500 * time.Millisecond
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
		Config: c,
		ledger: l, schedules: schedules,
		reporter: newReporter(c.Store, c.ID, c.Log),
		volumes:  newVolumeKeeper(c),
		presence: &presence{
			store: c.Store, id: c.ID, machine: c.Machine, incarnation: c.Incarnation,
			leasePath: leasePath(c.RunDir), left: c.LeaseLeft, ttl: c.LeaseTTL, every: c.KeepAlive, log: c.Log,
			again: make(chan struct{}, 1), leaseWatch: leaseWatch{ttl: c.LeaseTTL},
		},
		cluster:        openClusterCheck(filepath.Join(c.RunDir, "cluster"), c.ClusterID),
		inbox:          make(chan func()),
		dirty:          map[unit.Name]bool{},
		restartPending: map[unit.Name]bool{},
		units:          map[unit.Name]*managed{},
		files:          map[unit.Hash][]byte{},
		health:         map[unit.Name]Health{},
		timers:         map[unit.Name]unit.Name{},
		asked:          map[unit.Hash]bool{},
		missing:        map[unit.Hash]error{},
		awaited:        map[unit.Name]awaited{},
		admitted:       make(chan struct{}),
		reboots:        make(chan bool, 1),
		frozen:         "the registry was not read yet",
	}
	a.presence.fence = a.newFencing()
	a.Machine.TakesReboots = a.Reboot != nil
	a.leftovers = true // of an earlier boot
	a.cluster.risen = func() {
		a.Log.Warn("the registry was restored: units stay as they are, and go on from what it says")
		if err := l.restored(); err != nil {
			a.Log.Error("units may go back to what the registry says of them", "error", err)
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
	side.Go(func() { a.rebootWhenTold(ctx) })
	side.Go(func() { a.presence.fence.watch(ctx) })
	side.Go(func() {
		select {
		case <-a.admitted:
		case <-ctx.Done():
			return
		}
		if err := a.presence.verify(ctx); err != nil {
			stop(err)
			return
		}
		past := a.reporter.readPreviousBoot(ctx, a.Incarnation)
		a.post(ctx, func() {
			a.restorePreviousBoot(past)
			a.verified = true
			a.updateFrozen(ctx)
		})
		if a.ledger.outlived() {
			a.reportFirst(ctx)
		}
		side.Go(func() { a.reporter.run(ctx) })
		a.volumes.reportFirst(ctx)
		close(kept)
		if a.volumes != nil {
			side.Go(func() { a.volumes.run(ctx) })
		}
		a.presence.registered = func() { a.post(ctx, a.reportAgain) }
		if a.Fence != nil {
			a.presence.fence.revive = func() { a.post(ctx, func() { a.reviveFenced(ctx) }) }
		}
		if err := a.presence.run(ctx); err != nil {
			stop(err)
		}
	})
	a.observeAll(ctx)
	a.tellVolumes()
	a.awaitAgain(ctx)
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

// leave writes the remaining reports, in the little time there is.
func (a *Agent) leave(ctx context.Context) {
	handover := errors.Is(context.Cause(ctx), ErrHandover)
	patience := 2 * time.Second
	if handover { // the next agent waits, and with another address there is no answer for this one
		patience = 200 * time.Millisecond
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	if !a.verified || a.cluster.foreign {
		return
	}
	a.reporter.leave()
	_ = a.reporter.flush(ctx) // logged there; the next clusterd reports again
	if handover {
		return
	}
	shutdown := a.Stopping(ctx)
	if err := a.presence.leave(ctx, shutdown); err != nil {
		a.Log.Warn("machine not marked away", "error", err)
		return
	}
	a.Log.Info("machine away", "machine", a.ID, "shutdown", shutdown)
}

// follow keeps the agent's copy of its assignments. It calls stop when that can't
// go on: the machine was removed, or the registry restored.
func (a *Agent) follow(ctx context.Context, stop context.CancelCauseFunc) {
	assignments, cluster := registry.Prefix(registry.AssignmentsOf(a.ID)), registry.Single(registry.ClusterKey)
	reboot := registry.Single(registry.RebootKey(a.ID))
	ranges := []registry.Range{cluster, assignments, reboot}
	for _, own := range []string{registry.MachineKey(a.ID), registry.AliveKey(a.ID), registry.AwayKey(a.ID)} {
		ranges = append(ranges, registry.Single(own))
	}
	take := func(r registry.Range, records []registry.Event) {
		for _, e := range records {
			switch r {
			case assignments:
				a.handleAssignment(e)
			case cluster:
				a.handleClusterRecord(e)
			case reboot:
				a.hearOfReboot(e)
			default:
				a.presence.handleRecord(e)
			}
		}
	}
	err := registry.Follow(ctx, a.Store, ranges, registry.Following{
		Snapshot: func(r registry.Range, p registry.Part) {
			var events []registry.Event
			for _, rec := range p.Records {
				events = append(events, registry.Event{Record: rec})
			}
			if r != assignments && r != cluster && r != reboot {
				events = nil // presence reads them for itself
			}
			if r == cluster && len(events) == 0 {
				events = []registry.Event{{Record: registry.Record{Key: registry.ClusterKey}, Deleted: true}}
			}
			a.post(ctx, func() { take(r, events); a.synced = a.synced || r == assignments && p.Last; a.updateFrozen(ctx) })
		},
		Changes: func(r registry.Range, c registry.Changes) {
			if len(c.Events) > 0 {
				a.post(ctx, func() { take(r, c.Events); a.updateFrozen(ctx) })
			}
		},
		State: func(err error) {
			switch {
			case errors.Is(err, registry.ErrRemoved):
				stop(err)
			case err != nil:
				a.Log.Warn("registry can't be followed; units stay as they are", "error", err)
			default:
				a.Log.Info("registry followed")
			}
		},
	}, a.Log)
	stop(err)
}

// handleClusterRecord handles the cluster's own record.
func (a *Agent) handleClusterRecord(e registry.Event) {
	before := a.cluster.frozen
	a.cluster.take(e)
	if a.cluster.frozen == before {
		return
	}
	if a.cluster.frozen != "" {
		if a.cluster.epoch != 0 || a.cluster.foreign {
			a.Log.Warn("frozen: units stay as they are", "reason", a.cluster.frozen)
		}
		return
	}
	a.reporter.forget() // the registry may be a different one now
	a.volumes.forget()
	if a.verified {
		a.presence.recheck()
	}
}

// reportAgain reports all units again: the leader may have deleted the reports of a
// machine that it did not know yet.
func (a *Agent) reportAgain() {
	a.reporter.forget()
	a.volumes.forget()
	for u := range a.units {
		a.dirty[u] = true
	}
}

// reportAbsent reports as gone the units that the registry lists on this machine but that are not
// here: otherwise a write that came late, after they were destroyed, would stay for ever.
func (a *Agent) reportAbsent(names []unit.Name) {
	for _, u := range names {
		if a.frozen == "" && a.units[u] == nil {
			a.reporter.set(u, &registry.Observed{Gone: true}, false)
		}
	}
}

// updateFrozen decides whether anything may be done now, and looks at all units again
// when that changed.
func (a *Agent) updateFrozen(ctx context.Context) {
	frozen := ""
	switch {
	case !a.synced:
		frozen = "the registry was not read yet"
	case a.cluster.foreign:
		frozen = "frozen: " + a.cluster.frozen
	case !a.verified:
		a.admitOnce.Do(func() { close(a.admitted) })
		frozen = "the machine's identity was not verified yet"
	case a.cluster.frozen != "":
		frozen = "frozen: " + a.cluster.frozen
	}
	if frozen == a.frozen {
		return
	}
	a.frozen = frozen
	if a.toReboot {
		a.passOnReboot()
	}
	for u := range a.units {
		a.dirty[u] = true
	}
}

// handleAssignment handles one assignment's change.
func (a *Agent) handleAssignment(e registry.Event) {
	_, u, ok := registry.CutMachineUnit(strings.TrimPrefix(e.Key, registry.AssignmentsPrefix))
	if name, err := unit.ParseName(string(u)); !ok || err != nil || name != u {
		a.Log.Warn("assignment ignored: its key names no unit", "key", e.Key)
		return
	}
	m := a.units[u]
	if m == nil {
		m = &managed{}
		a.units[u] = m
	}
	a.dirty[u] = true
	m.broken, m.retry = "", 0
	if e.Deleted {
		if m.gone {
			a.schedules.Forget(u)
		}
		m.want, m.gone = nil, false
		delete(a.finishedBeforeBoot, u) // a new unit of that name counts from 1 again
		return
	}
	r, err := registry.Decode[registry.Assignment](e.Record)
	if err != nil {
		a.Log.Warn("assignment not readable; the unit stays as it is", "unit", u, "error", err)
		m.want, m.broken = nil, err.Error()
		return
	}
	want := Desired{
		File: unit.Hash(r.File), Target: r.Target, Generation: r.Generation, Restart: r.RestartGeneration,
		AllowUnknown: r.AllowUnknown, VerifiedBy: r.VerifiedBy,
		Secrets: revisionsOf(r.Secrets), Reload: r.ReloadGeneration, TimerMoves: r.TimerMoves,
		Images: digestList(r.Images),
	}
	a.trackTimer(u, r)
	if m.want == nil || !m.want.same(want) {
		m.gone, m.reason, m.tried, m.worked = false, "", 0, nil
	}
	m.want, m.placed = &want, a.cluster.since(e.Created)
	if m.working && !m.planned.same(want) {
		m.cancel() // its steps no longer lead where they should
	}
}

// observeAll learns the state of the ledger's units, before anything else.
func (a *Agent) observeAll(ctx context.Context) {
	names := slices.Sorted(maps.Keys(a.units))
	for pause := retryFirst; ; pause = min(2*pause, retryMax) {
		states, err := a.Manager.Observe(ctx, names)
		if err == nil {
			for u, s := range states {
				a.units[u].set(s)
				a.dirty[u] = true
			}
			return
		}
		if ctx.Err() != nil {
			return
		}
		a.Log.Warn("service manager does not answer", "error", fmt.Errorf("observe %d units: %w", len(names), err))
		if !wait(ctx, pause) {
			return
		}
	}
}

func (a *Agent) watchManager(ctx context.Context) {
	for pause := retryFirst; ; pause = min(2*pause, retryMax) {
		err := a.Manager.Watch(ctx, func(u unit.Name, s Status) {
			a.noteShutdown(ctx, u, s)
			a.post(ctx, func() {
				if m := a.units[u]; m != nil && m.state.Status != s {
					a.noteStatus(u, m, s)
					a.noteForeignStart(u, m, s)
					m.state.Status = s
					a.publish(u, m)
					a.publishTimers(u)
				}
			})
		})
		if ctx.Err() != nil {
			return
		}
		a.Log.Warn("service manager not watched", "error", err)
		if !wait(ctx, pause) {
			return
		}
	}
}
