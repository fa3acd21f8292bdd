package controller

import (
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller is one subject of the engine.
type Controller interface {
	// Attach names the records that the controller watches, and the hooks that it needs.
	Attach(*Hooks)
}

// Decider is a controller that writes records of its own.
type Decider interface {
	Controller
	// Decide returns what has to be written. The leader calls it in each pass. If a change does not
	// commit, its unit is synced again later; a change without a unit needs a deadline for its retry.
	Decide(now time.Time) []state.Change
}

// Hooks are the functions through which the engine informs its controllers. A standby calls them
// too, except for those of a leader's pass.
type Hooks struct {
	watches map[string][]watch // by the first element of their keys

	// Units. A hook must not keep its arguments.
	BeforeSync   Signal            // the dirty units are about to be synced
	DescribeUnit UnitHook          // add to what placement is about to be told of a unit
	UnitSynced   UnitHook          // placement has been told
	UnitMoved    Notice[unit.Name] // that sync has changed the unit's machines
	AfterSync    Signal            // units that are marked now are synced next
	UnitAssigned Notice[unit.Name] // this leader's new assignment is stored; no sync follows

	// Most units of the registry's first list are only loaded, without their assignments and
	// reports, and are synced much later. NeedsSync says that a unit can't wait for that.
	NeedsSync  List[func(*state.Unit, *placement.Unit) bool]
	UnitLoaded UnitHook

	// Machines.
	MachineEvent    List[func(m *state.Machine, e registry.Event, now time.Time)] // one of its records has changed
	DescribeMachine List[func(*state.Machine, *placement.Machine)]                // add to what placement is told
	MachineChanged  Signal                                                        // placement has been told of a change
	MachinesJudged  Signal                                                        // all changed machines have been judged

	// A leader's pass.
	BeginPass Notice[time.Time]          // before the sync
	Withholds List[func(unit.Name) bool] // the unit is not to be decided; the controller marks it again later

	// Leadership.
	Resume   Signal                 // this engine was elected
	Pause    Signal                 // its term is over: drop all deadlines, which only a leader can meet
	Followed Signal                 // a standby has synced
	Deadline List[func() time.Time] // when the next pass is due at the latest; zero: after the next event
}

type watch struct {
	prefix string
	apply  func(rest string, e registry.Event)
}

// Watch has apply called for each record below prefix and for its deletion, with the rest of the
// key. The prefix includes the first slash of its keys. The shared state has the event already.
//
// It panics for units, assignments and reports: there may be millions, so the engine loads and
// confirms them without events.
func (h *Hooks) Watch(prefix string, apply func(rest string, e registry.Event)) {
	if h.watches == nil {
		h.watches = map[string][]watch{}
	}
	kind, _, _ := strings.Cut(prefix, "/")
	switch kind + "/" {
	case registry.UnitsPrefix, registry.AssignmentsPrefix, registry.ObservedPrefix:
		panic("a controller can't watch " + prefix + "; use the hooks UnitLoaded and UnitSynced")
	}
	h.watches[kind] = append(h.watches[kind], watch{prefix, apply})
}

// Deliver passes an event to the controllers that watch its key.
func (h *Hooks) Deliver(e registry.Event) {
	kind, _, _ := strings.Cut(e.Key, "/")
	for _, w := range h.watches[kind] {
		if rest, ok := strings.CutPrefix(e.Key, w.prefix); ok {
			w.apply(rest, e)
		}
	}
}

// List holds the functions of one hook, in the order of their controllers.
type List[F any] struct{ All []F }

// Add appends a function.
func (l *List[F]) Add(f F) { l.All = append(l.All, f) }

// Signal is a hook without arguments.
type Signal struct{ List[func()] }

// Call calls all its functions.
func (l *Signal) Call() {
	for _, f := range l.All {
		f()
	}
}

// Notice is a hook with one argument.
type Notice[T any] struct{ List[func(T)] }

// Call calls all its functions.
func (l *Notice[T]) Call(value T) {
	for _, f := range l.All {
		f(value)
	}
}

// UnitHook is a hook that gets a unit's records, and its description for placement.
type UnitHook struct {
	List[func(*state.Unit, *placement.Unit)]
}

// Call calls all its functions.
func (l *UnitHook) Call(u *state.Unit, is *placement.Unit) {
	for _, f := range l.All {
		f(u, is)
	}
}
