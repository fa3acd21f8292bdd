package routes

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// datasets has the datasets that confirm answers. Only their records count: a holder whose
// clusterd hangs still confirms.
type datasets struct {
	byName map[string]dataset
	byUnit map[unit.Name][]string
}

type dataset struct {
	ingress.Dataset
	units []string // confirms_for
}

func newDatasets() datasets {
	return datasets{byName: map[string]dataset{}, byUnit: map[unit.Name][]string{}}
}

// readDataset takes a dataset's record, and marks the hosts for which it has changed.
func (x *index) readDataset(p *status.Snapshot, name string) {
	var now dataset
	if d := registry.Lookup[registry.Dataset](p.View, registry.DatasetKey(name)); len(d.GetConfirmsFor()) > 0 {
		now.Dataset = ingress.Dataset{Name: name, Holder: registry.MachineID(d.Holder), Address: d.Addresses[d.Holder], Stretch: d.Stretch, Electing: d.InElection()}
		now.units = d.ConfirmsFor
	}
	before := x.datasets.byName[name]
	if now.Dataset == before.Dataset && slices.Equal(now.units, before.units) {
		return
	}
	x.datasets.remove(before)
	x.datasets.add(now)
	for _, listed := range slices.Concat(before.units, now.units) {
		if u := x.units[unit.Name(listed)]; u != nil {
			x.markHosts(u)
		}
	}
}

func (ds datasets) add(d dataset) {
	for _, u := range d.units {
		ds.byName[d.Name] = d
		ds.byUnit[unit.Name(u)] = append(ds.byUnit[unit.Name(u)], d.Name)
	}
}

func (ds datasets) remove(d dataset) {
	delete(ds.byName, d.Name)
	for _, listed := range d.units {
		u := unit.Name(listed)
		ds.byUnit[u] = slices.DeleteFunc(ds.byUnit[u], func(name string) bool { return name == d.Name })
		if len(ds.byUnit[u]) == 0 {
			delete(ds.byUnit, u)
		}
	}
}

// of returns the datasets that confirm for some units, by name.
func (ds datasets) of(units []*routed) (all []ingress.Dataset) {
	names := map[string]bool{}
	for _, u := range units {
		for _, name := range ds.byUnit[u.name] {
			names[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		all = append(all, ds.byName[name].Dataset)
	}
	return all
}

// confirms reports whether the answers of a route wait. The newest version of each unit decides. A
// route that only the previous version has keeps the option while the unit still has datasets.
func confirms(name route.Route, units []*routed) bool {
	isNewestWithOption := func(c claim) bool { return c.version == newest && c.Confirm }
	return slices.ContainsFunc(units, func(u *routed) bool {
		return claimsOn(name, u)[0].Confirm && slices.ContainsFunc(u.claims, isNewestWithOption)
	})
}

// addConfirm copies the option from the host's entry.
func addConfirm(r *ingress.RouteState, h *host, path string) {
	entry := h.entry.Routes[slices.IndexFunc(h.entry.Routes, func(r ingress.Route) bool { return r.Path == path })]
	r.Confirm = entry.Confirm
	lacksData := entry.Confirm && len(entry.Datasets) == 0
	if lacksData && r.Ready > 0 {
		r.Warnings = append(r.Warnings, "it refuses requests that may change something, because its application has no replicated volume; "+
			"start the unit that has Copies=2, or take confirm=replicated out")
	}
}

// confirmWarnings names the machines that are too old for a route with confirm=.
func confirmWarnings(p *status.Snapshot, routes []ingress.RouteState) []string {
	if !slices.ContainsFunc(routes, func(r ingress.RouteState) bool { return r.Confirm }) {
		return nil
	}
	if err := feature.Require(p.View, feature.Confirm); err != nil {
		return []string{err.Error()}
	}
	return nil
}
