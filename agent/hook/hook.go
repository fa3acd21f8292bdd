package hook

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"maps"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Hook provides something that units need on their machine. Its methods are called from
// several goroutines.
type Hook interface {
	// Needs says what u needs of this hook. It changes nothing and must be quick.
	Needs(u Unit) Needs
	// Do carries out one of the hook's steps. After an error the unit's remaining steps
	// are skipped, and planned again later.
	Do(ctx context.Context, step Step, u Unit) error
	// Notify tells the hook of an event in a unit's life.
	Notify(ctx context.Context, e Event, u Unit) error
	// Run does background work until ctx ends. It is called once the machine's identity is verified.
	Run(ctx context.Context)
}

// Nop is a Hook that does nothing, to embed in one that needs only some methods.
type Nop struct{}

func (Nop) Needs(Unit) Needs                          { return Needs{} }
func (Nop) Do(context.Context, Step, Unit) error      { return nil }
func (Nop) Notify(context.Context, Event, Unit) error { return nil }
func (Nop) Run(context.Context)                       {}

// Repairer is a Hook that restores what a unit has lost on the machine.
type Repairer interface {
	// Repairs returns [Idle] steps for a unit that has no others. u's file is not loaded.
	Repairs(u Unit) []Step
}

// Reporter is a Hook that keeps records of this machine in the registry.
type Reporter interface {
	// Adopt is given the units that the agent finds on the machine at its start.
	Adopt(units iter.Seq[Unit])
	// ReportFirst is called before the machine counts as alive.
	ReportFirst(ctx context.Context)
	// ReportAgain says that the registry may have lost the records. It must not block.
	ReportAgain()
}

// Rechecker is a [Reporter] that can read its reports back.
type Rechecker interface {
	// Recheck has the reports written again that differ in the registry. It must not block.
	Recheck()
}

// Annotator is a Hook that adds to the reports of units.
type Annotator interface {
	// Annotate sets the hook's fields of a report. It must be quick, and must not call the agent.
	Annotate(u unit.Name, o *registry.Observed)
}

// Checker is a Hook that checks the health of units.
type Checker interface {
	// AddHealth is [Annotator.Annotate] for a report that has the health of the unit's container.
	AddHealth(u unit.Name, o *registry.Observed)
}

// Watcher is a Hook that checks the runs of a version which has yet to settle.
type Watcher interface {
	// Watch is [Annotator.Annotate] for a report that has its route. length is zero unless the run is watched.
	Watch(u unit.Name, length time.Duration, o *registry.Observed)
}

// Sweeper is a Hook that keeps data for each unit file.
type Sweeper interface {
	// Sweep removes the data of files that are not in use. No step is under way meanwhile.
	Sweep(inUse func(unit.Hash) bool)
}

// Releaser is a Hook that holds something which only one machine may have.
type Releaser interface {
	// Release is called in a shutdown, before the cluster is told to move the units, which may
	// still be stopping. It bounds its own time to a few seconds.
	Release(ctx context.Context) error
}

// Tenant is a Hook that holds something for fenced units which the cluster can give to another
// machine while this one has no lease, even if the units stay assigned here.
type Tenant interface {
	// Evicted asks the registry whether that has happened to a unit. pooled is as in [Unit], and may
	// have changed since the unit's last event.
	Evicted(ctx context.Context, u unit.Name, pooled []string) (bool, error)
}

// Router is a Hook through which calls reach units. Such a unit's reports are written without
// delay, and the agent withdraws it before it stops it: it reports Observed.withdrawn and waits.
type Router interface {
	// Route says how calls reach a running unit; false: none do. It must be quick, and must not
	// call the agent. After a change, the hook calls [Supervisor.Report].
	Route(u unit.Name) (Route, bool)
	// AwaitWithdrawn returns when a withdrawn unit gets no new calls, or ctx ends. It names the
	// machines that may still send some.
	AwaitWithdrawn(ctx context.Context, u unit.Name) (late []string)
}

