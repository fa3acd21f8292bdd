package regroup

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// describe puts into a record who uses it, and the strictest of their demands.
func (p *planner) describe(d *Dataset) {
	if len(d.Volumes) == 0 && p.settled(d) {
		for _, volume := range d.Joining {
			p.forming[volume] = d
		}
	}
	wasApart := d.Apart
	hadCopies := d.Copies
	// A record that lists neither has never been described, so what is new in it is no change of its
	// units. A migration can't fill it in, because that takes the engine's groups.
	isFirstDescription := d.Started && len(d.Users)+len(d.Unused) == 0
	d.Users, d.Joining, d.JoinWaits = nil, nil, ""
	slices.SortStableFunc(d.groups, func(a, b *group.Group) int {
		return cmp.Or(compareBool(hasProgram(b), hasProgram(a)), compareBool(b.IsUnited(), a.IsUnited()),
			cmp.Compare(b.Copies, a.Copies))
	})
	var members []group.Member
	for _, g := range d.groups {
		members = append(members, g.Members...)
	}
	all := group.Of(members)
	d.addUsers(all, d.Volumes...)
	p.applySettings(d, all)
	if slices.ContainsFunc(members, func(m group.Member) bool { return p.Cluster.Unit(m.Name).Updating }) {
		d.Unused = without(d.Unused, union(all.Volumes, without(d.Unused, d.Volumes...)...)...)
	} else {
		d.Unused = without(d.Volumes, all.Volumes...)
	}
	d.Portable = all.Portable
	p.findApart(d, all)
	hasChanged := d.Copies > hadCopies || hasNewKey(d.Apart, wasApart)
	d.noteUrgency(hasChanged && !isFirstDescription)
	if p.restored(d) { // a restored registry stops no unit
		d.JoinsNow = false
	}
	// Units wait for the rest: a new volume is about to be added, and a replicated one has its own order.
	d.Outside = union(d.Anchors(), slices.Concat(all.Local, all.Portable)...)
	if all.Copies == 0 {
		d.Outside = union(d.Outside, without(p.unpooled(all.Volumes), d.Erased...)...)
	}
}

// noteUrgency has services restarted for a join that a failover needs. That takes a change of the
// group's units: an upgrade of clusterd restarts nothing.
func (d *Dataset) noteUrgency(hasChanged bool) {
	isAsked := d.JoinsNow || hasChanged || d.ConfirmsAlways || d.GoesAlone
	d.JoinsNow = isAsked && d.Copies > 1 && len(d.Apart) > 0
}

func hasNewKey(now, before map[string]string) bool {
	for key := range now {
		if _, had := before[key]; !had {
			return true
		}
	}
	return false
}

// hasProgram is false for .volume files whose containers are not loaded: these may tie them again.
func hasProgram(g *group.Group) bool {
	return slices.ContainsFunc(g.Members, func(m group.Member) bool { return !unit.MakesVolume(m.Name) })
}

func (d *Dataset) addUsers(g *group.Group, volumes ...string) {
	var names []string
	for _, m := range g.Users(volumes...) {
		names = append(names, string(m.Name))
	}
	d.Users = union(d.Users, names...)
}

// applySettings keeps the copies while no unit asks for them, unless Copies= was taken out.
func (p *planner) applySettings(d *Dataset, g *group.Group) {
	d.Backup, d.Wanted, d.Fencing = g.Backup(), g.Copies > 1, max(g.Fencing, unit.FencingLease)
	if g.Copies > 0 {
		d.DataFreeBytes = g.DataFree()
		d.Copies, d.MaxLossMs, d.DataMaxBytes, d.Unwanted, d.Units = uint32(g.Copies), g.MaxLoss.Milliseconds(), g.DataMax(), false, nil
		for _, m := range g.Users(d.Volumes...) {
			if m.Asks() {
				d.Units = append(d.Units, string(m.Name))
			}
		}
		return
	}
	uses := func(name string) bool { return slices.Contains(d.Users, name) }
	unasked := slices.ContainsFunc(d.Units, uses) || len(d.Units) == 0 && len(d.Users) > 0
	if unasked && !p.isLocked("", d) { // a restore needs its volumes in the pool
		d.Copies, d.DataMaxBytes, d.Unwanted = 1, 0, true
		d.DataFreeBytes = 0
	}
	// No standby of a dataset that lists a unit would start it with its other volumes.
	d.Units = slices.DeleteFunc(d.Units, func(name string) bool { return !uses(name) && p.Cluster.Unit(unit.Name(name)).Moved })
}

// findApart lists the volumes that the units write to beside the dataset. A failover would leave
// them behind, or at another instant. That also holds while one dataset has moved ahead of the other.
func (p *planner) findApart(d *Dataset, g *group.Group) {
	before := d.Apart
	d.Apart = map[string]string{}
	for _, volume := range without(union(g.Volumes, g.Local...), d.Volumes...) {
		on, _ := p.Cluster.Volume(volume)
		switch other := p.byVolume[volume]; {
		case other == nil && slices.Contains(d.Erased, volume): // it is added once its name is free
		case other == nil && g.Copies > 0 && slices.Contains(on, d.Primary):
			d.Apart[volume] = ""
		case other != nil && (other.Primary == d.Primary || before[volume] != ""):
			d.Apart[volume] = other.Name
		}
	}
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
