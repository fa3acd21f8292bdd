package shortnames

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/app/scope"
)

// A new copy is closed: it reserves the short names of all other units,
// and not only those of its original. It reaches another set only by a name that begins with that set's.
// A copy whose record lacks the mark stays open, since its units may rely on such a name.

// IsClosed says whether a set is a closed copy.
func IsClosed(view registry.View, set string) bool {
	return registry.Lookup[registry.Set](view, registry.SetKey(set)).GetClosedNames()
}

// IsShort says whether a name of a set's unit lacks the prefix of that set. set may be empty.
func IsShort(set, name string) bool {
	_, isFull := scope.ShortObject(strings.ToLower(set), name)
	return set == "" || !isFull
}

// Closes says whether the set is closed after the release.
func (c Change) Closes() bool {
	isNew := len(recorded(c.p.View, c.set)) == 0 && len(c.before[c.set]) == 0
	return len(c.names) > 0 && (IsClosed(c.p.View, c.set) || isNew)
}

func (c Change) isClosed(set string) bool {
	if set == c.set {
		return c.Closes()
	}
	return IsClosed(c.p.View, set)
}

// SharedAliases returns the sorted short names that other sets have on the networks of a set.
func (c Census) SharedAliases(set string) (aliases []string) {
	for network := range c[set].networks() {
		for other, theirs := range c {
			if other != set {
				isFull := func(alias string) bool { return !IsShort(other, alias) || !IsShort(set, alias) }
				aliases = append(aliases, slices.DeleteFunc(theirs.aliasesOn(network), isFull)...)
			}
		}
	}
	return sorted(aliases)
}

// Outside returns the sorted short names of other sets that a copy seems to call, or that a similar set
// has, without the copy's own names and those of its original.
func (c Census) Outside(set string, own []string) []string {
	names := sorted(slices.Concat(c.namesOf(set, similar), c.calledElsewhere(set)))
	return without(names, sorted(slices.Concat(own, c.OfOriginals(set))))
}

// closedNote words the news for a closed copy.
func closedNote(set, names string) string {
	return fmt.Sprintf("in the application %s, the short names of other applications have no address: %s; "+
		"to share such a unit, put it into an application, give it a Name= that begins with that application's name and a dash, and call that", set, names)
}

// isCopy says whether the units of a set were applied with --as.
func (c Census) isCopy(set string) bool {
	isRenamed := func(m member) bool { return AppliedAs(m.text) == set }
	return set != "" && slices.ContainsFunc(slices.Collect(maps.Values(c[set])), isRenamed)
}
