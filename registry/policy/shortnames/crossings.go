package shortnames

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// Change is what a release does to the names that cross from one set to another.
type Change struct {
	p             *status.Snapshot
	set           string
	names         []string // from Reserve
	before, after Census
}

// Compare is given a release, and the names that [Reserve] returned for it.
func Compare(p *status.Snapshot, r Release, names []string) Change {
	before := TakeCensus(p.View)
	return Change{p: p, set: r.Set, names: names, before: before, after: before.after(r)}
}

// Names adds those of the original, so that they stay closed when the two sets grow apart.
func (c Change) Names() []string {
	if len(c.names) == 0 {
		return nil
	}
	all := slices.Concat(c.names, without(c.after.OfOriginals(c.set), c.names))
	return sorted(all[:min(len(all), NamesMax)])
}

// Notes returns the news for the plan. It names nothing of other sets, unless seesAll is set.
func (c Change) Notes(seesAll bool) []string {
	notes := c.notesOnCopy(c.set, c.names, seesAll)
	for _, set := range slices.Sorted(maps.Keys(c.after)) {
		if seesAll && set != c.set {
			notes = append(notes, c.notesOnCopy(set, recorded(c.p.View, set), seesAll)...)
			notes = append(notes, c.notesOnUnrecordedCopy(set)...)
		}
	}
	if len(c.names) == 0 {
		notes = append(notes, c.sharedAliases()...)
	}
	return notes
}

func (c Change) notesOnCopy(set string, own []string, seesAll bool) (notes []string) {
	if len(own) == 0 {
		return nil
	}
	before := c.before
	if len(recorded(c.p.View, set)) == 0 {
		before = nil // no earlier plan has had these notes
	}
	list := some
	if !seesAll {
		list = func(names []string) string { return fmt.Sprint(len(names), " in all") }
	}
	closed := c.after.OfOriginals(set)
	if names := without(closed, sorted(slices.Concat(own, before.OfOriginals(set)))); len(names) > 0 {
		notes = append(notes, fmt.Sprintf("in the application %s, names that only its original has will have no address: %s; "+
			"to share such a unit, give it a Name= that begins with its application's name and a dash, and call that", set, list(names)))
	}
	if !c.isClosed(set) {
		notes = append(notes, c.notesOnOpenNames(set, slices.Concat(own, closed), before, list)...)
	} else if names := without(c.after.Outside(set, own), before.Outside(set, own)); len(names) > 0 {
		notes = append(notes, closedNote(set, list(names)))
	}
	if names := without(c.after.withUnknownPorts(set), before.withUnknownPorts(set)); len(names) > 0 {
		notes = append(notes, fmt.Sprintf("in the application %s, these names can lead to a machine on whose network another application's unit of the same name listens: %s; "+
			"use an overlay network, or keep them apart with Conflicts=*-%s.service in [X-Cluster]", set, some(names), names[0]))
	}
	return notes
}

// notesOnOpenNames warns of the names that begin to lead out of a copy. kept are those that don't.
func (c Change) notesOnOpenNames(set string, kept []string, before Census, list func([]string) string) []string {
	var notes []string
	known := sorted(slices.Concat(kept, before.namesOf(set, similar)))
	if names := without(c.after.namesOf(set, similar), known); len(names) > 0 {
		notes = append(notes, fmt.Sprintf("the application %s lacks names that a similar application has, so they lead there: %s; "+
			"if that is production, add these units, and leave them out with an overlay or a profile", set, list(names)))
	}
	known = sorted(slices.Concat(kept, before.calledElsewhere(set)))
	if names := without(c.after.calledElsewhere(set), known); len(names) > 0 {
		notes = append(notes, fmt.Sprintf("the application %s seems to call names that it lacks, so they lead outside it: %s; "+
			"if that is production, add these units to the application", set, list(names)))
	}
	return notes
}

