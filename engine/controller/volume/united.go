package volume

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// countUniter follows the applications whose volumes are to be one dataset; see [group.Unite].
func (cs *confirmers) countUniter(c confirmer, by int) {
	if !c.Always || !c.inForce {
		return
	}
	key := c.Key()
	before := cs.uniters[key]
	cs.uniters[key] += by
	if cs.uniters[key] == 0 {
		delete(cs.uniters, key)
	}
	if before == 0 || cs.uniters[key] == 0 {
		cs.markGroupsOf(key, cs.cachedSetOf())
	}
}

// markGroupsOf has the groups that an application unites found again.
func (cs *confirmers) markGroupsOf(a group.Application, setOf group.SetOf) {
	if a.Set == "" && a.With == "" {
		if cs.groups.byUnit[a.Unit] != nil {
			cs.groups.stale = append(cs.groups.stale, a.Unit)
		}
		return
	}
	for volume, g := range cs.groups.byVolume {
		if volume == g.Volumes[0] && a.Unites(g, setOf) {
			cs.groups.stale = append(cs.groups.stale, g.Members[0].Name)
		}
	}
	for _, volume := range a.With.Names() { // a group without copies is not among those
		cs.groups.stale = append(cs.groups.stale, cs.Cluster.VolumeUsers(volume)...)
	}
}

// markInstances has the groups of a template's instances found again, since they are in its set.
func (cs *confirmers) markInstances(template unit.Name) {
	if len(cs.uniters) == 0 {
		return
	}
	for name := range cs.groups.byUnit {
		if name.HasTemplate(template) {
			cs.groups.stale = append(cs.groups.stale, name)
		}
	}
}

// cachedSetOf is setOf for one decision. It decodes each unit's record once.
func (cs *confirmers) cachedSetOf() group.SetOf {
	sets := map[unit.Name]string{}
	return func(name unit.Name) string {
		if _, known := sets[name]; !known {
			sets[name] = cs.setOf(name)
		}
		return sets[name]
	}
}

// uniting collects the applications that one call of findGroups concerns.
type uniting struct {
	*confirmers
	sets      group.SetOf
	concerned map[group.Application]bool
}

// markPartners has the groups found again with which a new one is to be united.
func (u uniting) markPartners(g *group.Group) {
	if len(u.uniters) == 0 || len(g.Volumes) == 0 {
		return
	}
	for _, name := range u.confirmersNear(g, u.sets) {
		a := u.byUnit[name].Key()
		if u.uniters[a] > 0 && !u.concerned[a] && a.Unites(g, u.sets) {
			u.concerned[a] = true
			u.markGroupsOf(a, u.sets)
		}
	}
}

func (u uniting) unite(found []*group.Group) []*group.Group {
	return group.Unite(found, slices.Collect(maps.Keys(u.concerned)), u.sets)
}

// markIfReunited has a unit decided again when its united group has changed.
func (ds *Controller) markIfReunited(name unit.Name, was, is *group.Group) {
	isSame := was.IsUnited() == is.IsUnited() && (!is.IsUnited() || slices.Equal(was.Volumes, is.Volumes))
	if !isSame && ds.Cluster.Wanted(name) {
		ds.Queue.Mark(name)
	}
}
