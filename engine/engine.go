package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/version"
)

type (
	// Timing holds how patient and how careful the engine is.
	Timing = state.Timing
	// Gossip tells how machines see each other.
	Gossip = state.Gossip
	// Liveness is what gossip says of a machine.
	Liveness = state.Liveness
)

// The values of [Liveness].
const (
	Unknown = state.Unknown
	Alive   = state.Alive
	Suspect = state.Suspect
	Dead    = state.Dead
)

// Config is what an Engine needs.
type Config struct {
	Store registry.Store
	// Cache mirrors all of Store. It is to be run once New has returned; what the
	// engine needs to know of units it reads there.
	Cache       *registry.Cache
	Machine     registry.MachineID // this machine, for the leader's record
	Incarnation string             // its boot id
	Release     version.Number     // for the leader's record; zero: version.Current
	Log         *slog.Logger
	Gossip      Gossip // nil: nothing is known of any machine
	Timing      Timing
	// OverlayRange is where the blocks of overlay networks come from; zero: subnet.DefaultRange.
	OverlayRange netip.Prefix
	// SubnetKey checks the slices that machines report after a restore; empty: no proof is valid.
	SubnetKey overlay.SubnetKey
	// WhileLeading is other work that only the leader does. It is called each
	// time this engine is elected, with the guard that every write of it must
	// carry, and returns when ctx ends; nil: there is none.
	WhileLeading func(ctx context.Context, precondition registry.Precondition)
	// Metrics is told what this engine does; nil: nobody wants to know.
	Metrics Meter
}

// Engine is a candidate for the cluster's leadership, and leads when elected.
type Engine struct {
	config      Config
	timing      Timing
	log         *slog.Logger
	loop        *loop
	wake        chan struct{}
	inspections chan inspection
	cloning     chan struct{} // full while a clone of the index exists
	leading     atomic.Bool
	frozen      atomic.Value // string
}

type silent struct{}

func (silent) Liveness(registry.MachineID) Liveness       { return Unknown }
func (silent) Unheard(registry.MachineID) time.Time       { return time.Time{} }
func (silent) Confirm(registry.MachineID, time.Time) bool { return false }

// New checks config and makes an engine.
func New(config Config) (*Engine, error) {
	if config.Store == nil || config.Cache == nil || config.Machine == "" || config.Log == nil {
		return nil, errors.New("make engine: it needs a store, a copy of it, a machine and a logger")
	}
	if config.Gossip == nil {
		config.Gossip = silent{}
	}
	if config.Metrics == nil {
		config.Metrics = unmetered{}
	}
	e := &Engine{
		config:      config,
		timing:      config.Timing.WithDefaults(),
		log:         slog.New(counted{config.Log.Handler(), config.Metrics}),
		wake:        make(chan struct{}, 1),
		inspections: make(chan inspection),
		cloning:     make(chan struct{}, 1),
	}
	e.loop = newLoop(e)
	return e, nil
}

// Wake tells the engine that gossip may have news about a machine. It never
// blocks.
func (e *Engine) Wake() {
	select {
	case e.wake <- struct{}{}:
	default:
	}
}

// Leading says whether this engine leads just now.
func (e *Engine) Leading() bool { return e.leading.Load() }

// Frozen says why no engine of this cluster decides anything; empty when they do, and
// before the registry was first read.
func (e *Engine) Frozen() string {
	why, _ := e.frozen.Load().(string)
	return why
}

// Run follows the registry, stands for election, and leads when elected, until
// ctx ends. It then resigns, so that another engine leads within milliseconds:
// that one has followed the registry all the time, too.
func (e *Engine) Run(ctx context.Context) error {
	l := e.loop
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var side sync.WaitGroup
	side.Go(func() { l.run(ctx) })
	err := e.stand(ctx, l)
	cancel()
	side.Wait()
	return err
}

// stand stands for election until ctx ends. An election that is won just then is
// given up like any other; otherwise its lease would be kept forever.
func (e *Engine) stand(ctx context.Context, l *loop) error {
	me := cmp.Or(e.config.Release, version.Current).Candidate(e.config.Machine, e.config.Incarnation)
	for {
		leadership, err := e.campaign(ctx, me)
		switch {
		case err != nil && ctx.Err() != nil:
			return nil
		case err != nil:
			return fmt.Errorf("run engine: %w", err)
		}
		e.log.Info("engine leads", "machine", e.config.Machine, registry.EventKey, registry.EventLeader)
		e.leading.Store(true)
		e.config.Metrics.Leading(true)
		e.lead(ctx, l, leadership)
		e.config.Metrics.Leading(false)
		e.leading.Store(false)
		e.log.Info("engine no longer leads", "machine", e.config.Machine)
	}
}

// lead leads until the leadership or ctx ends.
func (e *Engine) lead(ctx context.Context, l *loop, leadership *registry.Leadership) {
	work, cancel := leadership.Context(ctx)
	defer cancel()
	var side sync.WaitGroup
	if also := e.config.WhileLeading; also != nil {
		side.Go(func() { also(work, leadership.Precondition()) })
	}
	l.lead(work, newTerm(e, leadership))
	cancel()
	side.Wait()
	rest, done := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer done()
	if err := leadership.Resign(rest); err != nil {
		e.log.Debug("leadership not resigned; its lease will expire", "error", err)
	}
}

// Inspect calls f with the placement index of this engine, whether or not it leads, and returns when f
// does. f may change the index as long as it takes all of it back, as Cluster.ExplainUnit and
// Simulate do, and must not keep it. Nothing is decided meanwhile: use InspectClone for anything
// slow. The index may be behind the registry by the changes that are still on their way. The error
// says that nothing is known yet, as before the registry was first read, or is ctx's.
func (e *Engine) Inspect(ctx context.Context, f func(*placement.Cluster)) error {
	return e.inspect(ctx, func(x *index) { f(x.Cluster) })
}

func (e *Engine) inspect(ctx context.Context, f func(*index)) error {
	l := inspection{f, make(chan error, 1)}
	select {
	case e.inspections <- l:
		return <-l.done
	case <-ctx.Done():
		return fmt.Errorf("read the engine's index: %w", ctx.Err())
	}
}

type inspection struct {
	f    func(*index)
	done chan error
}

func (l inspection) run(x *index) {
	if !x.Listed {
		l.done <- errUnread
		return
	}
	l.f(x)
	l.done <- nil
}

// errUnread says that there is nothing to look at.
var errUnread = fmt.Errorf("read the engine's index: the cluster store was not read yet: %w", registry.ErrNoAnswer)
