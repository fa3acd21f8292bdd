package names

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/unit"
)

// shortNames returns the sorted names of all units that lack the prefix of their set. A closed copy reserves
// them; see package shortnames. A unit that is being destroyed counts, since it may still answer.
func (d *Directory) shortNames(view registry.View) (all []string) {
	for name := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		all = append(all, d.shortNamesOf(name, view)...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (d *Directory) shortNamesOf(name unit.Name, view registry.View) []string {
	rec, found := view.Get(registry.UnitKey(name))
	if !found {
		return nil
	}
	u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no set
	set := ownership.SetOf(view, name, u.GetSet())
	return slices.DeleteFunc(d.namesOf(name), func(called string) bool { return !shortnames.IsShort(set, called) })
}

// noteShortNames is given a changed unit with the names that it had. A unit can come or go without a release.
func (d *Directory) noteShortNames(name unit.Name, before []string, view registry.View) {
	r := &d.reserved
	if r.stale || !r.hasClosed {
		return
	}
	now := d.shortNamesOf(name, view)
	for _, called := range slices.Concat(before, now) {
		_, isKnown := slices.BinarySearch(r.short, called)
		r.stale = r.stale || isKnown != slices.Contains(now, called)
	}
}
