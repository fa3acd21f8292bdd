package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestJoinedVolumeFailsOver loads a unit that ties the volumes of two running units. Nobody
// restarts or promotes anything.
//
//test:norace it simulates clusters
//test:data volumes that join
func TestJoinedVolumeFailsOver(t *testing.T) {
	simulation(func(w *world) {
		l := newLedger("cp2", false)
		l.side = untied
		l.wasApart = true
		w.ledgers = map[string]*ledger{l.kind: l}
		w.found()
		w.run(copiesTroubled)
		p := w.startPair("")
		p.moveVolume("cp2-side", p.primary)
		p.run(time.Minute)
		p.order(submit, "cp2-both.service", func(next *registry.Unit, _ string) string {
			next.Target = registry.Target_LOADED
			return l.unitText("cp2", "cp2-side")
		})
		p.run(time.Minute)
		if !slices.Contains(p.datasetNow("cp2").Volumes, "cp2-side") {
			p.broken("the volume has not joined: %v", p.datasetNow("cp2"))
		}
		p.primary.powerOff()
		p.wantOn(p.standby)
		p.wantSideUnit()
	}, 3).Run(t)
}

// isAskedToJoin says that the leader wants a run's volume to join a dataset on this machine at once.
func (s *systemd) isAskedToJoin(r *running) bool {
	for _, d := range s.datasets() {
		isJoining := func(volume string) bool { return slices.Contains(d.Joining, volume) }
		if d.JoinsNow && d.Primary == string(s.machine.id) && slices.ContainsFunc(volumesIn(r.file), isJoining) {
			return true
		}
	}
	return false
}

// loadFresh loads a unit with Data=fresh and a volume on the primary.
func (p replicatedPair) loadFresh(volume string) {
	const name unit.Name = "cp2-cache.service"
	p.order(submit, name, func(next *registry.Unit, _ string) string {
		next.Target = registry.Target_LOADED
		return p.ledgers["cp2"].unitText(volume) + "Data=fresh\nPrefer=hostname=" + p.primary.name + "\n"
	})
	p.run(20 * time.Second)
}

//test:norace it simulates a cluster
func TestFreshUnitFollowsAReplicatedVolumeFile(t *testing.T) {
	tellOfPair(t, func(l *layout) { l.volumeFiles = true }, func(p replicatedPair) {
		p.loadFresh("cp2.volume")
		p.moveVolume("cp2", p.standby)
		p.wantOn(p.standby)
	})
}

//test:norace it simulates a cluster
func TestMoveIsDeclinedBesideAUnitThatStays(t *testing.T) {
	tellOfPair(t, func(*layout) {}, func(p replicatedPair) {
		p.loadFresh("cp2")
		p.moveVolume("cp2", p.standby)
		p.wantOn(p.primary)
		if d := p.datasetNow("cp2"); !strings.Contains(d.Declined, "cp2-cache.service") {
			p.broken("the unit is not named: %v", d)
		}
	})
}
