package bundle

import (
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// SameOnMachine says that a machine gets the same result from two texts, with the files
// that come along: a unit that runs with one need not restart for the other.
func SameOnMachine(a, b []byte) bool {
	textA, filesA := Cut(a)
	textB, filesB := Cut(b)
	if !slices.Equal(filesA, filesB) {
		return false
	}
	one, err := unit.Parse("", textA)
	if err != nil {
		return false
	}
	other, err := unit.Parse("", textB)
	return err == nil && one.SameOnMachine(other)
}

// Alike remembers which texts [SameOnMachine] was asked about last: instances of a
// template change alike. The zero Alike remembers nothing yet.
type Alike struct {
	a, b unit.Hash
	same bool
}

// Same is SameOnMachine for texts by their hashes. read returns nil for one that isn't there.
func (l *Alike) Same(a, b unit.Hash, read func(unit.Hash) []byte) bool {
	if a == b {
		return true
	}
	if l.a != a || l.b != b {
		textA, textB := read(a), read(b)
		if textA == nil || textB == nil {
			return false // it may come yet
		}
		*l = Alike{a, b, SameOnMachine(textA, textB)}
	}
	return l.same
}
