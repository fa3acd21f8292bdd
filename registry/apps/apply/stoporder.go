package apply

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// dependentsFirst sorts the steps of a request that only stops units. The leader orders the stops
// that it knows of, so a dependency must not be in an earlier transaction than its dependents.
func dependentsFirst(view registry.View, steps []step) (sorted []step, ok bool) {
	var files []deploy.File
	texts := map[unit.Hash]*deploy.Text{}
	for _, s := range steps {
		if s.record == nil {
			continue
		}
		if _, exists := view.Get(registry.UnitKey(s.name)); !exists || s.record.Target == registry.Target_LAUNCHED {
			return nil, false
		}
		h := unit.Hash(s.record.File)
		if texts[h] == nil {
			texts[h] = deploy.NewFile(s.name, string(s.name), view.File(h)).Text
		}
		files = append(files, deploy.File{Name: s.name, Text: texts[h]})
	}
	groups, err := deploy.Order(files)
	if err != nil || !slices.ContainsFunc(groups, func(g deploy.Group) bool { return len(g.After) > 0 }) {
		return nil, false // a cycle has no order either
	}
	places := make(map[unit.Name]int, len(files))
	for i, g := range groups {
		for _, f := range g.Files {
			places[f.Name] = i
		}
	}
	return slices.SortedStableFunc(slices.Values(steps), func(a, b step) int { return cmp.Compare(places[b.name], places[a.name]) }), true
}

// orderedBatches is batches, with the stops in order if they need several transactions.
func orderedBatches(sent sentFiles, view registry.View, steps []step, opsMax int) []batch {
	all := batches(sent, view, steps, opsMax)
	if len(all) < 2 || len(sent) > 0 {
		return all
	}
	if sorted, ok := dependentsFirst(view, steps); ok {
		return batches(sent, view, sorted, opsMax)
	}
	return all
}
