package unitstatus

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// filter is a set of names and patterns of names; an empty one matches everything.
type filter struct {
	names    map[unit.Name]bool
	patterns []string
}

// plain turns a pattern that matches only one name into that name.
var plain = strings.NewReplacer(`\\`, `\`)

func newFilter(globs []string) filter {
	f := filter{names: make(map[unit.Name]bool, len(globs))}
	for _, g := range globs {
		f.names[unit.Name(g)] = true
		f.names[unit.Name(plain.Replace(g))] = true // a backslash may be part of the name
		if strings.ContainsAny(g, `*?[`) {
			f.patterns = append(f.patterns, g)
		}
	}
	return f
}

func (f filter) matches(name unit.Name) bool {
	if len(f.names) == 0 || f.names[name] {
		return true
	}
	return slices.ContainsFunc(f.patterns, func(g string) bool {
		ok, _ := path.Match(g, string(name))
		return ok
	})
}

// prefixes returns the prefixes of the names that a filter matches. None is a prefix
// of another; "" stands for all names.
func (f filter) prefixes() []string {
	if len(f.names) == 0 {
		return []string{""}
	}
	var all []string
	for name := range f.names {
		all = append(all, string(name))
	}
	for _, g := range f.patterns {
		all = append(all, g[:strings.IndexAny(g, `*?[\`)])
	}
	slices.Sort(all)
	last := "\x00"
	return slices.DeleteFunc(all, func(s string) bool {
		if strings.HasPrefix(s, last) {
			return true
		}
		last = s
		return false
	})
}

// prefixesMax is the largest number of prefixes that are looked up one by one in
// each machine's units. With more, reading everything is just as fast.
const prefixesMax = 10