// Exposer is a Hook through which the requests of the ingress reach units. The agent reports and
// withdraws such a unit as it does one of a [Router], and also lets it finish its requests.
type Exposer interface {
	// Expose is [Router.Route] for a hook that looks at the processes of a run.
	Expose(u unit.Name, run Run) (Route, bool)
	// Ended says that a unit no longer runs. It must be quick, too.
	Ended(u unit.Name)
	// Drain returns when a withdrawn unit has no requests under way, or can't be waited for any longer.
	Drain(ctx context.Context, u unit.Name)
}

// Waker is an [Exposer] that knows which socket units start routed services. Such a service has a
// route while its socket is active. Both methods must be quick, and return nothing for other units.
type Waker interface {
	SocketOf(service unit.Name) unit.Name
	ServiceOf(socket unit.Name) unit.Name
}

// Run is one run of a unit.
type Run struct {
	Started  time.Time // its main process
	Starting bool      // it is not active yet
	Wakes    bool      // its socket unit listens; see [Waker]
	Asleep   bool      // it does not run, and has a route only for that reason

	// IsAssigned says that its assignment is known, and has the file that is on the machine.
	// ClosesPorts and GuardedPorts are then as in that assignment.
	IsAssigned   bool
	ClosesPorts  bool
	GuardedPorts Ports
}

// Route is how calls reach the present run of a unit.
type Route struct {
	Addresses map[string]string // by network
	HostName  string            // that nsrun chose for the container with these addresses; empty: the unit sets one
	Container string            // the name of the container that answers; empty: not known
	Backend   *registry.Backend // nil: the ingress doesn't call it; never changed
}

// Needs is what a unit needs of hooks.
type Needs struct {
	Steps []Step
	// DropIn has whole lines for the [Service] section of the unit's drop-in.
	DropIn []byte
	// Essential is the part of DropIn without which the unit must not start. A drop-in that lacks it
	// is written again as soon as the unit is stopped. Only one hook may set it.
	Essential []byte
	// Reloads says that a reload gives the running unit the current values of its secrets.
	Reloads bool
	// StopsFirst says that a restart must be a stop and a start: the hook has work to do in between.
	StopsFirst bool
}

// Step is something that a hook does as part of a unit's plan.
type Step struct {
	Name   string // as logs and errors show it: "pull app:1 for web.service"
	When   When
	Reason string
	owner  int // index in the List
}

// When is a step's place in a plan. Steps with the same place run in the order of the List.
type When int

const (
	// Precondition comes first in a plan that starts the unit.
	Precondition When = iota
	// BeforeStart is for slow steps in a plan that starts the unit. It comes before a running
	// unit is stopped, so that a failure stops nothing; but after a new unit's file is
	// written, which other units may need: a timer finds the service it is to start.
	BeforeStart
	// AnyChange is part of every plan that is not empty, before anything stops or starts.
	AnyChange
	// Idle runs only when there is nothing else to do for the unit.
	Idle
)

// Event is a moment in a unit's life on this machine. An error from Notify ends what the
// agent was doing for the unit.
type Event int

const (
	Fetched   Event = iota // a unit file has arrived, and no unit has it yet; only Hash and Source are set
	Planned                // a start is planned, and no step has begun; must not block
	Writing                // its file is about to be written
	Starting               // it is about to be started or restarted, and fencing allows that
	Triggered              // systemd has started it for another unit, such as a timer; must not block or fail
	Stopped                // a stop was tried; must not fail
	Replaced               // with StopSnapshot: the previous generation has stopped cleanly; must not fail
	Done                   // its generation is carried out; must not fail
	Gone                   // it is stopped and its file is removed
)

// Refusal is the error of a step that says that this machine can't have the unit. The engine
// looks for another machine; see [Agent.WithdrawRefusal].
type Refusal struct{ Reason string } // made by registry.RefusalReason

func (r *Refusal) Error() string { return r.Reason }

// Env is what every hook gets from the agent.
type Env struct {
	Agent Agent
	Units Supervisor
	// Evict kills units whose data is about to go to another machine. When it returns nil, they run no
	// instruction any more. It waits for no disk.
	Evict func(ctx context.Context, units []unit.Name) error
	// Epoch is the cluster's, or 0 while the agent ignores the registry or has not read it yet.
	// [Reporter.ReportAgain] follows when there is a new one.
	Epoch   func() uint64
	Store   registry.Records
	Reader  registry.Reader // to follow records
	Machine registry.MachineID
	Boot    string                    // the incarnation
	RunDir  string                    // lasts until the machine is rebooted
	IsNsrun func(program string) bool // whether a program, as a unit names it, is nsrun here
	Log     *slog.Logger
}

