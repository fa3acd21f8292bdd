package lineage

import "github.com/clusterd/clusterd/registry"

// HeldSince is the term from which on a dataset's primary must have every write. Earlier writes that
// it lacks were given up, by the leader or by an operator.
func HeldSince(d *registry.Dataset) *registry.Term {
	if d.GetHeldSince() != nil && d.HeldUntil.Compare(d.Term) == 0 {
		return d.HeldSince
	}
	return d.GetTerm()
}

// Term is the last one in which the copy was served.
func (l Line) Term() *registry.Term { return l.head().last.Term() }
