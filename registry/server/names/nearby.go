package names

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/unit"
)

const (
	// applicationMax is how many names a set may have to be listed.
	applicationMax = 100
	// nearbyMax bounds one machine's list, well below what its name server can follow.
	nearbyMax = 400
	// noSet is the application of the units that are in no set. A machine gets no list of these.
	noSet = ""
)

// nearby answers [api.NearbyName]. A list is made again only when one of the machine's applications
// gains or loses a name, or when the machine's own units change.
type nearby struct {
	setOf    map[string]string               // by name
	names    map[string]map[string]unit.Name // by set: its names, each with one unit that has it
	listed   map[string][]string             // by set: the result of namesOfSet, which many machines share
	machines map[registry.MachineID]*residents
}

// residents are the units of a machine whose list is followed.
type residents struct {
	setOf map[unit.Name]string
	count map[string]int // by set
}

func newNearby() nearby {
	return nearby{map[string]string{}, map[string]map[string]unit.Name{}, map[string][]string{}, map[registry.MachineID]*residents{}}
}

// nearbyKey is the name under which a machine's list is followed.
func nearbyKey(m registry.MachineID) string { return api.NearbyName + string(m) }

// cutNearbyKey undoes nearbyKey; false: it is another name.
func cutNearbyKey(key string) (m registry.MachineID, ok bool) {
	id, ok := strings.CutPrefix(key, api.NearbyName)
	return registry.MachineID(id), ok
}

func (d *Directory) touchNearby(m registry.MachineID) { d.touch(nearbyKey(m)) }

// noteMember is given a changed unit with its names before and after the change.
func (d *Directory) noteMember(name unit.Name, called []string, view registry.View) {
	for _, one := range called {
		d.listName(one, view)
	}
	for _, m := range d.locations.on(name) {
		d.noteResident(m, name, view)
	}
}

// listName files a name under the set of its units.
func (d *Directory) listName(called string, view registry.View) {
	x := d.nearby
	member, set := d.memberCalled(called, view)
	before, was := x.setOf[called]
	delete(x.listed, before)
	delete(x.listed, set)
	if was && member != "" && before == set {
		x.names[set][called] = member
		return
	}
	if was {
		delete(x.setOf, called)
		delete(x.names[before], called)
		d.applicationChanged(before)
	}
	if member == "" {
		return
	}
	if x.names[set] == nil {
		x.names[set] = map[string]unit.Name{}
	}
	x.setOf[called], x.names[set][called] = set, member
	d.applicationChanged(set)
}

// memberCalled returns one unit with a name, and its set. It returns none if there are so many that
// their changes would keep every name server busy.
func (d *Directory) memberCalled(called string, view registry.View) (member unit.Name, set string) {
	if len(d.declared.by[called])+len(d.lowercased.by[called]) > api.NearbyPlacesMax {
		return "", ""
	}
	units := slices.Concat([]unit.Name{unit.Name(called + ".service")}, d.declared.units(called), d.lowercased.units(called))
	instances := 0
	for rec := range view.Range(registry.Prefix(registry.UnitsPrefix + called + "@")) {
		if instances++; instances > api.NearbyPlacesMax+1 { // the template is one of them
			return "", ""
		}
		units = append(units, unit.Name(strings.TrimPrefix(rec.Key, registry.UnitsPrefix)))
	}
	for _, name := range units {
		u := registry.Lookup[registry.Unit](view, registry.UnitKey(name))
		mayRun := u != nil && u.Target != registry.Target_GONE && !name.IsTemplate()
		if mayRun && !u.OneOff {
			return name, ownership.SetOf(view, name, u.Set)
		}
	}
	return "", ""
}

func (d *Directory) applicationChanged(set string) {
	size := len(d.nearby.names[set])
	if size == 0 {
		delete(d.nearby.names, set)
	}
	if size > applicationMax+1 { // it was not listed before, either
		return
	}
	for m, r := range d.nearby.machines {
		if r.count[set] > 0 {
			d.touchNearby(m)
		}
	}
}