// withUnknownPorts returns the sorted names of a copy that [Service.MistakenFor] can't judge: it or
// its equal in another set uses the machine's network.
func (c Census) withUnknownPorts(set string) (names []string) {
	for short, m := range c[set] {
		for other := range c {
			theirs, ok := c[other][short]
			if !ok || other == set || theirs.hasNoPrefix(short) {
				continue
			}
			own, equal := Read(m.name, m.text), Read(theirs.name, theirs.text)
			if own.closed {
				break
			}
			isUnknown := len(own.ports) == 0 || len(equal.ports) == 0
			if isUnknown && !equal.closed && !own.MistakenFor(equal, false) {
				names = append(names, short)
				break
			}
		}
	}
	return sorted(names)
}

func (m member) hasNoPrefix(short string) bool {
	called, _ := m.name.Called()
	return called == short
}

// sharedAliases warns a set without --as of its names that another set has on a network of both.
func (c Change) sharedAliases() (notes []string) {
	networks := c.after[c.set].networks()
	own := sorted(slices.Concat(slices.Collect(maps.Values(networks))...))
	for _, network := range slices.Sorted(maps.Keys(networks)) {
		var shared []string
		for other, theirs := range c.after {
			if other != c.set {
				shared = append(shared, theirs.aliasesOn(network)...)
			}
		}
		shared = slices.DeleteFunc(shared, func(name string) bool { return !has(own, name) })
		if len(shared) > 0 {
			notes = append(notes, fmt.Sprintf("on the network %s, these names of the application %s can also lead to another application: %s; "+
				"call the units by their full names, or deploy a separate copy with apply --as", network, c.set, some(sorted(shared))))
		}
	}
	return notes
}

// CheckCallers judges a release of a copy that has no names in its record. Recording its names
// would cut off a unit that calls db:5433 beside production's db:5432. The release must then record
// none, and the result is a warning. But it is refused if it removes a unit: without the record,
// that unit's name would lead to production.
func (c Change) CheckCallers() (staysOpen string, err error) {
	call := c.callBesideNamesake()
	if call == "" {
		return "", nil
	}
	for _, short := range slices.Sorted(maps.Keys(c.before[c.set])) {
		if _, stays := c.after[c.set][short]; !stays {
			return "", api.Refused("once %s is removed, its name could lead to another application, because %s", short, call)
		}
	}
	return fmt.Sprintf("names in the application %s can still lead to other applications, because %s", c.set, call), nil
}

// callBesideNamesake describes a call that the set's first record of names would cut off, and its fix.
func (c Change) callBesideNamesake() string {
	if len(c.names) == 0 || len(recorded(c.p.View, c.set)) > 0 {
		return ""
	}
	all := c.after[c.set]
	shorts := slices.Sorted(maps.Keys(all))
	for _, short := range shorts {
		for _, port := range c.portsBesideNamesake(short) {
			call := regexp.MustCompile(fmt.Sprintf(`(?m)^[^#;\n].*[^\w.\n-]%s:%d\b`, regexp.QuoteMeta(short), port.Number))
			if i := slices.IndexFunc(shorts, func(caller string) bool { return call.Match(all[caller].text) }); i >= 0 {
				return fmt.Sprintf("%s calls %s:%d, and another application's %[2]s runs on the same machine; write %[4]s:%[3]d",
					all[shorts[i]].name, short, port.Number, scope.Name(c.set, short))
			}
		}
	}
	return ""
}

// portsBesideNamesake returns the ports of a service, if its short name would leave out its present machine.
func (c Change) portsBesideNamesake(short string) []unit.Port {
	m := c.after[c.set][short]
	for other := range c.after {
		theirs, ok := c.after[other][short]
		if !ok || other == c.set || !shareMachine(c.p, m.name, theirs.name) {
			continue
		}
		if own := Read(m.name, m.text); own.MistakenFor(Read(theirs.name, theirs.text), theirs.hasNoPrefix(short)) {
			return own.ports
		}
	}
	return nil
}

func shareMachine(p *status.Snapshot, a, b unit.Name) bool {
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		_, hasA := p.View.Get(registry.AssignmentKey(m, a))
		_, hasB := p.View.Get(registry.AssignmentKey(m, b))
		if hasA && hasB {
			return true
		}
	}
	return false
}
