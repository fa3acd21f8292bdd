package routes

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
)

// datasets has the datasets that confirm answers. Only their records count: a primary whose
// clusterd hangs still confirms.
type datasets struct {
	byName map[string]dataset
	byUnit map[unit.Name][]string
}

type dataset struct {
	ingress.Dataset
	units      []string // confirms_for
	always     bool
	alone      bool // goes_alone
	awaitsJoin bool // volumes of its application are still outside it
}

func newDatasets() datasets {
	return datasets{byName: map[string]dataset{}, byUnit: map[unit.Name][]string{}}
}

// readDataset takes a dataset's record, and marks the hosts for which it has changed.
func (x *index) readDataset(p *status.Snapshot, name string) {
	var now dataset
	if d := registry.Lookup[registry.Dataset](p.View, registry.DatasetKey(name)); len(d.GetConfirmsFor()) > 0 {
		now.Dataset = ingress.Dataset{Name: name, Primary: registry.MachineID(d.Primary), Address: d.Addresses[d.Primary], Stretch: d.Stretch, Electing: d.InElection()}
		now.units = d.ConfirmsFor
		now.always = d.ConfirmsAlways || d.GoesAlone
		now.alone = d.GoesAlone
		now.awaitsJoin = len(d.Unjoined) > 0
	}
	before := x.datasets.byName[name]
	hasSameRules := now.always == before.always && now.alone == before.alone && now.awaitsJoin == before.awaitsJoin
	if now.Dataset == before.Dataset && hasSameRules && slices.Equal(now.units, before.units) {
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

func (ds datasets) confirmsAlways(d ingress.Dataset) bool { return ds.byName[d.Name].always }

func (ds datasets) goesAlone(d ingress.Dataset) bool { return ds.byName[d.Name].alone }

// areApart reports whether a unit's application still has several datasets that confirm=always makes
// one. A route can have several for good, if its units belong to different applications, or
// have confirm=replicated.
func (ds datasets) areApart(u *routed) bool {
	asksAlways := slices.ContainsFunc(u.claims, func(c claim) bool {
		return c.version == newest && u.waits(c.Rule) && c.ConfirmValue() != "replicated"
	})
	awaitsJoin := func(name string) bool { return ds.byName[name].awaitsJoin }
	names := ds.byUnit[u.name]
	return asksAlways && len(names) > 1 || slices.ContainsFunc(names, awaitsJoin)
}

// addConfirm copies the option from the host's entry.
func addConfirm(p *status.Snapshot, r *ingress.RouteState, h *host, path string) {
	entry := h.entry.Routes[slices.IndexFunc(h.entry.Routes, func(r ingress.Route) bool { return r.Path == path })]
	r.Confirm = entry.Confirm
	r.ConfirmAlways = entry.ConfirmAlways
	r.ConfirmGet = entry.ConfirmGet
	for _, d := range entry.Datasets {
		r.Datasets = append(r.Datasets, d.Name)
		record := registry.Lookup[registry.Dataset](p.View, registry.DatasetKey(d.Name))
		pause := volumestatus.ConfirmationsOf(p).PauseOf(status.Dataset{Dataset: record, Name: d.Name})
		if pause.Why != "" && r.Ready > 0 {
			r.Pause = pause.Why + "; " + pause.Next
			r.PauseLasts = pause.Lasts
		}
	}
	lacksData := entry.Confirm && len(entry.Datasets) == 0
	refused := "requests that may change something"
	if r.Host.IsTCP() {
		refused = "all connections"
	}
	if lacksData && r.Ready > 0 {
		r.Warn("no data", "it refuses "+refused+", because its application has no replicated volume; "+
			"start the unit that has Copies=2, or take confirm= out")
	}
}
