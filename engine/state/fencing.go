package state

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// FencedUpTo says up to which kind of fencing the units of a lost machine have surely ended
// there, and when that changes by itself; zero: it doesn't. The machine's promise counts
// from when this engine saw that the lease was gone, which is later than when it really
// ended.
func FencedUpTo(m *Machine, now time.Time) (unit.Fencing, time.Time) {
	if m.Away.GetConfirmedBy() != "" {
		return unit.FencingManual, time.Time{}
	}
	if m.Living || m.Missing.IsZero() {
		return unit.FencingNone, time.Time{}
	}
	if m.Promise.Within == 0 { // its record has no promise, so that waiting proves nothing
		return unit.FencingTimer, time.Time{}
	}
	if until := withoutLeaseFrom(m).Add(m.Promise.Within); now.Before(until) {
		return unit.FencingNone, until
	}
	return unit.FencingLease, time.Time{}
}

// withoutLeaseFrom is when a missing machine's lease ends at the latest, or the time that it has
// after its clusterd was stopped.
func withoutLeaseFrom(m *Machine) time.Time {
	from := m.Missing
	if m.Away != nil && !m.Away.GetShutdown() {
		from = from.Add(m.Promise.Away)
		if left := m.Left.Add(m.Promise.Away); left.After(from) {
			from = left
		}
	}
	return from
}

// GrantEnds is when the registry's lease surely no longer lets a missing machine's granted units run.
// Their standbys still may.
func GrantEnds(m *Machine) time.Time {
	return withoutLeaseFrom(m).Add(registry.GrantBeyondLease + registry.FreezeMargin)
}

// MayRun says that a machine may still run a unit of this kind that it should no longer have.
func (ms *Machines) MayRun(id registry.MachineID, name unit.Name, kind unit.Fencing) bool {
	m := ms.Entry(id)
	if m.Known.State != placement.Lost && slices.Contains(m.Known.Ended, name) {
		return false
	}
	return m.Known.ID != "" && (m.Known.State != placement.Lost || m.Known.MayOutlive(name, kind))
}

// RunsApart reports whether a unit that must never run twice at once may be running on a
// machine that it isn't assigned to and isn't moving to.
func (ms *Machines) RunsApart(u *Unit, to registry.MachineID, kind unit.Fencing) bool {
	if kind == unit.FencingNone {
		return false
	}
	for id, o := range u.Observed.All() {
		if _, assigned := u.Assigned.Get(id); !assigned && id != to && o.Observed != nil && HoldsUnit(o) && ms.MayRun(id, u.Name, kind) {
			return true
		}
	}
	return false
}
