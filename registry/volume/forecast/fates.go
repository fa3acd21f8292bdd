package forecast

import (
	"cmp"
	"maps"
	"slices"
)

// Fate is what a change does to the safety of one volume.
type Fate struct {
	Volume      string
	IsUsed      bool // a unit mounts it afterwards
	IsAbandoned bool // it has data, and the change takes its last unit away
	DropsCopies bool // a standby is deleted, or no longer gets the writes
	Reductions  []Reduction
}

// Fates returns the fate of each volume that units name before or after a change, sorted by name.
func Fates(c Change) (fates []Fate) {
	before := layoutOf(withStateVolumes(c.Before, c.Stored)).volumes
	after := layoutOf(withStateVolumes(c.After, c.Stored)).volumes
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		was := before[name]
		is := after[name]
		stored, exists := c.Stored[name]
		fates = append(fates, Fate{
			Volume:      name,
			IsUsed:      is.used(),
			IsAbandoned: exists && was.used() && !is.used(),
			DropsCopies: dropsCopies(was, is, stored) || is.local && was.copies > 1,
			Reductions:  reductionsOf(name, was, is),
		})
	}
	return fates
}

// keepsItsCopies is also true of a volume that no unit names any more.
func keepsItsCopies(was, is volume) bool { return !is.shared || was.shared && was.copies == is.copies }

func dropsCopies(was, is volume, stored Stored) bool {
	return !keepsItsCopies(was, is) && max(is.copies, 1) < cmp.Or(stored.Copies, was.copies)
}
