package regroup

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// byClaim puts first the dataset that others are to join. No step of a join may change that.
func byClaim(a, b *Dataset) int {
	return cmp.Or(compareBool(len(b.Standbys) > 0, len(a.Standbys) > 0), cmp.Compare(len(b.Volumes), len(a.Volumes)), cmp.Compare(a.Name, b.Name))
}

// owned returns the datasets that a group keeps, the strongest claim first.
func (p *planner) owned(g *group.Group) []*Dataset {
	owned := slices.DeleteFunc(p.datasetsOf(g), func(d *Dataset) bool { return d.groups[0] != g || d.Removed })
	slices.SortFunc(owned, byClaim)
	if g.IsUnited() {
		slices.SortStableFunc(owned, byPause)
	}
	return owned
}

// unite orders all the volumes that a group has on one machine to join one dataset.
func (p *planner) unite(g *group.Group) {
	targets := map[string]*Dataset{} // by primary
	for _, d := range p.owned(g) {
		if to := targets[d.Primary]; to != nil {
			p.merge(g, d, to)
			continue
		}
		targets[d.Primary] = d
		for _, volume := range d.Anchors() {
			if p.Cluster.IsMissing(volume, d.Primary) {
				d.JoinWaits = "the disk of " + volume + " is not mounted"
			} else if slices.Contains(g.Volumes, volume) {
				p.join(g, volume, nil, d)
			} else if slices.Contains(g.Local, volume) {
				d.JoinWaits = volume + " mounts a file system of its machine; keep that data in an ordinary volume"
			}
		}
	}
	for _, volume := range g.Volumes {
		from := p.byVolume[volume]
		if from == nil || !p.splits(g, from) || p.isLocked(volume, from) {
			continue
		}
		to := cmp.Or(targets[from.Primary], p.forming[volume])
		if to == nil || to.Primary != from.Primary {
			to = p.create(volume, from.Primary, registry.Revision(from.Term.Count))
		}
		targets[from.Primary] = to
		p.join(g, volume, from, to)
	}
}

// splits says that a group is to leave a dataset to another. While the unit that asked for copies is
// not loaded, it is not known which units belong together.
func (p *planner) splits(g *group.Group, from *Dataset) bool {
	owner := from.groups[0]
	if owner == g || !hasProgram(g) || !p.settled(from) {
		return false
	}
	return (owner.Copies > 0 || from.Unwanted) && len(from.Sources) == 0
}

func (p *planner) merge(g *group.Group, from, to *Dataset) {
	for _, id := range from.Machines()[1:] {
		// Its last writes are not among the kept snapshots yet. A hand-over takes one term, and leaves none.
		if live := from.Reports[id].GetLive(); live != nil && live.Count+1 != from.Term.GetCount() {
			to.JoinWaits = "bring the former primary " + p.Cluster.Machine(id).Name + " back, or remove that machine"
			return
		}
	}
	if !p.shareStandby(from, to) {
		to.JoinWaits = "the volumes have no standby in common yet; see clusterctl volume list"
		return
	}
	for _, volume := range from.Volumes {
		if slices.Contains(g.Volumes, volume) || len(from.groups) == 1 {
			p.join(g, volume, from, to)
		}
	}
}

// shareStandby gives from a standby of to, and says whether one machine has both copies. If the
// primary dies before the merged dataset is sent, that machine still has all volumes.
func (p *planner) shareStandby(from, to *Dataset) bool {
	i := slices.IndexFunc(to.Standbys, func(id string) bool { return p.Cluster.Machine(id).Ready && to.Unready[id] == "" })
	if i >= 0 && from.Started && p.settled(from) && p.settled(to) {
		id := to.Standbys[i]
		from.Standbys, from.Dropped = append([]string{id}, without(from.Standbys, id)...), without(from.Dropped, id)
		if from.Wanted && len(from.Standbys) >= int(from.Copies) {
			from.Copies++ // or it would be dropped as one too many
		}
	}
	has := func(id string) bool { return slices.Contains(from.Standbys, id) && from.Reports[id].GetComplete() }
	hasBoth := func(id string) bool { return has(id) && to.Reports[id].GetComplete() }
	return !slices.ContainsFunc(from.Standbys, has) || slices.ContainsFunc(to.Standbys, hasBoth)
}

