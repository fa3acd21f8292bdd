package engine

import (
	"bytes"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// A handler is a unit that others name in OnFailure= or OnSuccess=. It is loaded on each
// machine that has one of them, with the units that it requires. It has no say in where they
// run, so that units which share a handler needn't share a machine; placement only learns
// where it is.

// handlers records which units name which handlers. It holds nothing of other units.
type handlers struct {
	of     map[unit.Name][]unit.Name        // by the unit that names them
	users  map[unit.Name]map[unit.Name]bool // by handler
	named  map[unit.Name]map[unit.Name]bool // the handlers that are instances, by template
	parsed parsed                           // the last file that was read
}

// noteHandlers reads which handlers a unit needs, and marks those for which that is news.
func (x *index) noteHandlers(u *unitEntry) {
	h := &x.handlers
	for instance := range h.named[u.name] { // the template may be new, or have a new text
		x.dirty[instance] = true
		if _, made := x.records.Get(registry.UnitKey(instance)); !made {
			maps.Copy(x.dirty, h.users[instance])
		}
	}
	before, now := h.of[u.name], x.handlersOf(u)
	if slices.Equal(before, now) {
		return
	}
	if h.of == nil {
		h.of, h.users, h.named = map[unit.Name][]unit.Name{}, map[unit.Name]map[unit.Name]bool{}, map[unit.Name]map[unit.Name]bool{}
	}
	if h.of[u.name] = now; len(now) == 0 {
		delete(h.of, u.name)
	}
	for _, name := range slices.Concat(before, now) {
		setPair(h.users, name, u.name, slices.Contains(now, name))
		if template, ok := name.Template(); ok {
			setPair(h.named, template, name, h.users[name] != nil)
		}
		x.dirty[name], x.required[name] = true, true // it is synced again, even if it was in this pass
	}
}

func setPair(sets map[unit.Name]map[unit.Name]bool, key, member unit.Name, in bool) {
	if sets[key] == nil {
		sets[key] = map[unit.Name]bool{}
	}
	if setMember(sets[key], member, in); len(sets[key]) == 0 {
		delete(sets, key)
	}
}

// handlersOf returns the units that have to be wherever u is, sorted: its handlers, and if
// it is a handler itself, the units that it requires.
func (x *index) handlersOf(u *unitEntry) []unit.Name {
	isHandler := x.handlers.users[u.name] != nil
	if u.rec == nil || u.name.IsTemplate() || !isHandler && len(u.assigned) == 0 && !x.wanted(u) {
		return nil
	}
	h := unit.Hash(u.rec.File)
	src, _ := x.records.Get(registry.FileKey(h))
	if src.Value == nil || !isHandler && !bytes.Contains(src.Value, []byte("OnFailure")) && !bytes.Contains(src.Value, []byte("OnSuccess")) {
		return nil
	}
	if x.handlers.parsed.hash != h || x.handlers.parsed.specific {
		x.handlers.parsed = parse(u.name, src.Value)
		x.handlers.parsed.hash = h
	}
	f := x.handlers.parsed.runs
	if f == nil {
		return nil
	}
	var names []unit.Name
	own, _ := u.name.Template()
	for _, d := range f.Handlers(u.name) {
		// A drop-in for all services gives notify@.service its own OnFailure=notify@%n.service.
		if template, ok := d.Unit.Template(); !ok || template != own || !isHandler {
			names = append(names, d.Unit)
		}
	}
	if isHandler {
		for _, required := range f.Required(u.name) {
			names = append(names, u.name.Companion(required))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// markHandlers marks the handlers of a unit whose places have changed.
func (x *index) markHandlers(name unit.Name) {
	for _, handler := range x.handlers.of[name] {
		x.dirty[handler] = true
	}
}

// isLent says whether a unit goes wherever those are that name it as their handler. One that
// is to run keeps to its own machine, and so does one that has data or companions there.
func (x *index) isLent(u *unitEntry) bool {
	switch {
	case x.handlers.users[u.name] == nil, u.rec == nil, u.rec.Target == registry.Target_GONE, x.trouble[u.name] != "":
		return false
	case !x.wanted(u):
		return true
	}
	is := x.cluster.Unit(u.name)
	idle := u.rec.Target != registry.Target_LAUNCHED || u.finished()
	return idle && !is.Options.Global && len(is.Volumes) == 0 && x.cluster.Group(u.name) == nil
}

// withHandlers adds to placement's decisions where handlers have to be. They are written
// together with the units that name them, which may fail as soon as they start.
func (x *index) withHandlers(decisions []placement.Decision) []placement.Decision {
	if len(x.handlers.of) == 0 {
		return decisions
	}
	decided, lacking := map[unit.Name]bool{}, map[unit.Name]bool{}
	for _, d := range decisions {
		decided[d.Unit] = true
		for _, handler := range x.handlers.of[d.Unit] {
			if slices.ContainsFunc(d.On, func(id registry.MachineID) bool { return !x.cluster.IsOn(id, handler) }) {
				follow(handler, lacking, func(name unit.Name) []unit.Name { return x.handlers.of[name] })
			}
		}
	}
	maps.DeleteFunc(lacking, func(name unit.Name, _ bool) bool {
		return decided[name] || !x.decidable(name) || !x.isLent(x.recall(name))
	})
	for _, d := range x.cluster.Plan(sortedKeys(lacking)) {
		if !decided[d.Unit] {
			decisions = append(decisions, d)
		}
	}
	for i, d := range decisions {
		if x.handlers.users[d.Unit] != nil && x.isLent(x.recall(d.Unit)) {
			decisions[i] = x.lend(x.recall(d.Unit), d)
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

// lend changes a decision about a handler so that it is on the machines of those that name it.
// It stays until they are gone there, since they may fail as they stop.
func (x *index) lend(u *unitEntry, d placement.Decision) placement.Decision {
	users, on := map[unit.Name]bool{}, map[registry.MachineID]bool{}
	follow(u.name, users, func(name unit.Name) []unit.Name { return slices.Collect(maps.Keys(x.handlers.users[name])) })
	for user := range users {
		if user == u.name || x.handlers.users[user] != nil && x.isLent(x.recall(user)) {
			continue // it is only where its own users are
		}
		for id, p := range x.cluster.Where(user) {
			a := u.assigned.at(id)
			m, has := x.machines[id], a.Assignment != nil && !a.leaving()
			if m != nil && m.registered() && (!p.Leaving || has && m.known.State != placement.Lost) {
				on[id] = true
			}
		}
	}
	for id := range on {
		if a := u.assigned.at(id); !a.leaving() {
			x.cluster.Put(id, u.name, placement.Place{Since: a.created})
		}
	}
	for _, id := range d.On {
		on[id] = true
	}
	d.Off = slices.DeleteFunc(slices.Clone(d.Off), func(id registry.MachineID) bool { return on[id] })
	if d.On = sortedKeys(on); !x.wanted(u) {
		d.Reason = "other units name it in OnFailure= or OnSuccess="
	}
	return d
}

// makeHandlers submits the instances that a unit has as handlers, and of which only the template
// exists. made are the instances made in this pass.
func (x *index) makeHandlers(name unit.Name, made map[unit.Name]bool) []change {
	var changes []change
	for _, handler := range x.handlers.of[name] {
		if _, there := x.records.Get(registry.UnitKey(handler)); !there {
			changes = append(changes, x.submitInstance(handler, name, true, made)...)
		}
	}
	return changes
}

// tendHandler keeps an instance that was made to be a handler as its template is, and removes it
// once nobody names it. Nothing starts it that would take the template's newest text.
func (x *index) tendHandler(name unit.Name) change {
	c := change{unit: name}
	template, isInstance := name.Template()
	if !isInstance || x.cluster.Wanted(name) {
		return c
	}
	u, users := x.recall(name), x.handlers.users[name]
	if u.rec.GetTarget() != registry.Target_INACTIVE {
		return c
	}
	if users == nil {
		if len(u.assigned)+len(u.observed) == 0 && slices.ContainsFunc(u.rec.History, madeAsHandler) && !x.cluster.AnyRequires(u.name) {
			c.note = "handler that nobody names removed"
			c.delete(registry.UnitKey(u.name), u.modified)
		}
		return c
	}
	rec, there := x.records.Get(registry.UnitKey(template))
	if !there {
		return c
	}
	if of := read[registry.Unit](x, rec); status.Behind(of, u.rec.File) {
		next := proto.CloneOf(u.rec)
		next.Generation++
		next.Who, next.Why, next.ChangedUnixMs = of.Who, string(sortedKeys(users)[0])+registry.WhyHandler, of.ChangedUnixMs
		takeText(next, of, true)
		c.note, c.reason = "handler updated", string(template)+" has a new text"
		c.guard(rec.Key, rec.Modified)
		c.put(registry.UnitKey(u.name), next, u.modified)
	}
	return c
}
