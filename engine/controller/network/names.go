package network

import (
	"net/netip"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// settledNames are the names of a network whose records were found to be right. Plans leave them
// out, so the cost of a change doesn't grow with their number. They hold for one Network record.
type settledNames struct {
	record    registry.Revision
	addresses map[string]netip.Addr
	taken     map[netip.Addr]bool // the values of addresses
	open      map[string]bool     // the other names, which have a member or a record
}

func newSettledNames(record registry.Revision) *settledNames {
	return &settledNames{record: record, addresses: map[string]netip.Addr{}, taken: map[netip.Addr]bool{}}
}

// reopen is called when a name's record has changed, or it got its first member or lost its last.
func (s *settledNames) reopen(name string) {
	delete(s.taken, s.addresses[name])
	delete(s.addresses, name)
	s.open[name] = true
}

// settle takes a plan for the open names. A name stays open until its write is seen, which may fail.
func (s *settledNames) settle(p networkPlan, wanted map[string]bool) {
	s.open = wanted
	for name, a := range p.stored.Addresses {
		if s.open[name] = true; a.IsValid() && a == p.Addresses[name] && !p.stored.kept[name] {
			s.addresses[name], s.taken[a] = a, true
			delete(s.open, name)
		}
	}
}

// noteName has one name of a network planned again.
func (ns *Controller) noteName(n unit.Network, name string) {
	if s := ns.settled[n]; s != nil {
		s.reopen(name)
		ns.renamed[n] = true
	} else {
		ns.dirty[n] = true
	}
}