// join orders the primary to stage a volume, unless something is in the way. from is nil for a plain one.
func (p *planner) join(g *group.Group, volume string, from, to *Dataset) {
	switch {
	case !p.canGive(volume, from, to):
	case slices.Contains(to.Erased, volume) || from != nil && from.Sources[volume] != "":
		to.JoinWaits = "not all copies have followed the last change of " + volume + "; bring their machines back, or remove these"
	default:
		to.Joining = union(to.Joining, volume)
		to.addUsers(g, volume)
	}
}

// canGive says that the data of a volume is on the primary of to, and stays there.
func (p *planner) canGive(volume string, from, to *Dataset) bool {
	if p.isLocked(volume, from) {
		return false
	}
	return p.settled(to) && (from == nil || from.Primary == to.Primary && (p.settled(from) || from.vanished()))
}

// isLocked says that an operation has a volume, or another one of its dataset.
func (p *planner) isLocked(volume string, from *Dataset) bool {
	return slices.ContainsFunc(p.Locked, func(name string) bool { return name == volume || from != nil && p.byVolume[name] == from })
}

// vanished says that no machine has a copy for a restored record, as when it was merged since the backup.
func (d *Dataset) vanished() bool {
	silent := func(id string) bool { return d.current(id) == nil }
	return d.Phase == registry.DatasetPhase_DATASET_RECOVERING && len(d.withData()) == 0 && !slices.ContainsFunc(d.Members(), silent)
}

// keepTogether makes the datasets of a group fail over and move as one, until they are one.
func (p *planner) keepTogether(g *group.Group) {
	owned := p.owned(g)
	accepted := slices.ContainsFunc(owned, func(d *Dataset) bool { return d.AcceptLoss && len(d.Apart) > 0 })
	to, stopping := p.destination(g, owned)
	for _, d := range owned {
		if accepted && len(d.Apart) > 0 && d.Phase == registry.DatasetPhase_DATASET_ELECTING {
			d.AcceptLoss = true
		}
		if to == "" || d.Primary == to {
			continue
		}
		canMove := p.settled(d) && p.Cluster.Machine(d.Primary).Ready
		movesNow := canMove && (stopping && d.Declined == "" || !stopping && !p.staysForProgram(g, d))
		if movesNow {
			d.MoveTo = to
			d.Declined = ""
		} else if d.vanished() { // only the other dataset can have its volumes
			d.Primary, d.Standbys = to, without(d.Members(), to)
		}
	}
}

// destination is where a group's datasets are to be; empty: that is not known now. stopping says
// that its units stop for a hand-over anyway.
func (p *planner) destination(g *group.Group, owned []*Dataset) (to string, stopping bool) {
	var fixed, declined, others []string // machines with data that can't move, that once could not, and that can
	for _, d := range owned {
		if d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
			return d.Successor, true
		}
	}
	for _, d := range owned {
		switch {
		case d.vanished():
		case !p.settled(d):
			return "", false
		case p.staysForProgram(g, d):
			fixed = append(fixed, d.Primary)
		case d.Declined != "":
			declined = append(declined, d.Primary)
		default:
			others = append(others, d.Primary)
		}
	}
	for _, volume := range p.unpooled(union(g.Volumes, g.Local...)) {
		if on, _ := p.Cluster.Volume(volume); len(on) == 1 {
			fixed = append(fixed, on[0])
		}
	}
	candidates := slices.Concat(declined, others)
	if fixed = union(fixed); len(fixed) > 1 {
		return "", false // placement asks for an operator
	} else if len(fixed) == 1 {
		candidates = fixed
	} else if g.IsUnited() {
		candidates = []string{p.meetingPlace(owned, candidates)}
	}
	for _, id := range candidates {
		if m := p.Cluster.Machine(id); m.Ready && !m.Leaving && !p.declinesAgain(owned, id) {
			return id, false
		}
	}
	return "", false
}

// declinesAgain says that a dataset whose last move was declined can't move to a machine now either.
// The old reason alone does not count: it may have passed, or concern another machine.
func (p *planner) declinesAgain(owned []*Dataset, to string) bool {
	return slices.ContainsFunc(owned, func(d *Dataset) bool {
		return d.Declined != "" && d.Primary != to && !d.vanished() && !p.Cluster.CanMove(d, to)
	})
}

// isBusy says that a move would stop a program.
func (p *planner) isBusy(d *Dataset) bool {
	return slices.ContainsFunc(d.Users, func(name string) bool {
		return !unit.MakesVolume(unit.Name(name)) && p.Cluster.Unit(unit.Name(name)).ActiveOn == d.Primary
	})
}
