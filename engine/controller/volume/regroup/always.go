package regroup

import (
	"cmp"
	"math/bits"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
)

// An application with confirm=always takes no writes until its volumes are one dataset. So its group
// does not wait for a restart: its datasets move although programs run, and the primary restarts the
// units whose volumes are to join.

// findUnjoined lists the volumes with data that a united group has outside a dataset.
func (p *planner) findUnjoined(d *Dataset) {
	d.Unjoined = nil
	for _, g := range d.groups {
		if !g.IsUnited() {
			continue
		}
		for _, volume := range without(g.Volumes, d.Volumes...) {
			if on, _ := p.Cluster.Volume(volume); len(on) > 0 || p.byVolume[volume] != nil {
				d.Unjoined = union(d.Unjoined, volume)
			}
		}
	}
}

// smallBytes is the size below which it does not matter which dataset is sent again.
const smallBytes = 16 << 20

// byPause puts first the dataset that should stay as it is, since writes pause while the others are
// sent. Sizes count only roughly, and not once a join has begun, so that the choice lasts.
func byPause(a, b *Dataset) int {
	size := func(d *Dataset) int { return bits.Len64(d.Bytes / smallBytes) }
	return cmp.Or(compareBool(b.isTarget, a.isTarget), cmp.Compare(size(b), size(a)))
}

// takesAll says that the datasets of a united group can all move to a machine.
func (p *planner) takesAll(owned []*Dataset, to string) bool {
	return !slices.ContainsFunc(owned, func(d *Dataset) bool {
		return d.Primary != to && !d.vanished() && !p.Cluster.CanMove(d, to)
	})
}

// meetingPlace returns the machine on which the datasets of a united group come together: one of
// their primaries, or else any other that fits; empty if there is none now.
func (p *planner) meetingPlace(owned []*Dataset, primaries []string) string {
	if len(union(primaries)) < 2 {
		return cmp.Or(primaries...)
	}
	for _, id := range primaries {
		if p.takesAll(owned, id) {
			return id
		}
	}
	// A primary that fits is worth the wait for its copies.
	if slices.ContainsFunc(primaries, func(id string) bool { return p.Cluster.Refuses(owned[0], id) == "" }) {
		return ""
	}
	id := p.Cluster.BestMachine(owned[0])
	if id != "" && p.Cluster.Refuses(owned[0], id) == "" && p.takesAll(owned, id) {
		return id
	}
	for _, d := range owned {
		d.JoinWaits = "let all their units fit one machine, or use confirm=replicated; " +
			p.Cluster.Machine(d.Primary).Name + " " + p.Cluster.Refuses(d, d.Primary)
	}
	return ""
}

// staysForProgram says that a dataset does not move for its group's sake, because that would stop a program.
func (p *planner) staysForProgram(g *group.Group, d *Dataset) bool {
	return !g.IsUnited() && p.isBusy(d)
}
