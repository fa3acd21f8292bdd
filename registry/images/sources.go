package images

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/run"
)

// holdersAsked is how many machines that have an image are named besides the first source.
const holdersAsked = 3

// Spread is where an image is, and where it is going.
type Spread struct {
	Have []registry.MachineID
	// Coming are the machines that are to get it, in the order in which they were told so. Later
	// ones don't change the sources of earlier ones.
	Coming []registry.MachineID
}

// SpreadOf reads all assignments. Only machines for which counts is true are included.
func SpreadOf(p *status.Snapshot, ref run.Image, counts func(registry.MachineID) bool) Spread {
	have, since := map[registry.MachineID]bool{}, map[registry.MachineID]registry.Revision{}
	note := func(m registry.MachineID, has bool, told registry.Revision) {
		if has {
			have[m] = true
		} else {
			since[m] = min(cmp.Or(since[m], told), told)
		}
	}
	all, _ := WithMachines(p.View)
	for _, r := range all {
		for m := range r.Orders {
			own := r.Ref
			if r.Has(m) {
				own.Digest = r.Reports[m].Digest
			}
			if order, _ := p.View.Get(registry.ImageOrdersOf(m) + r.ID); IsSame(own, ref) {
				note(m, r.Has(m), order.Modified)
			}
		}
	}
	mentions := mentions(p.View, ref)
	for rest, rec := range registry.Under[string](p.View, registry.AssignmentsPrefix) {
		a, err := registry.Decode[registry.Assignment](rec)
		if err != nil || !mentions(a.File) {
			continue
		}
		m, name, _ := registry.CutMachineUnit(rest)
		o := registry.Lookup[registry.Observed](p.View, registry.ObservedKey(m, name))
		for written, own := range Of(p, name, a) {
			runs := o.GetFile() == a.File && o.Active == "active" && o.Generation >= a.Generation
			starting := o.GetActive() == "activating" || o.Cause().Kind == registry.KindPull
			ended := o.GetFile() == a.File && o.Generation >= a.Generation && !starting
			had := own
			if had.Digest = o.GetImages()[written]; had.Digest != "" && IsSame(had, ref) || runs && had.Digest == "" && IsSame(own, ref) {
				note(m, true, 0)
			} else if !ended && a.Target == registry.Target_LAUNCHED && IsSame(own, ref) {
				note(m, false, rec.Modified)
			}
		}
	}
	maps.DeleteFunc(have, func(m registry.MachineID, _ bool) bool { return !counts(m) })
	maps.DeleteFunc(since, func(m registry.MachineID, _ registry.Revision) bool { return have[m] || !counts(m) })
	return Spread{
		Have:   slices.Sorted(maps.Keys(have)),
		Coming: slices.SortedFunc(maps.Keys(since), func(a, b registry.MachineID) int { return cmp.Or(cmp.Compare(since[a], since[b]), cmp.Compare(a, b)) }),
	}
}

// mentions returns a test that spares the parsing of most unit files.
func mentions(view registry.View, ref run.Image) func(file string) bool {
	word, known := []byte(ref.Repository[strings.LastIndexByte(ref.Repository, '/')+1:]), map[string]bool{}
	return func(file string) bool {
		is, asked := known[file]
		if !asked {
			is = bytes.Contains(view.File(unit.Hash(file)), word)
			known[file] = is
		}
		return is
	}
}

// Sources returns the machines that m asks, in order. The machines form a tree in which each has
// [api.ImageTakersMax] children. If none has the image, the first has no source, and so is the only
// one to ask the image registry. The later sources stand in for a parent that fails.
func (s Spread) Sources(m registry.MachineID) (sources []registry.MachineID) {
	have := slices.DeleteFunc(slices.Clone(s.Have), func(other registry.MachineID) bool { return other == m })
	all := slices.Concat(have, s.Coming)
	roots, at := max(len(have), 1), slices.Index(all, m)
	if at < 0 {
		at = len(all)
	}
	for at >= roots {
		at = (at - roots) / api.ImageTakersMax
		sources = append(sources, all[at])
	}
	for i := 1; i < len(have) && i <= holdersAsked; i++ {
		sources = append(sources, have[(at+i)%len(have)])
	}
	return sources
}
