package images

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// touchedMax bounds the units and the sets that guard one transaction.
const touchedMax = 32

// Evict returns the transaction that removes one record of a verdict, with the machine's order. A
// rollback target leaves a mark, by which [FindGivenUp] knows it.
//
// A rollback that was planned before must not be committed afterwards, nor this after a rollback. So
// it is guarded by the units and sets that name the image, and changes a key that guards each rollback.
func (r *Eviction) Evict(v Decision, record *Record) (preconditions []registry.Precondition, ops []registry.Op) {
	view := r.p.View
	preconditions = []registry.Precondition{view.Unchanged(registry.ImageKey(record.ID))}
	ops = []registry.Op{
		{Delete: registry.Single(registry.ImageKey(record.ID))},
		{Delete: registry.Single(registry.ImageOrdersOf(r.machine) + record.ID)},
	}
	if len(v.References) == 0 || !record.IsPushed() {
		return preconditions, ops
	}
	ops = append(ops, registry.Op{Key: registry.GivenUpImagesPrefix + record.ID, Value: registry.Encode(record.Image)})
	ops = append(ops, registry.Op{Key: registry.LastImageKey, Value: []byte(record.ID)})
	var units, sets []string
	for _, m := range v.References {
		units = append(units, registry.UnitKey(m.Unit))
		sets = append(sets, registry.SetKey(m.Set))
	}
	for _, key := range firstDistinct(units) {
		preconditions = append(preconditions, view.Unchanged(key))
	}
	for _, key := range firstDistinct(sets) {
		if rec, isThere := view.Get(key); isThere {
			preconditions = append(preconditions, view.Unchanged(key))
			ops = append(ops, registry.Op{Key: key, Value: rec.Value})
		}
	}
	return preconditions, ops
}

func firstDistinct(keys []string) []string {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	return keys[:min(len(keys), touchedMax)]
}

// GivenUp returns the marks of the rollback targets that were given up, as records.
func GivenUp(view registry.View) (all []*Record) {
	for id, rec := range registry.Under[string](view, registry.GivenUpImagesPrefix) {
		if image, err := registry.Decode[registry.Image](rec); err == nil {
			ref, _ := run.ParseImage(image.Order().Image) // the API has read it
			all = append(all, &Record{Image: image, ID: id, Ref: ref, Modified: rec.Modified})
		}
	}
	return all
}

// FindGivenUp returns the name of an image that a version needs, and that was given up and not pushed
// again; empty: there is none. Machines would ask an image registry for it, in vain or for a stranger's.
func FindGivenUp(p *status.Snapshot, name unit.Name, set string, v version) string {
	marks := GivenUp(p.View)
	if len(marks) == 0 {
		return ""
	}
	set = p.Images.SetFor(name, set, v.GetFile())
	for _, ref := range Of(p, name, v) {
		isIt := func(r *Record) bool {
			return r.IsPushed() && (r.Set == "" || r.Set == set) && IsSame(r.Ref, ref)
		}
		if at := slices.IndexFunc(marks, isIt); at >= 0 && !slices.ContainsFunc(Records(p.View), isIt) {
			return marks[at].Ref.Familiar()
		}
	}
	return ""
}