// RetriesFirstReport says whether [Reporter.ReportFirst] must try again after err. A restored
// registry lacks the reports, and its leader takes them to be complete once the machine is alive.
func (e Env) RetriesFirstReport(err error) bool {
	temporary := registry.Unanswered(err) || errors.Is(err, registry.ErrFull)
	return temporary && e.Epoch() > 1
}

// Agent is what a hook may ask of the agent, from Do or Run.
type Agent interface {
	// ShowProgress reports what a unit's current step is doing; the zero reason ends that.
	ShowProgress(ctx context.Context, u unit.Name, reason registry.Reason)
	// RecordImages notes the digests, by name, of the images that a unit is about to run.
	RecordImages(u Unit, digests map[string]string) error
	// WithdrawRefusal plans the unit again or, if it has left, tells the cluster that it may
	// come back. It returns false if that can't be done yet.
	WithdrawRefusal(ctx context.Context, u unit.Name) bool
}

// Supervisor is what a hook may ask of the agent for any unit, from Run or during a step.
type Supervisor interface {
	// Report reports a unit again, because its [Route] has changed.
	Report(ctx context.Context, u unit.Name)
	// Restart restarts a unit that is launched and running, unless it has steps under way.
	Restart(ctx context.Context, u unit.Name, why string)
}

// List is an agent's hooks, in order.
type List []Hook

// Needs is what u needs of all hooks.
func (l List) Needs(u Unit) (all Needs) {
	for i, h := range l {
		n := h.Needs(u)
		all.add(i, n.Steps)
		all.DropIn = append(all.DropIn, n.DropIn...)
		all.Essential = append(all.Essential, n.Essential...)
		all.StopsFirst = all.StopsFirst || n.StopsFirst
		all.Reloads = all.Reloads || n.Reloads
	}
	return all
}

// Repairs is what an idle unit needs of each [Repairer].
func (l List) Repairs(u Unit) (all Needs) {
	for i, h := range l {
		if r, ok := h.(Repairer); ok {
			all.add(i, r.Repairs(u))
		}
	}
	return all
}

func (n *Needs) add(owner int, steps []Step) {
	for _, s := range steps {
		s.owner = owner
		n.Steps = append(n.Steps, s)
	}
}

// Do has a step carried out by the hook that asked for it.
func (l List) Do(ctx context.Context, step Step, u Unit) error {
	return l[step.owner].Do(ctx, step, u)
}

// Notify tells each hook of an event, up to the first error.
func (l List) Notify(ctx context.Context, e Event, u Unit) error {
	for _, h := range l {
		if err := h.Notify(ctx, e, u); err != nil {
			return err
		}
	}
	return nil
}

// Evicted says whether any [Tenant] has lost what a unit needs.
func (l List) Evicted(ctx context.Context, u unit.Name, pooled []string) (evicted bool, err error) {
	Each(l, func(t Tenant) {
		if !evicted && err == nil {
			evicted, err = t.Evicted(ctx, u, pooled)
		}
	})
	return evicted, err
}

// Route is how calls reach a running unit through any [Router] or [Exposer].
func (l List) Route(u unit.Name, run Run) (all Route, routed bool) {
	add := func(route Route, ok bool) {
		if !ok {
			return
		}
		if !routed {
			all.Addresses, routed = map[string]string{}, true
		}
		maps.Copy(all.Addresses, route.Addresses)
		all.HostName = cmp.Or(all.HostName, route.HostName)
		all.Container, all.Backend = cmp.Or(all.Container, route.Container), cmp.Or(all.Backend, route.Backend)
	}
	Each(l, func(r Router) { add(r.Route(u)) })
	Each(l, func(e Exposer) { add(e.Expose(u, run)) })
	return all, routed
}

// Each calls do with each hook that is a T.
func Each[T any](l List, do func(T)) {
	for _, h := range l {
		if t, ok := h.(T); ok {
			do(t)
		}
	}
}
