package stoporder

import (
	"maps"
	"time"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Handlers knows the units that are on machines without being wanted there.
type Handlers interface {
	IsFollower(*state.Unit) bool
}

// Controller decides when a unit's machines are told to stop it. It knows only units that are stopping.
type Controller struct {
	*state.State
	handlers Handlers
	standIns StandIns
	files    files

	links      map[unit.Name][]link            // by the unit whose file has them
	dependents map[unit.Name]map[unit.Name]int // by dependency: how many links say so
	limits     map[unit.Name]time.Time         // until when a unit whose turn has come is waited for
	held       map[unit.Name]time.Time         // when a unit is to be decided again; zero: it is marked
	waiting    state.UnitSets                  // the held and the moved units, by the unit that they wait for

	now     time.Time               // of the leader's pass
	awaited map[unit.Name]unit.Name // the answers of awaitedBy in this pass
	path    map[unit.Name]bool      // its calls that are under way
}

// New returns the controller for a state that has no records yet.
func New(s *state.State, handlers Handlers, standIns StandIns) *Controller {
	return &Controller{
		State: s, handlers: handlers, standIns: standIns, files: files{records: s.Records},
		links: map[unit.Name][]link{}, dependents: map[unit.Name]map[unit.Name]int{}, limits: map[unit.Name]time.Time{},
		held: map[unit.Name]time.Time{}, waiting: state.UnitSets{}, awaited: map[unit.Name]unit.Name{}, path: map[unit.Name]bool{},
	}
}

// Attach implements [controller.Controller].
func (so *Controller) Attach(h *controller.Hooks) {
	h.NeedsSync.Add(func(u *state.Unit, _ *placement.Unit) bool {
		return u.Record.GetTarget() == registry.Target_LOADED && len(so.files.linksOf(u)) > 0
	})
	h.UnitSynced.Add(so.note)
	h.MachineEvent.Add(func(*state.Machine, registry.Event, time.Time) { so.Queue.MarkAll(maps.Keys(so.held)) })
	h.BeginPass.Add(so.beginPass)
	h.Pause.Add(so.pause)
	h.Deadline.Add(so.deadline)
}

func (so *Controller) note(u *state.Unit, _ *placement.Unit) {
	maps.Copy(so.Queue.Dirty, so.waiting[u.Name])
	delete(so.waiting, u.Name)
	so.count(so.links[u.Name], -1)
	delete(so.links, u.Name)
	if !so.progressOf(u).stopping() {
		delete(so.limits, u.Name)
		delete(so.held, u.Name)
	} else if links := so.files.linksOf(u); len(links) > 0 {
		so.links[u.Name] = links
		so.count(links, 1)
	}
}

func (so *Controller) count(links []link, by int) {
	for _, l := range links {
		if n := so.dependents[l.dependency][l.dependent] + by; n > 0 {
			state.SetInner(so.dependents, l.dependency, l.dependent, n)
		} else {
			state.DeleteInner(so.dependents, l.dependency, l.dependent)
		}
	}
}

func (so *Controller) beginPass(now time.Time) {
	so.now, so.awaited = now, state.Emptied(so.awaited)
	for name, at := range so.held {
		if !now.Before(at) {
			so.Queue.Mark(name)
			so.held[name] = time.Time{}
		}
	}
}

func (so *Controller) pause() {
	clear(so.held)
	clear(so.limits)
	clear(so.waiting)
}

func (so *Controller) deadline() (next time.Time) {
	for _, at := range so.held {
		next = state.Earlier(next, at)
	}
	return next
}

// Holds says that nothing is to be written about a unit yet, since others have to stop first. The
// unit is marked when that may have changed.
func (so *Controller) Holds(name unit.Name) bool {
	var awaited unit.Name
	if len(so.dependents[name]) > 0 {
		if u := so.Records.Unit(name); so.mayWait(u) {
			awaited = so.awaitedBy(u)
		}
	}
	if awaited == "" {
		delete(so.held, name)
		return false
	}
	so.held[name] = so.limits[awaited]
	so.waiting.Set(awaited, name, true)
	return true
}

// mayWait is false for a unit that is wanted again and serves nobody, as after the loss of its machine.
func (so *Controller) mayWait(u *state.Unit) bool {
	p := so.progressOf(u)
	return p.untold && (p.runs || u.Record.Target != registry.Target_LAUNCHED)
}

// awaitedBy returns one running unit whose turn has come, and that has to stop before u; empty:
// there is none. The search leads through units that don't run, such as a finished migration.
func (so *Controller) awaitedBy(u *state.Unit) unit.Name {
	awaited, isKnown := so.awaited[u.Name]
	if _, hasTurn := so.limits[u.Name]; isKnown || hasTurn {
		return awaited
	}
	so.path[u.Name] = true
	defer delete(so.path, u.Name)
	// All are visited, so that their limits run side by side.
	for _, name := range state.SortedKeys(so.dependents[u.Name]) {
		dependent := so.Records.Unit(name)
		p := so.progressOf(dependent)
		if so.path[name] || !p.stopping() || so.ignoresOrder(u, dependent) {
			continue
		}
		if first := so.awaitedBy(dependent); first != "" {
			awaited = first
		} else if p.runs && so.now.Before(so.giveTurn(dependent)) {
			awaited = name
		}
	}
	so.awaited[u.Name] = awaited
	return awaited
}

// giveTurn lets a unit stop, and returns until when it is waited for. A turn is never taken back:
// the units of a cycle would pass it around for ever.
func (so *Controller) giveTurn(u *state.Unit) time.Time {
	if _, hasTurn := so.limits[u.Name]; !hasTurn {
		so.limits[u.Name] = so.now.Add(so.files.waitFor(u))
		if _, isHeld := so.held[u.Name]; isHeld {
			so.held[u.Name] = so.now
		}
	}
	return so.limits[u.Name]
}

// ignoresOrder also holds for the replicas of a compose service, whose After= is only for updates.
func (so *Controller) ignoresOrder(a, b *state.Unit) bool {
	service := so.Files.ServiceOf(a)
	return inOtherSets(a, b) || service.Exists() && service.Name == so.Files.ServiceOf(b).Name
}

// inOtherSets keeps one set from delaying another. The instances that scale adds are in no set.
func inOtherSets(a, b *state.Unit) bool {
	return a.Record.Set != "" && b.Record.Set != "" && a.Record.Set != b.Record.Set
}
