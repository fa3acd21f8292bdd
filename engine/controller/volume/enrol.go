package volume

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/engine/controller/volume/regroup"
	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"google.golang.org/protobuf/proto"
)

// enrol returns the drafts of the marked datasets, and of all that a change of their groups concerns.
func (ds *Controller) enrol(epoch uint64) []*regroup.Dataset {
	ds.findGroups()
	if len(ds.dirty)+len(ds.groups.dirty) == 0 {
		return nil
	}
	c := closure{Controller: ds, names: map[string]bool{}, found: map[*group.Group]bool{}}
	for g := range ds.groups.dirty {
		c.addGroup(g)
	}
	clear(ds.groups.dirty)
	for name, d := range ds.byName {
		if ds.dirty[name] || len(d.rec.GetVolumes()) == 0 || len(d.rec.Sources)+len(d.unlisted()) > 0 {
			c.addDataset(d)
		}
	}
	s := regroup.State{Epoch: epoch, Cluster: groupView{ds}}
	s.Locked = slices.Concat(slices.Collect(maps.Values(ds.local.locked))...)
	s.Recorded = func(name string) bool { return ds.byName[name] != nil && ds.byName[name].rec != nil }
	s.Groups = slices.SortedFunc(maps.Keys(c.found), func(a, b *group.Group) int { return slices.Compare(a.Volumes, b.Volumes) })
	for _, name := range slices.Sorted(maps.Keys(c.names)) {
		d := ds.byName[name]
		draft := &regroup.Dataset{Dataset: proto.CloneOf(d.rec), Name: name, Reports: d.reports}
		draft.Bytes = ds.Cluster.VolumeBytes(registry.MachineID(d.rec.GetPrimary()), d.rec.GetVolumes())
		s.Datasets = append(s.Datasets, draft)
	}
	return regroup.Plan(s)
}

// unlisted are the volumes that the primary's copy has, and the record lacks. Until a restored record
// has a primary again, all copies count.
func (d *datasetEntry) unlisted() (volumes []string) {
	if d.rec.GetPhase() != registry.DatasetPhase_DATASET_RECOVERING {
		return d.reports[d.rec.GetPrimary()].GetUnlisted()
	}
	for _, r := range d.reports {
		volumes = slices.Concat(volumes, r.Volumes, r.Unlisted)
	}
	return slices.DeleteFunc(volumes, func(volume string) bool { return slices.Contains(d.rec.Volumes, volume) })
}

// closure collects datasets and groups that must be decided together.
type closure struct {
	*Controller
	names map[string]bool
	found map[*group.Group]bool
}

func (c closure) addGroup(g *group.Group) {
	if g == nil || c.found[g] {
		return
	}
	c.found[g] = true
	for _, d := range c.having(g.Volumes) {
		c.addDataset(d)
	}
}

func (c closure) addDataset(d *datasetEntry) {
	if d == nil || c.names[d.name] {
		return
	}
	c.names[d.name] = true
	volumes := slices.Concat(d.rec.GetVolumes(), d.rec.GetJoining(), d.unlisted())
	if d.rec == nil {
		for _, r := range d.reports {
			volumes = append(volumes, r.Volumes...)
		}
	}
	for _, volume := range volumes {
		c.addGroup(c.groups.byVolume[volume])
		c.addDataset(c.byVolume[volume])
	}
	for _, source := range d.rec.GetSources() {
		c.addDataset(c.byName[source])
	}
}

// groupView is the cluster as package regroup sees it.
type groupView struct{ *Controller }

func (v groupView) Machine(id string) regroup.Machine {
	m := v.Machines.ByID[registry.MachineID(id)]
	if m == nil || m.Known.ID == "" {
		return regroup.Machine{}
	}
	return regroup.Machine{
		Name: m.Name(), Ready: m.Known.State == placement.Ready, Lost: m.Known.State == placement.Lost, Leaving: m.Known.Drained,
	}
}

func (v groupView) CanMove(d *regroup.Dataset, to string) bool {
	view := &datasetView{Controller: v.Controller, volumes: v.groups.withGroups(d.Volumes)}
	return replica.CanMove(d.Dataset, to, d.Reports, view)
}

func (v groupView) Refuses(d *regroup.Dataset, id string) string {
	return v.Cluster.RefusesUnion(v.groups.withGroups(d.Volumes), registry.MachineID(id))
}

func (v groupView) BestMachine(d *regroup.Dataset) string {
	return string(v.Cluster.StandbyFor(v.groups.withGroups(d.Volumes), nil, v.copies))
}

func (v groupView) Unit(name unit.Name) regroup.Unit {
	u, is := v.Records.Unit(name), v.Cluster.Unit(name)
	to := regroup.Unit{Updating: is.Updating, Moved: len(v.of(name)) > 0, Modified: u.Modified}
	for id, a := range u.Assigned.All() {
		if !a.Live() {
			continue
		}
		if to.On == "" && (a.File == u.Record.GetFile() || a.Generation >= u.Record.GetGeneration()) {
			to.On = string(id)
		}
		if active := u.Observed.At(id).GetActive(); !slices.Contains([]string{"", "inactive", "failed"}, active) {
			to.ActiveOn = string(id)
		}
	}
	return to
}

func (v groupView) IsMissing(volume, id string) bool {
	return v.Cluster.IsMissing(volume, registry.MachineID(id))
}

func (v groupView) Volume(name string) (on []string, known bool) {
	return v.Cluster.VolumeOn(name), len(v.Cluster.VolumeUsers(name)) > 0
}
