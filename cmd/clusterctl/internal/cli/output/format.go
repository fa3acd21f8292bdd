package output

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Plural is a number with what it counts.
func Plural(n int, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

// MachineName is what tables and JSON call a machine. Messages have [api.Machine.Called].
func MachineName(m api.Machine) string { return api.NameOfMachine(m.ID, m.Hostname) }

// Map returns what f makes of each item; nil without items.
func Map[T, U any](items []T, f func(T) U) []U {
	all := slices.Grow([]U(nil), len(items))
	for _, item := range items {
		all = append(all, f(item))
	}
	return all
}

// Described describes at most limit items, and counts the others.
func Described[T any](items []T, limit int, describe func(T) string) string {
	parts := Map(items[:min(len(items), limit)], describe)
	return strings.Join(withRest(parts, len(items)), ", ")
}

// withRest appends how many of total are not among the parts.
func withRest(parts []string, total int) []string {
	if total == len(parts) {
		return parts
	}
	return append(slices.Clip(parts), fmt.Sprintf("and %d more", total-len(parts)))
}

// WithNotes puts the notes that aren't empty after a text, in parentheses.
func WithNotes(text string, notes ...string) string {
	if notes = slices.DeleteFunc(notes, func(note string) bool { return note == "" }); len(notes) == 0 {
		return text
	}
	return text + " (" + strings.Join(notes, "; ") + ")"
}

// Indented indents each line of a text, and leaves out its last newline.
func Indented(text string) string {
	return "  " + strings.ReplaceAll(strings.TrimSuffix(text, "\n"), "\n", "\n  ")
}

// LocalTime formats a time in the user's zone; the zero time is empty.
func LocalTime(t time.Time, layout string) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(layout)
}

// ShortHash shortens a hash, unless full is set.
func ShortHash(h unit.Hash, full bool) string {
	if full {
		return string(h)
	}
	return h.Short()
}

// MachineOf is what tables and JSON call the machine of a unit's state.
func MachineOf(s *api.UnitState) string { return api.NameOfMachine(s.Machine, s.Hostname) }

// HostOf is what texts call a machine that an answer refers to.
func HostOf(m api.MachineName) string { return api.NameOfMachine(m.Machine, m.Hostname) }

// NamesByID returns what texts call each of the machines.
func NamesByID(machines []api.Machine) map[registry.MachineID]string {
	names := map[registry.MachineID]string{}
	for _, m := range machines {
		names[m.ID] = MachineName(m)
	}
	return names
}
