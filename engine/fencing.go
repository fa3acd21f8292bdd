package engine

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// fencedUpTo says up to which kind of fencing the units of a lost machine have surely ended
// there, and when that changes by itself; zero: it doesn't. The machine's promise counts
// from when this engine saw that the lease was gone, which is later than when it really
// ended.
func fencedUpTo(m *machineEntry, now time.Time) (unit.Fencing, time.Time) {
	if m.away.GetConfirmedBy() != "" {
		return unit.FencingManual, time.Time{}
	}
	if m.living || m.missing.IsZero() {
		return unit.FencingNone, time.Time{}
	}
	if m.promise.Within == 0 { // its clusterd is too old to hold timers back, so that waiting is useless
		return unit.FencingTimer, time.Time{}
	}
	from := m.missing
	if m.away != nil && !m.away.GetShutdown() {
		from = from.Add(m.promise.Away)
		if left := m.left.Add(m.promise.Away); left.After(from) {
			from = left
		}
	}
	if until := from.Add(m.promise.Within); now.Before(until) {
		return unit.FencingNone, until
	}
	return unit.FencingLease, time.Time{}
}

// mayRun says that a machine may still run a unit of this kind that it should no longer have.
func (ms *machines) mayRun(id registry.MachineID, kind unit.Fencing) bool {
	m := ms.entry(id)
	return m.known.ID != "" && (m.known.State != placement.Lost || kind > m.known.Sure)
}

// runsApart reports whether a unit that must never run twice at once may be running on a
// machine that it isn't assigned to and isn't moving to.
func (ms *machines) runsApart(u *unitEntry, to registry.MachineID, kind unit.Fencing) bool {
	if kind == unit.FencingNone {
		return false
	}
	for id, o := range u.observed.all() {
		if _, assigned := u.assigned.get(id); !assigned && id != to && o.Observed != nil && holdsUnit(o) && ms.mayRun(id, kind) {
			return true
		}
	}
	return false
}

// heldText says why a unit stays on a machine that is lost; empty when it doesn't.
func (ms *machines) heldText(u *unitEntry) string {
	m, held := ms.cluster.AwaitsEnd(u.name)
	if !held {
		return ""
	}
	name := ms.entry(m.ID).name()
	confirm := "once that machine is off, confirm it: clusterctl machine confirm-dead " + name
	kind := ms.cluster.Unit(u.name).Options.Fencing
	switch {
	case kind == unit.FencingManual:
		return fmt.Sprintf("%s %s, and may still run it; %s", name, m.Why, confirm)
	case kind == unit.FencingNone:
		return fmt.Sprintf("%s %s, and may still run a unit that must be on the same machine", name, m.Why)
	case !m.Fences:
		return fmt.Sprintf("%s %s, and its clusterd was too old to stop the unit; %s", name, m.Why, confirm)
	}
	return fmt.Sprintf("%s %s; it starts elsewhere as soon as it is certain to have stopped there", name, m.Why)
}
