package purge

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/unit"
)

// fetchersMax bounds a purge's record, and its calls.
const fetchersMax = 100

// Fetchers returns the machines that have the set's units, or copies of its volumes. They fetch its
// images without an order to keep them, so they don't learn when the images leave the cluster.
func (j Judge) Fetchers() []string {
	found := map[string]bool{}
	for _, m := range j.MachinesWithUnits() {
		isAssigned := func(name string) bool {
			_, is := j.View.Get(registry.AssignmentKey(m, unit.Name(name)))
			return is
		}
		if slices.ContainsFunc(j.Contents.GetUnits(), isAssigned) {
			found[string(m)] = true
		}
	}
	stored := Stored(j.Snapshot)
	for _, volume := range j.Contents.GetVolumes() {
		if place := stored[volume]; place.IsReplicated() {
			maps.Copy(found, setOf(place.Dataset.Machines()))
		}
	}
	all := slices.Sorted(maps.Keys(found))
	return all[:min(len(all), fetchersMax)]
}

// Unshared names those of the doomed images that were pushed, and that the cluster has for nobody else.
func (j Judge) Unshared(doomed *registry.SetContents) (names []string) {
	all := images.Records(j.View)
	isDoomed := func(r *images.Record) bool {
		_, is := doomed.GetImages()[r.ID]
		return is
	}
	for _, r := range all {
		shares := func(other *images.Record) bool { return other.Digest == r.Digest && !isDoomed(other) }
		if isDoomed(r) && r.IsPushed() && !slices.ContainsFunc(all, shares) {
			ref := r.Ref
			ref.Tag = ""
			names = append(names, ref.String())
		}
	}
	return names
}
