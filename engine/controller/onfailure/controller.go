package onfailure

import (
	"iter"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller records which units name which handlers. It holds nothing of other units.
//
// A handler is a unit that others name in OnFailure= or OnSuccess=. It is loaded on each
// machine that has one of them, with the units that it requires. It has no say in where they
// run, so that units which share a handler needn't share a machine; placement only learns
// where it is.
type Controller struct {
	*state.State

	of     map[unit.Name][]unit.Name // by the unit that names them
	users  state.UnitSets            // by handler
	named  state.UnitSets            // the handlers that are instances, by template
	parsed state.Parsed              // the last file that was read
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{State: s, of: map[unit.Name][]unit.Name{}, users: state.UnitSets{}, named: state.UnitSets{}}
}

// Attach implements [controller.Controller].
func (hs *Controller) Attach(h *controller.Hooks) {
	h.DescribeUnit.Add(hs.readRequired)
	h.UnitLoaded.Add(hs.note)
	h.UnitSynced.Add(hs.note)
	h.UnitMoved.Add(func(name unit.Name) { hs.Queue.Mark(hs.of[name]...) })
}

// IsHandler says whether some unit names this one as its handler.
func (hs *Controller) IsHandler(name unit.Name) bool { return hs.users[name] != nil }

// All returns the handlers, in no order.
func (hs *Controller) All() iter.Seq[unit.Name] { return maps.Keys(hs.users) }

// readRequired gives placement what a handler requires. It is loaded without being wanted, so its
// file has not been read, and it may be a member of an overlay network.
func (hs *Controller) readRequired(u *state.Unit, to *placement.Unit) {
	if u.Record == nil || to.Wanted || to.Overlay || !hs.IsHandler(u.Name) {
		return
	}
	if asks, err := hs.Files.DemandsOf(u, unit.Hash(u.Record.File), placement.Unit{}); err == nil {
		to.Requires = asks.Requires
	}
}

// note reads which handlers a unit needs, and marks those for which that is news.
func (hs *Controller) note(u *state.Unit, _ *placement.Unit) {
	for instance := range hs.named[u.Name] { // the template may be new, or have a new text
		hs.Queue.Dirty[instance] = true
		if _, made := hs.Records.Get(registry.UnitKey(instance)); !made {
			maps.Copy(hs.Queue.Dirty, hs.users[instance])
		}
	}
	before, now := hs.of[u.Name], hs.neededBy(u)
	if slices.Equal(before, now) {
		return
	}
	if hs.of[u.Name] = now; len(now) == 0 {
		delete(hs.of, u.Name)
	}
	for _, name := range slices.Concat(before, now) {
		hs.users.Set(name, u.Name, slices.Contains(now, name))
		hs.named.SetInstance(name, hs.users[name] != nil)
		hs.Queue.Dirty[name], hs.Queue.Resync[name] = true, true // it is synced again, even if it was in this pass
	}
}

// neededBy returns the units that have to be wherever u is, sorted: its handlers, and if
// it is a handler itself or an overlay network, the units that it requires.
func (hs *Controller) neededBy(u *state.Unit) []unit.Name {
	isHandler := hs.users[u.Name] != nil || hs.Cluster.IsOverlay(u.Name)
	h := unit.Hash(u.Record.GetFile())
	if f := hs.Files.ByHash[h]; !isHandler && f != nil && f.NoHandlers {
		return nil
	}
	if u.Record == nil || u.Name.IsTemplate() || !isHandler && len(u.Assigned) == 0 && !u.Wanted(hs.Cluster) {
		return nil
	}
	src := hs.Records.Text(h)
	if src == nil {
		return nil
	}
	if hs.parsed.Hash != h || hs.parsed.Specific {
		hs.parsed = state.Parse(u.Name, src)
		hs.parsed.Hash = h
	}
	f := hs.parsed.Runs
	if f == nil {
		return nil
	}
	var names []unit.Name
	own, _ := u.Name.Template()
	for _, d := range f.Handlers(u.Name) {
		// A drop-in for all services gives notify@.service its own OnFailure=notify@%n.service.
		if template, ok := d.Unit.Template(); !ok || template != own || !isHandler {
			names = append(names, d.Unit)
		}
	}
	if isHandler {
		for _, required := range f.Required(u.Name) {
			names = append(names, u.Name.Companion(required))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// follows says whether a unit goes wherever those are that name it as their handler. One that
// is to run keeps to its own machine, and so does one that has data or companions there.
func (hs *Controller) follows(u *state.Unit) bool {
	switch {
	case hs.users[u.Name] == nil, u.Record == nil, u.Record.Target == registry.Target_GONE, hs.Records.Trouble[u.Name] != "", hs.Cluster.IsOverlay(u.Name):
		return false
	case !u.Wanted(hs.Cluster):
		return true
	}
	is := hs.Cluster.Unit(u.Name)
	idle := u.Record.Target != registry.Target_LAUNCHED || u.Finished()
	return idle && !is.Options.Global && len(is.Volumes) == 0 && hs.Cluster.Group(u.Name) == nil
}

// IsFollower says whether a unit is on its machines only for the sake of other units there.
func (hs *Controller) IsFollower(u *state.Unit) bool {
	return hs.Cluster.IsOverlay(u.Name) || hs.follows(u)
}

// AddTo adds to placement's decisions where handlers have to be. They are written
// together with the units that name them, which may fail as soon as they start.
func (hs *Controller) AddTo(decisions []placement.Decision) []placement.Decision {
	if len(hs.of) == 0 {
		return decisions
	}
	decided, lacking := map[unit.Name]bool{}, map[unit.Name]bool{}
	for _, d := range decisions {
		decided[d.Unit] = true
		for _, handler := range hs.of[d.Unit] {
			if slices.ContainsFunc(d.On, func(id registry.MachineID) bool { return !hs.Cluster.IsOn(id, handler) }) {
				follow(handler, lacking, func(name unit.Name) []unit.Name { return hs.of[name] })
			}
		}
	}
	maps.DeleteFunc(lacking, func(name unit.Name, _ bool) bool {
		return decided[name] || !hs.Records.Decidable(name) || !hs.follows(hs.Records.Unit(name))
	})
	for _, d := range hs.Cluster.Plan(state.SortedKeys(lacking)) {
		if !decided[d.Unit] {
			decisions = append(decisions, d)
		}
	}
	for i, d := range decisions {
		if hs.users[d.Unit] != nil && hs.follows(hs.Records.Unit(d.Unit)) {
			decisions[i] = hs.place(hs.Records.Unit(d.Unit), d)
		}
	}
	return decisions
}

// follow adds a unit to seen, and all that next leads to from there.
func follow(name unit.Name, seen map[unit.Name]bool, next func(unit.Name) []unit.Name) {
	if seen[name] {
		return
	}
	seen[name] = true
	for _, other := range next(name) {
		follow(other, seen, next)
	}
}

// place changes a decision about a handler so that it is on the machines of those that name it.
// It stays until they are gone there, since they may fail as they stop.
func (hs *Controller) place(u *state.Unit, d placement.Decision) placement.Decision {
	users, on := map[unit.Name]bool{}, map[registry.MachineID]bool{}
	follow(u.Name, users, func(name unit.Name) []unit.Name { return slices.Collect(maps.Keys(hs.users[name])) })
	for user := range users {
		if user == u.Name || hs.users[user] != nil && hs.follows(hs.Records.Unit(user)) {
			continue // it is only where its own users are
		}
		for id, p := range hs.Cluster.Where(user) {
			a := u.Assigned.At(id)
			m, has := hs.Machines.ByID[id], a.Live()
			if m != nil && m.Registered() && (!p.Leaving || has && m.Known.State != placement.Lost) {
				on[id] = true
			}
		}
	}
	for _, id := range state.SortedKeys(on) {
		if refusals := hs.Cluster.AdmitOn(id, u.Name); refusals != nil {
			d.Refusals = refusals
			delete(on, id)
		} else if a := u.Assigned.At(id); !a.Leaving() {
			hs.Cluster.Put(id, u.Name, placement.Place{Since: a.Created})
		}
	}
	for _, id := range d.On {
		on[id] = true
	}
	d.Off = slices.DeleteFunc(slices.Clone(d.Off), func(id registry.MachineID) bool { return on[id] })
	if d.On = state.SortedKeys(on); !u.Wanted(hs.Cluster) {
		d.Reason = "other units name it in OnFailure= or OnSuccess="
	}
	return d
}
