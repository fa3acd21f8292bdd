package names

import (
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// reserved has the short names of the sets that were applied with --as; see package shortnames.
type reserved struct {
	of        map[string][]string // by set
	sets      map[string][]string // by short name
	destroyed map[string]bool     // the sets that have no record any more, but still have units
	states    map[string]setState
	stale     bool // a release has begun or ended since updateReserved

	hasClosed bool     // some copy is closed
	short     []string // see shortNames; only while hasClosed
}

func newReserved() reserved {
	return reserved{of: map[string][]string{}, sets: map[string][]string{}, destroyed: map[string]bool{}, states: map[string]setState{}}
}

// split finds the set that has reserved a name.
func (r reserved) split(name string) (set, short string, ok bool) {
	for i := len(name) - 1; i > 0; i-- {
		if name[i] == '-' && slices.Contains(r.sets[name[i+1:]], name[:i]) {
			return name[:i], name[i+1:], true
		}
	}
	return "", "", false
}

// setState is the part of a set's record that reserved names depend on.
type setState struct {
	names   []string
	release uint64
	phase   registry.ReleasePhase
	closed  bool
}

// setChanged is given a set's changed record. The names outlast it while the set's units stop.
func (d *Directory) setChanged(set string, e registry.Event) {
	r := &d.reserved
	if e.Deleted {
		delete(r.states, set)
		r.stale = true
		if r.of[set] != nil {
			r.destroyed[set] = true
		}
		return
	}
	record, err := registry.Decode[registry.Set](e.Record)
	if err != nil {
		return
	}
	latest := apps.Latest(record)
	before := r.states[set]
	now := setState{record.GetShortNames(), latest.GetNumber(), latest.GetPhase(), record.GetClosedNames()}
	r.states[set] = now
	hasAdvanced := before.release != now.release || before.phase != now.phase
	r.stale = r.stale || hasAdvanced || !slices.Equal(before.names, now.names)
}

// updateReserved gives each copy its recorded names, and those that its original has got since.
func (d *Directory) updateReserved(view registry.View) {
	if !d.reserved.stale {
		return
	}
	d.reserved.stale = false
	census := sync.OnceValue(func() shortnames.Census { return shortnames.TakeCensus(view) })
	d.reserved.hasClosed = false
	d.reserved.short = nil
	for set, state := range d.reserved.states {
		names := state.names
		if len(names) > 0 {
			names = slices.Concat(names, census().OfOriginals(set))
		}
		if state.closed {
			if !d.reserved.hasClosed {
				d.reserved.hasClosed = true
				d.reserved.short = d.shortNames(view)
			}
			names = slices.Concat(names, d.reserved.short, census().SharedAliases(set))
		}
		slices.Sort(names)
		d.reserve(set, slices.Compact(names))
	}
}

// releaseDestroyed frees the names of destroyed sets that have no unit left.
func (d *Directory) releaseDestroyed(view registry.View) {
	for set := range d.reserved.destroyed {
		if !hasUnits(view, set) {
			d.reserve(set, nil)
		}
	}
}

func hasUnits(view registry.View, set string) bool {
	for rec := range view.Range(registry.Prefix(registry.UnitsPrefix + scope.Name(set, ""))) {
		if u, err := registry.Decode[registry.Unit](rec); err == nil && shortnames.AppliedAs(view.File(unit.Hash(u.GetFile()))) == set {
			return true
		}
	}
	return false
}

// reserve replaces the names of a set.
func (d *Directory) reserve(set string, names []string) {
	r := d.reserved
	delete(r.destroyed, set)
	if slices.Equal(r.of[set], names) {
		return
	}
	d.touch(shortnames.ListPrefix + set)
	d.touchSet(set)
	for _, short := range r.of[set] {
		r.sets[short] = slices.DeleteFunc(r.sets[short], func(other string) bool { return other == set })
		if len(r.sets[short]) == 0 {
			delete(r.sets, short)
		}
	}
	delete(r.of, set)
	for _, short := range names {
		r.of[set], r.sets[short] = names, append(r.sets[short], set)
	}
	d.touchSet(set)
}

func (d *Directory) touchSet(set string) {
	for _, short := range d.reserved.of[set] {
		d.touch(scope.Name(set, short))
	}
}

// touchOwner marks the names of the set that has made a network.
func (d *Directory) touchOwner(network string) {
	for set := range d.reserved.of {
		if scope.OwnsNetwork(set, network) {
			d.touchSet(set)
		}
	}
}

// touchNamesakes marks the reserved names whose short form a unit's name has, too.
func (d *Directory) touchNamesakes(called string) {
	for more := len(d.reserved.of) > 0; more; _, called, more = strings.Cut(called, "-") {
		for _, set := range d.reserved.sets[called] {
			d.touch(scope.Name(set, called))
		}
	}
}

// addReserved completes the answer for a name that a set has reserved.
func (d *Directory) addReserved(found *api.NamedUnits, p *status.Snapshot) {
	if set, ok := strings.CutPrefix(found.Name, shortnames.ListPrefix); ok {
		found.Aliases = d.reserved.of[set]
		return
	}
	set, short, ok := d.reserved.split(found.Name)
	if found.Reserved = ok; !ok {
		return
	}
	if len(found.Places) > 0 {
		d.markNamesakes(found.Places, p, set, short)
	} else if !d.isAliasOf(set, short) {
		// The place tells clusterctl names why there is no address. It would hide an alias.
		found.Places = []api.Place{{Unit: unit.Name(found.Name + ".service"), LeftOut: "its set has no such unit now"}}
	}
}

func (d *Directory) isAliasOf(set, short string) bool {
	for network, aliases := range d.aliases.by {
		if aliases[short] > 0 && scope.OwnsNetwork(set, network) {
			return true
		}
	}
	return false
}

// markNamesakes marks the places at which a client of a set might reach another set's unit.
func (d *Directory) markNamesakes(places []api.Place, p *status.Snapshot, set, short string) {
	names := []string{short}
	for other := range registry.Under[string](p.View, registry.SetsPrefix) {
		if other != set {
			names = append(names, scope.Name(other, short))
		}
	}
	onMachine := map[registry.MachineID][]*api.Place{}
	for i, place := range places {
		onMachine[place.Machine] = append(onMachine[place.Machine], &places[i])
	}
	read := serviceReader(p.View)
	for _, name := range names {
		for _, other := range d.unitsCalled(p, name) {
			for _, m := range d.locations.on(other) {
				for _, place := range onMachine[m] {
					if place.Namesake == "" && read(place.Unit).MistakenFor(read(other), name == short) {
						place.Namesake = other
					}
				}
			}
		}
	}
}

// serviceReader returns a function that reads each unit once.
func serviceReader(view registry.View) func(unit.Name) shortnames.Service {
	known := map[unit.Name]shortnames.Service{}
	return func(name unit.Name) shortnames.Service {
		if _, ok := known[name]; !ok {
			file := registry.Lookup[registry.Unit](view, registry.UnitKey(name)).GetFile()
			known[name] = shortnames.Read(name, view.File(unit.Hash(file)))
		}
		return known[name]
	}
}
