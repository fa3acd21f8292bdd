package prober

import (
	"context"
	"log/slog"
	"reflect"
	"sync"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/extra"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/healthwatch"
	"github.com/clusterd/clusterd/agent/runtime/healthcheck/orders"
)

// Manager is what a prober needs of systemd.
type Manager interface {
	// MainPID returns the main process of an active unit; zero: there is none. hint was that process once.
	MainPID(unit string, hint int) int
	// IsFrozen says that a process can't answer because its cgroup is frozen.
	IsFrozen(unit string, pid int) bool
	// Restart does nothing to a unit that is stopping or stopped.
	Restart(unit string) error
}

// Config is what a Prober works with. All of it is required.
type Config struct {
	Dir        orders.Dir
	Containers *runtime.Dir
	Manager    Manager
	Log        *slog.Logger
}

// Prober checks the units of a machine. Make it with New.
type Prober struct {
	Config
	mu    sync.Mutex
	units map[string]*checked
}

// New returns a Prober.
func New(c Config) *Prober { return &Prober{Config: c, units: map[string]*checked{}} }

// Run checks until ctx ends.
func (p *Prober) Run(ctx context.Context) {
	healthwatch.Names(ctx, p.Dir.Orders(), p.Log, func(unit string) { p.refresh(ctx, unit) })
}

// refresh reads a unit's order again.
func (p *Prober) refresh(ctx context.Context, unit string) {
	order, err := p.Dir.Order(unit)
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.units[unit]
	if known != nil && err == nil && known.isFor(order) {
		known.hint.Store(int64(order.PID))
		known.wake()
		return
	}
	if known != nil {
		known.stop()
		delete(p.units, unit)
	}
	if err != nil {
		return
	}
	ctx, stop := context.WithCancel(ctx)
	c := newChecked(p.Config, unit, order, stop)
	p.units[unit] = c
	go c.follow(ctx)
}

func (c *checked) isFor(order orders.Order) bool {
	return c.isContainer == order.IsContainer && reflect.DeepEqual(c.probe, order.Probe)
}

// Try runs a unit's check now, without any effect; false: it has none.
func (p *Prober) Try(unit string) (extra.Result, bool) {
	p.mu.Lock()
	c := p.units[unit]
	p.mu.Unlock()
	if c == nil {
		return extra.Result{}, false
	}
	return c.try(), true
}
