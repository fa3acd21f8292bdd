package forecast

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// warnOfPorts finds a volume that lacks standbys because other units occupy its port on their machines.
// That also hits an application which the change does not touch.
func (f *forecast) warnOfPorts(name string, was, is volume) {
	rivals, port := f.after.portRivals(is)
	possible := max(f.Pools-len(rivals), 1)
	if possible >= min(is.copies, f.Pools) {
		return
	}
	known, _ := f.before.portRivals(was)
	if len(known) >= len(rivals) && was.copies >= is.copies {
		return
	}
	const format = "%d of %d copies, since a standby needs port %s, which is also that of %s; " +
		"give each unit its own port, or add machines"
	rest := fmt.Sprintf(format, possible, is.copies, port, phrase.SomeOf(rivals))
	f.add(warning("few-machines", "@@ can have only ", "", rest), name)
}

// portRivals returns the port of a replicated volume's units that most other groups need too, and one
// unit of each such group. Those groups are all on different machines.
func (l layout) portRivals(v volume) (most []string, contested unit.Port) {
	if v.copies <= 1 {
		return nil, contested
	}
	for _, m := range v.group.Members {
		for _, port := range l.units[m.Name].ports {
			if rivals := l.listeners(port, v.group); len(rivals) > len(most) {
				most = rivals
				contested = port
			}
		}
	}
	return most, contested
}

// listeners returns a unit of each group that needs a port, except for one group.
func (l layout) listeners(port unit.Port, except *group.Group) (names []string) {
	listens := func(m group.Member) bool { return slices.ContainsFunc(l.units[m.Name].ports, port.Clashes) }
	for _, g := range l.groups {
		if i := slices.IndexFunc(g.Members, listens); i >= 0 && g != except {
			names = append(names, string(g.Members[i].Name))
		}
	}
	slices.Sort(names)
	return names
}
