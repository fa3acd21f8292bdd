package routed

import (
	"cmp"
	"context"
	"iter"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	// A run that doesn't listen is looked at after a tenth of its age, within these bounds.
	lookFirst = 20 * time.Millisecond
	lookMax   = 5 * time.Second
	// ListenMax is how long a program may take to listen before that is reported as a problem. It
	// is systemd's default for a start. A program with data has [hook.MigrationMax].
	ListenMax = 90 * time.Second
	// loopbackMax is the same for one that listens only where the ingress can't reach it.
	loopbackMax = 10 * time.Second
)

// Config is what the hook needs of its surroundings; see [OnThisMachine]. The last two fields are optional.
type Config struct {
	Address netip.Addr // the machine's
	// BehindNAT says that only this machine's own calls arrive at Address, and others at a private one.
	BehindNAT bool
	// Container finds the running container of a unit, or the one that holds its network.
	Container func(unit.Name) (Container, bool)
	// Listeners returns the addresses at which a TCP port listens, in the network namespace of a
	// process; pid 0 stands for the machine's.
	Listeners func(pid int, port uint16) []netip.Addr
	// IsOfOthers says that only other programs than a unit listen on a TCP port of the machine.
	IsOfOthers func(port uint16, u unit.Name) bool
	Receiver   Receiver
	Closer     Closer
}

// Hook reports the backends of units, and drains them. Make it with New.
type Hook struct {
	hook.Nop
	Config
	env      hook.Env
	controls Controls
	wake     chan struct{}

	closedChanged chan struct{}

	hasReceiver atomic.Bool // it is installed

	mu      sync.Mutex
	files   map[unit.Name]*file     // the latest of the units with Route=
	sockets map[unit.Name][]uint16  // the TCP ports of socket units
	starts  map[unit.Name]unit.Name // the service of each socket unit
	access  map[unit.Name]access    // of the routed units whose assignments are known
	runs    map[unit.Name]*run      // the latest of the units that had Route= at their start
}

// run is what is known of one run of a unit. It keeps its file, because the next one may be
// written before the run ends.
type run struct {
	*file
	started   time.Time
	seen      time.Time // first
	active    time.Time // since when; zero: it is starting
	next      time.Time // when it is looked at again; zero: it isn't
	route     hook.Route
	onMachine bool           // see found
	ways      map[uint16]way // likewise
}

var (
	_ hook.Exposer  = (*Hook)(nil)
	_ hook.Reporter = (*Hook)(nil)
	_ hook.Waker    = (*Hook)(nil)
)

// New returns the hook.
func New(env hook.Env, c Config, controls Controls) *Hook {
	return &Hook{
		Config: c, env: env, controls: controls, wake: make(chan struct{}, 1),
		files: map[unit.Name]*file{}, sockets: map[unit.Name][]uint16{}, runs: map[unit.Name]*run{},
		starts: map[unit.Name]unit.Name{}, access: map[unit.Name]access{}, closedChanged: make(chan struct{}, 1),
	}
}

// Adopt notes the units that an earlier clusterd has left.
func (h *Hook) Adopt(units iter.Seq[hook.Unit]) {
	for u := range units {
		h.note(u)
	}
}

// ReportFirst does nothing: backends are a part of the units' reports.
func (*Hook) ReportFirst(context.Context) {}

// ReportAgain does nothing either.
func (*Hook) ReportAgain() {}

// Notify follows the units that come and go.
func (h *Hook) Notify(ctx context.Context, e hook.Event, u hook.Unit) error {
	switch e {
	case hook.Writing:
		h.note(u)
		h.noteAccess(u)
		return h.closeAhead(u.Name)
	case hook.Starting:
		h.noteAccess(u)
		return h.closeAhead(u.Name)
	case hook.Done: // a guard can change without a new file
		h.noteAccess(u)
	case hook.Stopped:
		if ctx.Err() == nil && h.SocketOf(u.Name) == "" { // after an interrupted stop, the unit may run on
			h.setClosed(u.Name, closed.Ports{})
		}
	case hook.Gone:
		h.setClosed(u.Name, closed.Ports{})
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.files[u.Name] != nil { // its run may have ended while no clusterd ran
			h.setRelayed(u.Name, nil, nil)
		}
		delete(h.files, u.Name)
		delete(h.access, u.Name)
		delete(h.sockets, u.Name)
		delete(h.starts, u.Name)
	}
	return nil
}

func (h *Hook) noteAccess(u hook.Unit) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.files[u.Name] == nil {
		return
	}
	h.access[u.Name] = access{u.ClosesPorts, u.GuardedPorts}
	if r := h.runs[u.Name]; r != nil && r.file == h.files[u.Name] {
		h.closeBehind(r)
	}
}

func (h *Hook) note(u hook.Unit) {
	if u.File == nil {
		return
	}
	f := fileOf(u, h.env.IsNsrun)
	h.installReceiver(f)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.files[u.Name] = f; f == nil {
		delete(h.files, u.Name)
	}
	if u.Name.Type() == "socket" {
		h.sockets[u.Name] = socketPorts(u)
		h.starts[u.Name], _ = u.File.Activated(u.Name)
	}
}

