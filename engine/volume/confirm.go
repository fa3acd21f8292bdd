package volume

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// confirmer is a unit whose newest file has confirm=.
type confirmer struct {
	group.Application
	file    string
	inForce bool // it runs, or is about to: a unit that was only submitted moves no data
	leaving bool // it is in no group any more, but may still finish requests
}

// mayConfirm parses nothing, since it is asked of every unit.
func (ds *Controller) mayConfirm(u *state.Unit, _ *placement.Unit) bool {
	if !ds.Files.AnyConfirms {
		return false
	}
	f := ds.Files.ByHash[unit.Hash(u.Record.GetFile())]
	return f != nil && f.Confirms
}

// noteConfirmer follows the units that have the option, and has all datasets decided when they change.
func (ds *Controller) noteConfirmer(u *state.Unit, is *placement.Unit) {
	if !ds.Files.AnyConfirms {
		return
	}
	if u.Name.IsTemplate() { // the instances that scale has added are in its set
		ds.markInstances(u.Name)
		for name, c := range ds.confirmers {
			if name.HasTemplate(u.Name) {
				c.Set = ds.setOf(name)
				ds.setConfirmer(name, c)
			}
		}
		return
	}
	c := ds.readOption(u, is)
	if c.file != "" {
		c.Set = ds.setOf(u.Name)
		c.leaving = !is.Wanted && len(u.Assigned) > 0
		isPrepared := u.Record.Release != nil && u.Record.Release.Stage == registry.ReleaseStage_STAGE_PREPARED
		c.inForce = is.Wanted || c.leaving || isPrepared
	}
	ds.setConfirmer(u.Name, c)
}

// readOption reads the unit's newest file, which placement doesn't have during a rollout.
func (ds *Controller) readOption(u *state.Unit, is *placement.Unit) confirmer {
	if !ds.mayConfirm(u, is) {
		return confirmer{}
	}
	if known := ds.confirmers[u.Name]; known.file == u.Record.File {
		return known
	}
	asks, _ := ds.Files.DemandsOf(u, unit.Hash(u.Record.File), *is) // a bad file asks nothing
	routing := asks.Options.Routing()
	if !routing.Confirms() {
		return confirmer{}
	}
	return confirmer{file: u.Record.File, Application: group.ApplicationOf(u.Name, "", routing)}
}

func (ds *Controller) confirmsAlways(name string) bool { return ds.confirmers[unit.Name(name)].Always }

// setConfirmer takes the zero value for a unit without the option.
func (ds *Controller) setConfirmer(name unit.Name, c confirmer) {
	if ds.confirmers[name] == c {
		return
	}
	ds.countUniter(c, 1)
	ds.countUniter(ds.confirmers[name], -1)
	if delete(ds.confirmers, name); c != (confirmer{}) {
		ds.confirmers[name] = c
	}
	ds.wake()
}

// setOf returns a unit's own set, or else its template's.
func (ds *Controller) setOf(name unit.Name) string {
	own := ds.recordedSet(name)
	if template, ok := name.Template(); ok && own == "" {
		return ds.recordedSet(template)
	}
	return own
}

func (ds *Controller) recordedSet(name unit.Name) string {
	rec, stored := ds.Records.Get(registry.UnitKey(name))
	if !stored {
		return ""
	}
	return state.Read[registry.Unit](ds.Records, rec).GetSet()
}

// confirmsFor returns the units with the option whose application uses a dataset, sorted.
func (ds *Controller) confirmsFor(rec *registry.Dataset) (names []string) {
	isReplicated := rec.Copies >= 2 && !rec.Removed
	if len(ds.confirmers) == 0 || !isReplicated {
		return nil
	}
	setOf := ds.cachedSetOf()
	needed := map[group.Application]bool{}
	isStopping := slices.ContainsFunc(rec.Units, ds.isLeaving)
	for name, c := range ds.confirmers {
		if _, known := needed[c.Key()]; !known {
			needed[c.Key()] = ds.needsAny(c.Application, rec.Volumes, setOf)
		}
		stays := (c.leaving || isStopping) && slices.Contains(rec.ConfirmsFor, string(name))
		if stays || needed[c.Key()] {
			names = append(names, string(name))
		}
	}
	slices.Sort(names)
	return names
}

// needsAny says whether an application's answers wait for one of a dataset's volumes.
func (ds *Controller) needsAny(a group.Application, volumes []string, setOf group.SetOf) bool {
	return slices.ContainsFunc(volumes, func(volume string) bool {
		g := ds.groups.byVolume[volume]
		return g != nil && slices.Contains(a.Needs(g, setOf), volume)
	})
}

// isLeaving says that a unit is in no group any more, but may still write.
func (ds *Controller) isLeaving(name string) bool {
	return !ds.Cluster.Unit(unit.Name(name)).Wanted && len(ds.Records.Unit(unit.Name(name)).Assigned) > 0
}
