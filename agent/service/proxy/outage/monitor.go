package outage

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// failingAfter is how long all requests must fail.
	failingAfter = 15 * time.Second
	// probeAfter is how long a doubt lasts before the first probe.
	probeAfter = 3 * time.Second
	// probeTimeMax lets a probe that hangs end when the verdict is due.
	probeTimeMax = failingAfter - probeAfter
	// The pauses between probes. All proxies may probe one instance, so they slow down.
	shortPause = time.Second
	longPause  = 10 * time.Second
	slowAfter  = time.Minute
)

// Probe tries the route of a watch. The result is zero if it works, or is stopped or gone.
type Probe func(context.Context, *Watch) ingress.Failure

// Monitor follows the watches that have recent requests. It is safe for concurrent use.
type Monitor struct {
	probe Probe
	wake  chan struct{}

	mu     sync.Mutex // may be taken under that of a watch
	active map[*Watch]bool
	added  []*Watch // active, but not followed yet
}

// NewMonitor returns a monitor that probes while it runs.
func NewMonitor(probe Probe) *Monitor {
	return &Monitor{probe: probe, wake: make(chan struct{}, 1), active: map[*Watch]bool{}}
}

// Run works until ctx ends. No timer runs while there are no requests and no outage.
func (m *Monitor) Run(ctx context.Context) {
	var following sync.WaitGroup
	defer following.Wait()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		}
		m.mu.Lock()
		for _, w := range m.added {
			following.Go(func() { m.follow(ctx, w) })
		}
		m.added = nil
		m.mu.Unlock()
	}
}

// Begin notes a request. [Monitor.End] must follow once.
func (m *Monitor) Begin(w *Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unanswered++
	w.raiseDoubt()
	m.activate(w)
}

// End notes that a request has got the header of its answer, or never will.
func (m *Monitor) End(w *Watch, v Visit) {
	prints := v.Fingerprints()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unanswered--
	w.noteVisit(v, prints)
	m.activate(w)
}

// Doubt is Begin for a TCP route, whose connections show only whether they are taken. Probes follow
// until one passes, or until [Monitor.Clear].
func (m *Monitor) Doubt(w *Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.raiseDoubt()
	m.activate(w)
}

// Clear notes that a TCP route has just worked.
func (m *Monitor) Clear(w *Watch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.doubt = doubt{}
}

// activate needs the lock of w.
func (m *Monitor) activate(w *Watch) {
	if w.isActive {
		return
	}
	w.isActive = true
	m.mu.Lock()
	defer m.mu.Unlock()
	m.active[w] = true
	m.added = append(m.added, w)
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

func (m *Monitor) follow(ctx context.Context, w *Watch) {
	for pause := shortPause; backoff.Sleep(ctx, pause); {
		pause = shortPause
		if since, isDue := w.dueProbe(); isDue {
			probing, cancel := context.WithTimeout(ctx, probeTimeMax)
			lasted := w.noteProbe(since, m.probe(probing, w))
			cancel()
			if lasted > slowAfter {
				pause = longPause
			}
		}
		if m.dropIfIdle(w) {
			return
		}
	}
}

func (m *Monitor) dropIfIdle(w *Watch) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isIdle() {
		return false
	}
	w.isActive = false
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.active, w)
	return true
}

// Failing returns the routes that fail now, sorted by name.
func (m *Monitor) Failing() []ingress.RouteFailure {
	m.mu.Lock()
	watches := slices.Collect(maps.Keys(m.active))
	m.mu.Unlock()
	byRoute := map[string]ingress.RouteFailure{}
	for _, w := range watches {
		name := w.Route.String()
		if failure := w.verdict(); failure.Weight() > byRoute[name].Weight() {
			byRoute[name] = ingress.RouteFailure{Route: name, Failure: failure}
		}
	}
	byName := func(a, b ingress.RouteFailure) int { return strings.Compare(a.Route, b.Route) }
	return slices.SortedFunc(maps.Values(byRoute), byName)
}
