package names

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// departures keeps the names of a renamed set's destroyed units until the last of them is gone.
// Otherwise a web server that is still stopping would look for its database, find that its set
// has none, and get the db of another set.
type departures struct {
	setOf   map[unit.Name]string // of the units that are leaving
	leaving map[string]int       // how many, by set
	kept    map[string]keptName
}

type keptName struct {
	set  string
	unit unit.Name
}

func newDepartures() departures {
	return departures{setOf: map[unit.Name]string{}, leaving: map[string]int{}, kept: map[string]keptName{}}
}

// noteDeparture is given a unit's changed record, before the indexes forget the unit's names.
// u is nil if the record is gone.
func (d *Directory) noteDeparture(name unit.Name, u *registry.Unit, view registry.View) {
	gone, t := u != nil && u.GetTarget() == registry.Target_GONE, d.departures
	var changed []string
	switch set := t.setOf[name]; {
	case gone && set == "":
		if set = shortnames.AppliedAs(view.File(unit.Hash(u.GetFile()))); set == "" {
			return
		}
		t.setOf[name] = set
		t.leaving[set]++
		changed = d.namesOf(name)
		for _, alias := range slices.Concat(slices.Collect(maps.Values(d.aliases.of[name].names))...) {
			if short, ok := scope.ShortObject(set, alias); ok {
				alias = short
			}
			changed = append(changed, scope.Name(set, alias))
		}
		for _, called := range changed {
			t.kept[called] = keptName{set, name}
		}
	case !gone && set != "":
		delete(t.setOf, name)
		if t.leaving[set]--; t.leaving[set] > 0 {
			return
		}
		delete(t.leaving, set)
		for called, k := range t.kept {
			if k.set == set {
				delete(t.kept, called)
				changed = append(changed, called)
			}
		}
	}
	for _, called := range changed {
		if n := d.names[called]; n != nil {
			n.changed()
		}
	}
}

// places stand for a name's unit that is gone; none if the name is not kept.
func (t departures) places(called string) []api.Place {
	k, ok := t.kept[called]
	if !ok {
		return nil
	}
	return []api.Place{{Unit: k.unit, LeftOut: "it is destroyed"}}
}
