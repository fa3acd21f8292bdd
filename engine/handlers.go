package engine

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// handlers records which units name which handlers. It holds nothing of other units.
//
// A handler is a unit that others name in OnFailure= or OnSuccess=. It is loaded on each
// machine that has one of them, with the units that it requires. It has no say in where they
// run, so that units which share a handler needn't share a machine; placement only learns
// where it is.
type handlers struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	files    *files

	of     map[unit.Name][]unit.Name // by the unit that names them
	users  unitSets                  // by handler
	named  unitSets                  // the handlers that are instances, by template
	parsed parsed                    // the last file that was read
}

func newHandlers(cluster *placement.Cluster, records *records, queue *queue, machines *machines, files *files) *handlers {
	return &handlers{cluster: cluster, records: records, queue: queue, machines: machines, files: files, of: map[unit.Name][]unit.Name{}, users: unitSets{}, named: unitSets{}}
}

// note reads which handlers a unit needs, and marks those for which that is news.
func (hs *handlers) note(u *unitEntry) {
	for instance := range hs.named[u.name] { // the template may be new, or have a new text
		hs.queue.dirty[instance] = true
		if _, made := hs.records.Get(registry.UnitKey(instance)); !made {
			maps.Copy(hs.queue.dirty, hs.users[instance])
		}
	}
	before, now := hs.of[u.name], hs.neededBy(u)
	if slices.Equal(before, now) {
		return
	}
	if hs.of[u.name] = now; len(now) == 0 {
		delete(hs.of, u.name)
	}
	for _, name := range slices.Concat(before, now) {
		hs.users.set(name, u.name, slices.Contains(now, name))
		hs.named.setInstance(name, hs.users[name] != nil)
		hs.queue.dirty[name], hs.queue.resync[name] = true, true // it is synced again, even if it was in this pass
	}
}