// Expose returns the backend of a run. It looks at a run at once when that has become active:
// after a restart of clusterd, a report without a port would take the unit out of service.
func (h *Hook) Expose(u unit.Name, now hook.Run) (hook.Route, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now.Starting = now.Starting && !now.Wakes // the socket keeps the connections meanwhile
	// No step tells of it if an earlier clusterd has started the unit, or a kept guard is dropped.
	assigned := access{now.ClosesPorts, now.GuardedPorts}
	known, isKnown := h.access[u]
	isNews := !isKnown || known != assigned
	learnsAccess := now.IsAssigned && h.files[u] != nil && isNews
	if learnsAccess {
		h.access[u] = assigned
	}
	r := h.runs[u]
	if r == nil || r.isOver(now, h.files[u]) {
		if h.files[u] == nil {
			h.forgetRun(u)
			return hook.Route{}, false
		}
		r = &run{file: h.files[u], started: now.Started, route: hook.Route{Backend: &registry.Backend{}}}
		r.seen = time.Now()
		h.runs[u] = r
		if now.Starting && r.hasData && r.text.ReportsReadiness() { // its health check may fail before it is active
			r.next = r.seen
			hook.Signal(h.wake)
		}
	}
	if !now.Starting && r.active.IsZero() {
		r.active = time.Now()
		r.settle(h.relay(r, h.judgeRivals(r, h.find(r.file, h.socketPortsOf(r.file), h.access[u].isClosed))))
		h.closeBehind(r)
		hook.Signal(h.wake)
	} else if learnsAccess {
		h.closeBehind(r)
	}
	route := r.route
	if now.Wakes && route.Backend.Port != 0 {
		route.Backend = proto.CloneOf(route.Backend)
		route.Backend.Wakes = true
	}
	return route, true
}

// isOver says whether a unit is in another run by now. It may be reported as starting with the main
// process of its last run. While it is asleep, the next request starts its latest file.
func (r *run) isOver(now hook.Run, latest *file) bool {
	startsAgain := now.Starting && !r.active.IsZero()
	return !r.started.Equal(now.Started) || startsAgain || now.Asleep && r.file != latest
}

// Listens looks again whether all ports of a unit's run listen. The report stays as it is.
func (h *Hook) Listens(u unit.Name) bool {
	h.mu.Lock()
	r := h.runs[u]
	if r == nil {
		h.mu.Unlock()
		return false
	}
	ports := h.socketPortsOf(r.file)
	h.mu.Unlock()
	return h.find(r.file, ports, false).backend.Port != 0
}

// Ended forgets a unit's run.
func (h *Hook) Ended(u unit.Name) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetRun(u)
}

func (h *Hook) forgetRun(u unit.Name) {
	if h.runs[u] != nil {
		h.setRelayed(u, nil, nil)
	}
	delete(h.runs, u)
}

// settle takes what a look has found, and says whether that changes the report.
func (r *run) settle(f found) (changed bool) {
	age := time.Since(cmp.Or(r.active, r.seen))
	if r.next = (time.Time{}); f.gracePeriod > 0 {
		r.next = time.Now().Add(min(max(age/10, lookFirst), lookMax))
		if age < f.gracePeriod {
			f.backend.Problem = ""
			f.backend.InGrace = f.mayMigrate
		}
	}
	if r.active.IsZero() { // it gets no requests yet
		f = found{backend: &registry.Backend{InGrace: f.backend.InGrace}}
	}
	changed = f.container != r.route.Container || !proto.Equal(f.backend, r.route.Backend)
	r.route = hook.Route{Container: f.container, Backend: f.backend}
	r.onMachine = f.onMachine
	r.ways = f.ways
	return changed
}

// Run looks at the runs that don't listen yet, until ctx ends.
func (h *Hook) Run(ctx context.Context) {
	var closing sync.WaitGroup
	defer closing.Wait()
	closing.Go(func() { h.keepClosed(ctx) })
	for {
		due, next := h.due()
		for u, r := range due {
			if h.lookAgain(r) {
				h.env.Units.Report(ctx, u)
			}
		}
		var again <-chan time.Time
		if !next.IsZero() {
			again = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
			return
		case <-h.wake:
		case <-again:
		}
	}
}

// due returns the runs to look at now, and the earliest time for any; zero: there is none.
func (h *Hook) due() (due map[unit.Name]*run, next time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	due = map[unit.Name]*run{}
	for u, r := range h.runs {
		if r.next.IsZero() {
			continue
		}
		if next.IsZero() || r.next.Before(next) {
			next = r.next
		}
		if !r.next.After(time.Now()) {
			due[u] = r
		}
	}
	return due, next
}

// lookAgain doesn't hold the lock meanwhile, for which the agent's loop would wait.
func (h *Hook) lookAgain(r *run) (changed bool) {
	h.mu.Lock()
	ports := h.socketPortsOf(r.file)
	isClosed := h.access[r.name].isClosed
	h.mu.Unlock()
	f := h.find(r.file, ports, isClosed)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.runs[r.name] != r {
		return r.settle(f)
	}
	changed = r.settle(h.relay(r, h.judgeRivals(r, f)))
	h.closeBehind(r)
	return changed
}
