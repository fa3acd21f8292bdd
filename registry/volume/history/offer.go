package history

import "slices"

// deletedMax is how many deletions of each kind are remembered. A machine that has missed more
// keeps those snapshots until they expire.
const deletedMax = 100

// Offer is what the primary tells the other machines of its snapshots, by name. A snapshot that is in
// neither list stays where it is: the primary may be new, or its disk may have been set back.
type Offer struct {
	Has     []string `json:"has"` // the oldest first
	Deleted []string `json:"deleted"`
}

// Reply is a machine's answer for one snapshot of an offer.
type Reply int

// The replies. Their numbers are sent between machines.
const (
	Declines Reply = iota
	Wants
	Has // whole, so it can be the parent of an increment
)

// Obsolete returns the snapshots that a machine deletes. One that no longer has a copy of the volume
// keeps only those that the primary lacks.
func (o Offer) Obsolete(own []Snapshot, dropped bool) []Snapshot {
	return slices.DeleteFunc(slices.Clone(own), func(s Snapshot) bool {
		if slices.Contains(o.Has, s.String()) {
			return !dropped
		}
		return !slices.Contains(o.Deleted, s.String())
	})
}

// With returns the offered snapshots and a machine's own, the oldest first.
func (o Offer) With(own []Snapshot) (all []Snapshot) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(append(Names(own), o.Has...)))) {
		if s, ok := Parse(name); ok {
			all = append(all, s)
		}
	}
	return all
}

// Neighbors returns the nearest related snapshots around the i-th that a standby has; empty: none. Data that
// the i-th shares with any earlier or later snapshot is also in these.
func (o Offer) Neighbors(i int, replies []Reply, related func(name string) bool) (older, newer string) {
	for at, reply := range replies {
		switch {
		case reply != Has || !related(o.Has[at]):
		case at < i:
			older = o.Has[at]
		case at > i:
			return older, o.Has[at]
		}
	}
	return older, ""
}

// NoteDeleted adds to a list of deletions, and forgets the earliest of a kind that has too many.
func NoteDeleted(deleted []string, more ...Snapshot) (next []string) {
	counts := map[Kind]int{}
	for _, name := range slices.Backward(slices.Concat(deleted, Names(more))) {
		if s, _ := Parse(name); counts[s.Kind] < deletedMax && !slices.Contains(next, name) {
			counts[s.Kind]++
			next = append(next, name)
		}
	}
	slices.Reverse(next)
	return next
}

// Names returns the names of snapshots.
func Names(all []Snapshot) (names []string) {
	for _, s := range all {
		names = append(names, s.String())
	}
	return names
}
