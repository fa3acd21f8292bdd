package output

import (
	"fmt"
	"strings"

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

// MachineName is what texts call a machine.
func MachineName(m api.Machine) string {
	if m.Hostname != "" {
		return m.Hostname
	}
	return m.ID.Short()
}

// Size writes bytes for people.
func Size(bytes uint64) string {
	n, name := float64(bytes), "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if n < 1024 {
			break
		}
		n, name = n/1024, next
	}
	if n < 10 && name != "B" {
		return fmt.Sprintf("%.1f %s", n, name)
	}
	return fmt.Sprintf("%.0f %s", n, name)
}

// SomeOf names the first few of many.
func SomeOf(names []string) string {
	text := strings.Join(names[:min(len(names), NamesMax)], ", ")
	if more := len(names) - NamesMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// NamesMax is how many units one message names.
const NamesMax = 3

func ShortHash(h unit.Hash, full bool) string {
	if full {
		return string(h)
	}
	return h.Short()
}

// MachineOf is what texts call the machine of a unit's state.
func MachineOf(s *api.UnitState) string {
	if s.Hostname != "" {
		return s.Hostname
	}
	return s.Machine.Short()
}
