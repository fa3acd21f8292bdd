package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// TestNobodyBelowTheFloorLeads upgrades and downgrades machines while a user submits new units, the
// first of which raises the floor. Half of the seeds have all faults. The previous release is this
// program with a lower number.
//
//test:norace it simulates many clusters
func TestNobodyBelowTheFloorLeads(t *testing.T) {
	simulation((*world).liveWithTwoReleases, 600).Run(t)
}

func (w *world) liveWithTwoReleases() {
	w.hasTwoReleases = true
	w.found()
	w.names = append(w.names, "web1.service")
	w.submit("web1.service")
	const span = 2 * time.Minute
	r := w.dice("releases")
	for range 2 + r.IntN(8) {
		m := pick(r, w.machines...)
		release := pick(r, version.Previous, version.Current)
		w.after(r.upTo(span), func() { m.install(release) })
	}
	for range 1 + r.IntN(5) {
		w.after(r.upTo(span), w.submitAboveFloor)
	}
	if r.sometimes(2) {
		w.suffer(span)
	} else {
		w.run(span)
	}
	for _, m := range w.machines {
		m.install(version.Current)
	}
	w.run(30 * time.Second) // for the restarts
	since := time.Now()
	w.run(100 * time.Second)
	if !w.endless {
		w.settled(since)
	}
}

// install replaces the machine's program, whatever the floor is.
func (m *machine) install(release version.Number) {
	if m.release != release {
		m.say("%s gets clusterd %v", m.name, release)
		m.release = release
		m.restart()
	}
}

// submitAboveFloor raises the floor whatever the machines have, as if their downgrades had overtaken
// the request, and submits a new unit.
func (w *world) submitAboveFloor() {
	u := unit.Name(fmt.Sprintf("web%d.service", len(w.names)+1))
	w.names = append(w.names, u)
	if _, hasRisen := w.latest[registry.MinVersionKey]; !hasRisen {
		floor := registry.Encode(&registry.MinVersion{Release: uint32(version.Current)})
		_, err := w.commit(nil, []registry.Op{{Key: registry.MinVersionKey, Value: floor}})
		w.say("operator: the floor rises: error %v", err)
	}
	w.submit(u)
}

// reportedRelease is the number in the machine's record.
func (m *machine) reportedRelease() version.Number {
	record, _ := registry.Decode[registry.Machine](m.latest[registry.MachineKey(m.id)]) // nil without one
	return version.OfMachine(record)
}

// checkFloor is told of each change of the registry.
func (w *world) checkFloor() {
	rise := w.latest[registry.MinVersionKey]
	floor := version.ParseMinVersion(rise.Value)
	election := w.latest[registry.LeaderKey]
	leader, err := registry.Decode[registry.Leader](election)
	if err == nil && election.Created > rise.Modified && version.Number(leader.Release) < floor {
		w.broken("%s is elected with %v, and the floor is %v", leader.Machine, version.Number(leader.Release), floor)
	}
	for _, m := range w.machines {
		if m.reportedRelease() < floor {
			m.checkGetsNothingSince(max(rise.Modified, w.latest[registry.MachineKey(m.id)].Modified))
		}
	}
}

// checkGetsNothingSince judges the units that came after the machine was outdated. A leader that knows
// such a unit also knows of that.
func (m *machine) checkGetsNothingSince(outdated registry.Revision) {
	for _, u := range m.names {
		_, isAssigned := m.latest[registry.AssignmentKey(m.id, u)]
		if isAssigned && m.latest[registry.UnitKey(u)].Created > outdated {
			m.broken("%s gets %s, and has %v", m.name, u, m.reportedRelease())
		}
	}
}
