package volume

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// groups are those that ask for copies, or use a dataset.
type groups struct {
	byUnit   map[unit.Name]*group.Group
	byVolume map[string]*group.Group
	stale    []unit.Name           // their groups are to be found again
	dirty    map[*group.Group]bool // their datasets are to be decided again
}

// note follows the units whose groups may have changed.
func (ds *Controller) note(u *state.Unit, is *placement.Unit) {
	if len(ds.groups.byUnit)+len(ds.byVolume) > 0 || is.Options.Replication().Copies > 0 {
		ds.groups.stale = append(ds.groups.stale, u.Name)
	}
}

// noteLoaded has the users of datasets synced before the first decision, which would otherwise call
// a dataset unused if no unit of its group has Copies=. The first list has datasets before units.
// NeedsSync would not do: it is asked of only one instance of a template.
func (ds *Controller) noteLoaded(u *state.Unit, is *placement.Unit) {
	if len(ds.byVolume) == 0 {
		return
	}
	for _, written := range is.Volumes {
		volume, _ := u.Name.Expand(written) // it was tried before
		if ds.byVolume[volume] != nil {
			ds.Queue.Mark(u.Name)
		}
	}
}

// noteAssigned lets a dataset begin on the machine that was given its unit.
func (ds *Controller) noteAssigned(name unit.Name) {
	if g := ds.groups.byUnit[name]; g != nil {
		ds.groups.dirty[g] = true
	}
}

// findGroups brings the groups up to date, and marks the units whose assignments change with them.
func (ds *Controller) findGroups() {
	if len(ds.groups.stale) == 0 {
		return
	}
	seen, before := map[unit.Name]bool{}, map[unit.Name]*group.Group{}
	var found []*group.Group
	applications := uniting{&ds.confirmers, ds.confirmers.cachedSetOf(), map[group.Application]bool{}}
	for i := 0; i < len(ds.groups.stale); i++ { // dissolve adds more
		name := ds.groups.stale[i]
		ds.dissolve(name, before)
		var members []group.Member
		for _, member := range ds.Cluster.DataGroup(name, seen) {
			ds.dissolve(member, before)
			members = append(members, ds.member(member))
		}
		if len(members) > 0 {
			g := group.Of(members)
			found = append(found, g)
			applications.markPartners(g)
		}
	}
	ds.groups.stale = nil
	for _, g := range applications.unite(found) {
		if g.Copies == 0 && len(ds.having(g.Volumes)) == 0 {
			continue
		}
		ds.groups.dirty[g] = true
		ds.Cluster.SetUnited(g.Volumes, len(g.Parts()) > 1)
		for _, volume := range g.Volumes {
			ds.groups.byVolume[volume] = g
		}
		for _, m := range g.Members {
			ds.groups.byUnit[m.Name] = g
			if was := before[m.Name]; was == nil || was.Copies != g.Copies || was.Fencing != g.Fencing {
				ds.Queue.Mark(m.Name)
			}
			ds.markIfReunited(m.Name, before[m.Name], g)
			delete(before, m.Name)
		}
	}
	for name := range before {
		ds.Queue.Mark(name)
	}
}

// dissolve forgets a unit's group, and notes it in before.
func (ds *Controller) dissolve(name unit.Name, before map[unit.Name]*group.Group) {
	g := ds.groups.byUnit[name]
	if g == nil {
		return
	}
	delete(ds.groups.dirty, g)
	ds.Cluster.SetUnited(g.Volumes, false)
	for _, m := range g.Members {
		delete(ds.groups.byUnit, m.Name)
		before[m.Name], ds.groups.stale = g, append(ds.groups.stale, m.Name)
	}
	for _, volume := range g.Volumes {
		delete(ds.groups.byVolume, volume)
	}
	for _, d := range ds.having(g.Volumes) {
		ds.dirty[d.name] = true
	}
}

func (ds *Controller) member(name unit.Name) group.Member {
	is := ds.Cluster.Unit(name)
	m := group.Member{Name: name, Options: is.Options, Requires: is.Requires, Volumes: ds.Cluster.DataOf(name)}
	if unit.MakesVolume(name) {
		m.Mount = group.MountOf(name, state.Parse(name, ds.Records.Text(state.Sources(is.Source).Current())).Runs)
	}
	return m
}

// wakeGroupOf has the datasets of the group that uses a volume decided again.
func (gs *groups) wakeGroupOf(volume string) {
	if g := gs.byVolume[volume]; g != nil {
		gs.dirty[g] = true
	}
}

// withGroups adds the volumes that have yet to join: their units go wherever the dataset goes.
func (gs *groups) withGroups(volumes []string) []string {
	all := slices.Clone(volumes)
	for _, volume := range volumes {
		if g := gs.byVolume[volume]; g != nil {
			all = append(all, g.Volumes...)
		}
	}
	return sortedSet(all)
}

// isInGroupOf says that a unit is a member of the group that uses a volume.
func (gs *groups) isInGroupOf(name unit.Name, volume string) bool {
	g := gs.byUnit[name]
	return g != nil && g == gs.byVolume[volume]
}

// having returns the datasets of some volumes.
func (ds *Controller) having(volumes []string) (found []*datasetEntry) {
	for _, volume := range volumes {
		if d := ds.byVolume[volume]; d != nil && !slices.Contains(found, d) {
			found = append(found, d)
		}
	}
	return found
}

// of returns the datasets of a unit's group.
func (ds *Controller) of(name unit.Name) []*datasetEntry {
	ds.findGroups()
	if g := ds.groups.byUnit[name]; g != nil {
		return ds.having(g.Volumes)
	}
	return nil
}

// Inherit adds to an assignment what the unit gets from its group, and its own file does not say.
func (ds *Controller) Inherit(name unit.Name, id registry.MachineID, a *registry.Assignment) {
	a.Carry = ds.local.carryTo(name, id, a)
	datasets := ds.of(name)
	g := ds.groups.byUnit[name]
	if g == nil || len(g.VolumesOf(name)) == 0 {
		return
	}
	own := ds.Cluster.Unit(name).Options
	hasStandby := g.Copies > 1 || slices.ContainsFunc(datasets, func(d *datasetEntry) bool { return d.rec.Copies > 1 })
	// A .volume file writes nothing. With Fencing=manual, no standby takes over from a machine that runs.
	a.Fenced = hasStandby && !unit.MakesVolume(name) && own.Fencing < unit.FencingLease && g.Fencing != unit.FencingManual
	holds := func(d *datasetEntry) bool { return d.rec.Primary == string(id) || d.rec.Successor == string(id) }
	founds := func(m group.Member) bool {
		return m.Asks() && !ds.Cluster.Unit(m.Name).Updating && slices.Contains(ds.Cluster.PlacedOn(m.Name), id)
	}
	mayBegin := len(datasets) == 0 || len(g.Parts()) > 1 && len(ds.having(g.VolumesOf(name))) == 0
	getsOrder := slices.ContainsFunc(datasets, holds) || mayBegin && slices.ContainsFunc(g.Members, founds)
	for _, volume := range g.VolumesOf(name) {
		// A unit stays assigned to a former primary while it can't run on the next, and must wait there.
		if d := ds.byVolume[volume]; getsOrder || d != nil && d.rec.Copies > 1 {
			a.Pooled = append(a.Pooled, volume)
		}
	}
}

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