// noteResident is given a unit whose record, or whose assignment to a machine, has changed.
func (d *Directory) noteResident(m registry.MachineID, name unit.Name, view registry.View) {
	r := d.nearby.machines[m]
	if r == nil {
		return
	}
	changed := r.update(m, name, view)
	if changed || len(r.setOf) <= applicationMax+1 { // see namesInFiles
		d.touchNearby(m)
	}
}

// update says whether the machine has gained or lost an application.
func (r *residents) update(m registry.MachineID, name unit.Name, view registry.View) (changed bool) {
	before, was := r.setOf[name]
	if _, assigned := view.Get(registry.AssignmentKey(m, name)); assigned {
		set := ownership.SetOf(view, name, registry.Lookup[registry.Unit](view, registry.UnitKey(name)).GetSet())
		r.setOf[name] = set
		r.count[set]++
		changed = r.count[set] == 1
	} else {
		delete(r.setOf, name)
	}
	if !was {
		return changed
	}
	if r.count[before]--; r.count[before] > 0 {
		return changed
	}
	delete(r.count, before)
	return true
}

// findNearby fills in the answer for a name from nearbyKey.
func (d *Directory) findNearby(found *api.NamedUnits, p *status.Snapshot) {
	m, ok := cutNearbyKey(found.Name)
	if !ok {
		return
	}
	r := d.nearby.machines[m]
	if r == nil {
		r = &residents{map[unit.Name]string{}, map[string]int{}}
		d.nearby.machines[m] = r
		for _, name := range unitstatus.Of(p).On(m) {
			r.update(m, name, p.View)
		}
	}
	own := d.namesInFiles(r, p)
	var ofSets []string
	for set := range r.count {
		if set != noSet {
			own = append(own, shortnames.ListPrefix+set)
			ofSets = append(ofSets, d.namesOfSet(set, p)...)
		}
	}
	found.Name = api.NearbyName
	found.Aliases = mostNeeded(own, ofSets)
}

// mostNeeded returns up to nearbyMax names, sorted. It prefers those of the earlier groups.
func mostNeeded(groups ...[]string) (names []string) {
	for _, group := range groups {
		slices.Sort(group)
		added := slices.DeleteFunc(slices.Compact(group), func(name string) bool {
			_, has := slices.BinarySearch(names, name)
			return has
		})
		names = append(names, added[:min(len(added), nearbyMax-len(names))]...)
		slices.Sort(names)
	}
	return names
}

// namesInFiles returns the names of a machine's own units, and of those that they depend on, unless it
// has very many. The machine knows these from its files.
func (d *Directory) namesInFiles(r *residents, p *status.Snapshot) (names []string) {
	if len(r.setOf) > applicationMax {
		return nil
	}
	for name := range r.setOf {
		for _, callee := range append(aboutUnit(name, p).Callees(), name) {
			names = append(names, d.namesOf(callee)...)
		}
	}
	return slices.DeleteFunc(names, func(called string) bool { return !d.isListed(called, p) })
}

func aboutUnit(name unit.Name, p *status.Snapshot) status.About {
	file := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name)).GetFile()
	return p.Files.About(p.View, unit.Hash(file), name)
}

// isListed leaves out global units, which have a place on every machine.
func (d *Directory) isListed(called string, p *status.Snapshot) bool {
	member := d.nearby.names[d.nearby.setOf[called]][called]
	return member != "" && !aboutUnit(member, p).Global
}

func (d *Directory) namesOfSet(set string, p *status.Snapshot) []string {
	all := d.nearby.names[set]
	if len(all) == 0 || len(all) > applicationMax {
		return nil
	}
	names, known := d.nearby.listed[set]
	if !known {
		names = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(called string) bool { return !d.isListed(called, p) })
		d.nearby.listed[set] = names
	}
	return slices.Clone(names)
}

// forgetNearby is given a name that is no longer followed.
func (d *Directory) forgetNearby(key string) {
	if m, ok := cutNearbyKey(key); ok {
		delete(d.nearby.machines, m)
	}
}
