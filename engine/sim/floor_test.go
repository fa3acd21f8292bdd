package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/feature"
	"github.com/clusterd/clusterd/registry/feature/floor"
	"github.com/clusterd/clusterd/unit"
)

// TestNobodyBelowTheFloorLeads upgrades, downgrades and promotes machines while a user asks for a
// new feature. Half of the seeds have all faults. The older program is this one with a lower number,
// so it knows the floor: a lab shows how the real 0.4 is kept out.
//
//test:norace it simulates many clusters
func TestNobodyBelowTheFloorLeads(t *testing.T) {
	simulation((*world).liveWithTwoReleases, 600).Run(t)
}

const (
	olderRelease  = feature.Current - 1
	throwawayKind = "thr"
	throwawayText = "[Unit]\nX-Throwaway=yes\n[Service]\nExecStart=/bin/serve\n"
)

var _ = feature.Define(feature.Row{
	Name: "Throwaway=", Since: feature.Current, Of: feature.Control | feature.Host,
	AskedBy: func(u feature.Unit) bool { return len(u.File.Values("Unit", "X-Throwaway")) > 0 },
})

func (w *world) liveWithTwoReleases() {
	w.hasTwoReleases = true
	w.write(func() {}, func() []registry.Op { return []registry.Op{memberRecord("m1"), memberRecord("m2")} })
	w.found()
	w.names = append(w.names, "web1.service")
	w.submit("web1.service")
	const span = 2 * time.Minute
	r := w.dice("releases")
	for range 2 + r.IntN(8) {
		m := pick(r, w.machines...)
		release := pick(r, olderRelease, feature.Current)
		w.after(r.upTo(span), func() { m.install(release) })
	}
	for range 1 + r.IntN(5) {
		w.after(r.upTo(span-commitDelayMax), pick(r, w.machines...).askForThrowaway)
	}
	w.after(r.upTo(span-commitDelayMax), func() { pick(r, w.machines...).enroll(w.machines[2]) })
	if r.sometimes(2) {
		w.suffer(span)
	} else {
		w.run(span)
	}
	for _, m := range w.machines {
		m.install(feature.Current)
	}
	w.run(30 * time.Second) // for the restarts
	since := time.Now()
	w.run(100 * time.Second)
	if !w.endless {
		w.settled(since)
	}
}

func memberRecord(id registry.MachineID) registry.Op {
	return registry.Op{Key: registry.MemberKey(id), Value: registry.Encode(&registry.Member{Promoted: true})}
}

// install replaces the machine's program, whatever the floor is.
func (m *machine) install(release feature.Number) {
	if m.release != release {
		m.say("%s gets clusterd %v", m.name, release)
		m.release = release
		m.restart()
	}
}

// view returns the machine's copy of the registry, which may be behind; false if it has none.
func (m *machine) view() (registry.View, bool) {
	if m.run == nil || m.run.mirror == nil {
		return registry.View{}, false
	}
	view := m.run.mirror.View()
	return view, view.Revision() > 0
}

// commitDelayMax is long enough for a downgrade to overtake a transaction.
const commitDelayMax = 30 * time.Second

func (w *world) commitLate(what string, guards []registry.Guard, ops []registry.Op, then func()) {
	w.after(w.dice(what).upTo(commitDelayMax), func() {
		_, err := w.commit(guards, ops)
		w.say("%s: error %v", what, err)
		if err == nil {
			then()
		}
	})
}

// askForThrowaway is a user's request at this machine's API.
func (m *machine) askForThrowaway() {
	view, isRead := m.view()
	if !isRead {
		return
	}
	rise, err := floor.Raise(view, feature.AskedByText("new.service", []byte(throwawayText)))
	if err != nil {
		m.say("operator: refused: %v", err)
		return
	}
	m.commitLate("the feature is admitted", rise.Guards, rise.Ops, func() {
		u := unit.Name(fmt.Sprintf("%s%d.service", throwawayKind, len(m.names)+1))
		m.names = append(m.names, u)
		m.submit(u)
	})
}

// enroll makes another machine a control machine, with the transaction that a leader uses.
func (m *machine) enroll(other *machine) {
	view, isRead := m.view()
	if !isRead {
		return
	}
	guards, ops := floor.Enroll(view, other.id)
	m.commitLate(other.name+" is promoted", guards, append(ops, memberRecord(other.id)), func() {
		other.control = true
		other.restart()
	})
}

// reportedRelease is the number in the machine's record.
func (m *machine) reportedRelease() feature.Number {
	record, _ := registry.Decode[registry.Machine](m.latest[registry.MachineKey(m.id)]) // nil without one
	return feature.OfMachine(record)
}

// checkFloor is told of each change of the registry.
func (w *world) checkFloor(before map[string]registry.Record) {
	lowest := floor.Parse(w.latest[registry.FloorKey].Value)
	leader, err := registry.Decode[registry.Leader](w.latest[registry.LeaderKey])
	if err == nil && feature.OfLeader(leader) < lowest {
		w.broken("%s leads with %v, and the floor is %v", leader.Machine, feature.OfLeader(leader), lowest)
	}
	hasRisen := lowest > floor.Parse(before[registry.FloorKey].Value)
	for _, m := range w.machines {
		if m.reportedRelease() >= lowest {
			continue
		}
		if _, isMember := w.latest[registry.MemberKey(m.id)]; isMember && hasRisen {
			w.broken("the floor rises to %v, and the control machine %s has %v", lowest, m.name, m.reportedRelease())
		}
		m.checkGetsNoThrowaway()
	}
}

// checkGetsNoThrowaway judges the units that came after the machine's downgrade. A leader that knows
// such a unit also knows of the downgrade.
func (m *machine) checkGetsNoThrowaway() {
	for _, u := range m.names {
		_, isAssigned := m.latest[registry.AssignmentKey(m.id, u)]
		isNew := m.latest[registry.UnitKey(u)].Created > m.latest[registry.MachineKey(m.id)].Modified
		if kindOf(u) == throwawayKind && isAssigned && isNew {
			m.broken("%s gets %s, and has %v", m.name, u, m.reportedRelease())
		}
	}
}