// neededBy returns the units that have to be wherever u is, sorted: its handlers, and if
// it is a handler itself or an overlay network, the units that it requires.
func (hs *handlers) neededBy(u *unitEntry) []unit.Name {
	isHandler := hs.users[u.name] != nil || hs.cluster.IsOverlay(u.name)
	h := unit.Hash(u.rec.GetFile())
	if f := hs.files.byHash[h]; !isHandler && f != nil && f.noHandlers {
		return nil
	}
	if u.rec == nil || u.name.IsTemplate() || !isHandler && len(u.assigned) == 0 && !u.wanted(hs.cluster) {
		return nil
	}
	src := hs.records.text(h)
	if src == nil {
		return nil
	}
	if hs.parsed.hash != h || hs.parsed.specific {
		hs.parsed = parse(u.name, src)
		hs.parsed.hash = h
	}
	f := hs.parsed.runs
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

// follows says whether a unit goes wherever those are that name it as their handler. One that
// is to run keeps to its own machine, and so does one that has data or companions there.
func (hs *handlers) follows(u *unitEntry) bool {
	switch {
	case hs.users[u.name] == nil, u.rec == nil, u.rec.Target == registry.Target_GONE, hs.records.trouble[u.name] != "", hs.cluster.IsOverlay(u.name):
		return false
	case !u.wanted(hs.cluster):
		return true
	}
	is := hs.cluster.Unit(u.name)
	idle := u.rec.Target != registry.Target_LAUNCHED || u.finished()
	return idle && !is.Options.Global && len(is.Volumes) == 0 && hs.cluster.Group(u.name) == nil
}

// addTo adds to placement's decisions where handlers have to be. They are written
// together with the units that name them, which may fail as soon as they start.
func (hs *handlers) addTo(decisions []placement.Decision) []placement.Decision {
	if len(hs.of) == 0 {
		return decisions
	}
	decided, lacking := map[unit.Name]bool{}, map[unit.Name]bool{}
	for _, d := range decisions {
		decided[d.Unit] = true
		for _, handler := range hs.of[d.Unit] {
			if slices.ContainsFunc(d.On, func(id registry.MachineID) bool { return !hs.cluster.IsOn(id, handler) }) {
				follow(handler, lacking, func(name unit.Name) []unit.Name { return hs.of[name] })
			}
		}
	}
	maps.DeleteFunc(lacking, func(name unit.Name, _ bool) bool {
		return decided[name] || !hs.records.decidable(name) || !hs.follows(hs.records.unit(name))
	})
	for _, d := range hs.cluster.Plan(sortedKeys(lacking)) {
		if !decided[d.Unit] {
			decisions = append(decisions, d)
		}
	}
	for i, d := range decisions {
		if hs.users[d.Unit] != nil && hs.follows(hs.records.unit(d.Unit)) {
			decisions[i] = hs.place(hs.records.unit(d.Unit), d)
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
func (hs *handlers) place(u *unitEntry, d placement.Decision) placement.Decision {
	users, on := map[unit.Name]bool{}, map[registry.MachineID]bool{}
	follow(u.name, users, func(name unit.Name) []unit.Name { return slices.Collect(maps.Keys(hs.users[name])) })
	for user := range users {
		if user == u.name || hs.users[user] != nil && hs.follows(hs.records.unit(user)) {
			continue // it is only where its own users are
		}
		for id, p := range hs.cluster.Where(user) {
			a := u.assigned.at(id)
			m, has := hs.machines.byID[id], a.live()
			if m != nil && m.registered() && (!p.Leaving || has && m.known.State != placement.Lost) {
				on[id] = true
			}
		}
	}
	for _, id := range sortedKeys(on) {
		if refusals := hs.cluster.AdmitOn(id, u.name); refusals != nil {
			d.Refusals = refusals
			delete(on, id)
		} else if a := u.assigned.at(id); !a.leaving() {
			hs.cluster.Put(id, u.name, placement.Place{Since: a.created})
		}
	}
	for _, id := range d.On {
		on[id] = true
	}
	d.Off = slices.DeleteFunc(slices.Clone(d.Off), func(id registry.MachineID) bool { return on[id] })
	if d.On = sortedKeys(on); !u.wanted(hs.cluster) {
		d.Reason = "other units name it in OnFailure= or OnSuccess="
	}
	return d
}

// submit submits the instances that a unit has as handlers, and of which only the template
// exists. made are the instances made in this pass.
func (hs *handlers) submit(name unit.Name, made map[unit.Name]bool) []change {
	// A deployer can't name an instance as a handler, but its handler can require one.
	if hs.users[name] != nil && hs.records.mayBeDeployers(name) {
		return nil
	}
	var changes []change
	for _, handler := range hs.of[name] {
		if _, there := hs.records.Get(registry.UnitKey(handler)); !there {
			changes = append(changes, submitInstance(hs.records, handler, name, true, made)...)
		}
	}
	return changes
}

// update keeps an instance that was made to be a handler as its template is, and removes it
// once nobody names it. Nothing starts it that would take the template's newest text.
func (hs *handlers) update(name unit.Name) change {
	c := change{unit: name}
	if _, isInstance := name.Instance(); !isInstance || hs.cluster.Wanted(name) {
		return c
	}
	u, users := hs.records.unit(name), hs.users[name]
	if u.rec.GetTarget() != registry.Target_INACTIVE {
		return c
	}
	if users == nil {
		if len(u.assigned)+len(u.observed) == 0 && slices.ContainsFunc(u.rec.History, madeAsHandler) && !hs.cluster.AnyRequires(u.name) {
			c.note = "handler that nobody names removed"
			c.delete(registry.UnitKey(u.name), u.modified)
		}
		return c
	}
	template, _ := name.Template()
	rec, there := hs.records.Get(registry.UnitKey(template))
	if !there {
		return c
	}
	if of := read[registry.Unit](hs.records, rec); status.Behind(of, u.rec.File) && !hs.records.mayBeDeployers(template) {
		next := proto.CloneOf(u.rec)
		next.Generation++
		next.Who, next.Why, next.ChangedUnixMs = of.Who, string(sortedKeys(users)[0])+registry.WhyHandler, of.ChangedUnixMs
		copyTemplate(next, of, true)
		c.note, c.reason = "handler updated", string(template)+" has a new text"
		c.guard(rec.Key, rec.Modified)
		c.put(registry.UnitKey(u.name), next, u.modified)
	}
	return c
}
