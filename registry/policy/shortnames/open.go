package shortnames

import (
	"fmt"
	"slices"
	"strings"
)

// calledElsewhere returns the sorted names of unrelated sets' services that a copy's files mention.
func (c Census) calledElsewhere(set string) (names []string) {
	var hosts []string
	for _, m := range c[set] {
		hosts = append(hosts, m.hosts()...)
	}
	for _, host := range sorted(hosts) {
		for other, theirs := range c {
			if m, ok := theirs[host]; ok && m.hasNoPrefix(host) && c.kinship(set, other) == unrelated {
				names = append(names, host)
			}
		}
	}
	return slices.Compact(names)
}

// hosts returns the words of a service's variables and commands that may be host names.
func (m member) hosts() (all []string) {
	for line := range strings.Lines(string(m.text)) {
		if !strings.HasPrefix(line, "Environment=") && !strings.HasPrefix(line, "Exec") {
			continue
		}
		for word := range strings.FieldsFuncSeq(line, func(c rune) bool { return strings.ContainsRune(" \t\r\n\"',;?", c) }) {
			if _, rest, isURL := strings.Cut(word, "://"); isURL {
				word = rest
			}
			word = word[strings.LastIndexAny(word, "=@")+1:]
			all = append(all, word[:strings.IndexAny(word+":", ":/")])
		}
	}
	return all
}

// notesOnUnrecordedCopy warns at each release of a set of a copy that has no names in its record. Closing
// them unasked could cut off a running service.
func (c Change) notesOnUnrecordedCopy(set string) []string {
	if set == "" || len(recorded(c.p.View, set)) > 0 {
		return nil
	}
	units := c.after[set]
	if !c.after.isCopy(set) || c.after.kinship(set, c.set) != original {
		return nil
	}
	open := slices.DeleteFunc(c.after.OfOriginals(set), func(name string) bool {
		own, has := units[name]
		theirs := c.after[c.set][name]
		return has && !Read(own.name, own.text).MistakenFor(Read(theirs.name, theirs.text), theirs.hasNoPrefix(name))
	})
	if len(open) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("the application %s has no record of its short names, so these names can still lead from it to %s: %s; "+
		"the next apply --as %[1]s that changes a unit closes them", set, c.set, some(open))}
}
