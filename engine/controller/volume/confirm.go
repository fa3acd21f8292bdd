package volume

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// confirmers follows the units whose routes wait for standbys, and finds the datasets that they wait for.
type confirmers struct {
	*state.State
	groups       *groups
	wakeDatasets func() // has all datasets decided again

	byUnit  map[unit.Name]confirmer
	byReach map[reach]map[unit.Name]bool
	// uniters counts the confirmers that have confirm=always in force, by the key of their application.
	uniters map[group.Application]int
}

// confirmer is a unit whose newest file has a route that waits for the standbys of its application.
type confirmer struct {
	group.Application
	file      string
	byDefault bool // see [registry.Unit.ConfirmsByDefault]
	inForce   bool // it runs, or is about to: a unit that was only submitted moves no data
	leaving   bool // it is in no group any more, but may still finish requests
}

// mayConfirm parses nothing, since it is asked of every unit.
func (cs *confirmers) mayConfirm(u *state.Unit, _ *placement.Unit) bool {
	if !cs.Files.AnyRoutes {
		return false
	}
	f := cs.Files.ByHash[unit.Hash(u.Record.GetFile())]
	return f != nil && f.Routes
}

// noteConfirmer follows the units with waiting routes.
func (cs *confirmers) noteConfirmer(u *state.Unit, is *placement.Unit) {
	if !cs.Files.AnyRoutes {
		return
	}
	if u.Name.IsTemplate() { // the instances that scale has added are in its set
		cs.markInstances(u.Name)
		for name, c := range cs.byUnit {
			if name.HasTemplate(u.Name) {
				c.Set = cs.setOf(name)
				cs.setConfirmer(name, c)
			}
		}
		return
	}
	c := cs.readOption(u, is)
	if c.file != "" {
		c.Set = cs.setOf(u.Name)
		c.leaving = !is.Wanted && len(u.Assigned) > 0
		isPrepared := u.Record.Release != nil && u.Record.Release.Stage == registry.ReleaseStage_STAGE_PREPARED
		c.inForce = is.Wanted || c.leaving || isPrepared
	}
	cs.setConfirmer(u.Name, c)
}

// readOption reads the unit's newest file, which placement doesn't have during a rollout.
func (cs *confirmers) readOption(u *state.Unit, is *placement.Unit) confirmer {
	if !cs.mayConfirm(u, is) {
		return confirmer{}
	}
	byDefault := u.Record.ConfirmsByDefault
	if known := cs.byUnit[u.Name]; known.file == u.Record.File && known.byDefault == byDefault {
		return known
	}
	asks, _ := cs.Files.DemandsOf(u, unit.Hash(u.Record.File), *is) // a bad file asks nothing
	routing := asks.Options.Routing()
	if len(routing.Waiting(byDefault)) == 0 {
		return confirmer{}
	}
	application := group.ApplicationOf(u.Name, "", routing, byDefault)
	return confirmer{file: u.Record.File, byDefault: byDefault, Application: application}
}

// describeConfirmers puts into a dataset's record whose responses wait for it, and how.
func (cs *confirmers) describeConfirmers(rec *registry.Dataset) {
	rec.ConfirmsFor = cs.confirmsFor(rec)
	if len(rec.ConfirmsFor) == 0 { // the rest ends with the stretch, since answers may still be waiting
		return
	}
	var always, isWritten bool
	for _, name := range rec.ConfirmsFor {
		c := cs.byUnit[unit.Name(name)]
		always = always || c.Always
		isWritten = isWritten || c.Always && !c.IsImplied
	}
	rec.ConfirmsAlways = always
	rec.ConfirmsImplied = always && !isWritten
}

// reach is where the volumes of a confirmer can be: in a set, in the group of a unit without one, or,
// if it is zero, anywhere. Every routed unit is a confirmer, so a dataset must not look at them all.
type reach struct {
	set  string
	unit unit.Name
}

func (c confirmer) reach() reach {
	if c.With != "" {
		return reach{}
	}
	return reach{c.Set, c.Key().Unit}
}

// confirmersNear returns the confirmers that may wait for a group's volumes.
func (cs *confirmers) confirmersNear(g *group.Group, setOf group.SetOf) (names []unit.Name) {
	reaches := map[reach]bool{{}: true}
	for _, m := range g.Members {
		reaches[reach{set: setOf(m.Name)}] = true
		reaches[reach{unit: m.Name}] = true
	}
	for r := range reaches {
		names = slices.AppendSeq(names, maps.Keys(cs.byReach[r]))
	}
	return names
}

// setConfirmer takes the zero value for a unit without a waiting route. It has all datasets decided again.
func (cs *confirmers) setConfirmer(name unit.Name, c confirmer) {
	was := cs.byUnit[name]
	if was == c {
		return
	}
	cs.countUniter(c, 1)
	cs.countUniter(was, -1)
	delete(cs.byUnit, name)
	delete(cs.byReach[was.reach()], name)
	if len(cs.byReach[was.reach()]) == 0 {
		delete(cs.byReach, was.reach())
	}
	if c != (confirmer{}) {
		cs.byUnit[name] = c
		if cs.byReach[c.reach()] == nil {
			cs.byReach[c.reach()] = map[unit.Name]bool{}
		}
		cs.byReach[c.reach()][name] = true
	}
	cs.wakeDatasets()
}

// setOf returns a unit's own set, or else its template's.
func (cs *confirmers) setOf(name unit.Name) string {
	own := cs.recordedSet(name)
	if template, ok := name.Template(); ok && own == "" {
		return cs.recordedSet(template)
	}
	return own
}

func (cs *confirmers) recordedSet(name unit.Name) string {
	rec, stored := cs.Records.Get(registry.UnitKey(name))
	if !stored {
		return ""
	}
	return state.Read[registry.Unit](cs.Records, rec).GetSet()
}

// confirmsFor returns the confirmers whose application uses a dataset, sorted.
func (cs *confirmers) confirmsFor(rec *registry.Dataset) (names []string) {
	isReplicated := rec.Copies >= 2 && !rec.Removed
	if len(cs.byUnit) == 0 || !isReplicated {
		return nil
	}
	setOf := cs.cachedSetOf()
	isStopping := slices.ContainsFunc(rec.Units, cs.isLeaving)
	for _, name := range rec.ConfirmsFor {
		if c, exists := cs.byUnit[unit.Name(name)]; exists && (c.leaving || isStopping) {
			names = append(names, name)
		}
	}
	needed := map[group.Application]bool{}
	seen := map[*group.Group]bool{nil: true}
	for _, volume := range rec.Volumes {
		g := cs.groups.byVolume[volume]
		if seen[g] {
			continue
		}
		seen[g] = true
		for _, name := range cs.confirmersNear(g, setOf) {
			a := cs.byUnit[name].Key()
			if _, known := needed[a]; !known {
				needed[a] = cs.needsAny(a, rec.Volumes, setOf)
			}
			if needed[a] {
				names = append(names, string(name))
			}
		}
	}
	return sortedSet(names)
}

// needsAny says whether an application's answers wait for one of a dataset's volumes.
func (cs *confirmers) needsAny(a group.Application, volumes []string, setOf group.SetOf) bool {
	return slices.ContainsFunc(volumes, func(volume string) bool {
		g := cs.groups.byVolume[volume]
		return g != nil && slices.Contains(a.Needs(g, setOf), volume)
	})
}

// isLeaving says that a unit is in no group any more, but may still write.
func (cs *confirmers) isLeaving(name string) bool {
	return !cs.Cluster.Unit(unit.Name(name)).Wanted && len(cs.Records.Unit(unit.Name(name)).Assigned) > 0
}
