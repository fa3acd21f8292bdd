package regroup

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// Dataset is a record that Plan may change, and the reports about it.
type Dataset struct {
	*registry.Dataset // nil: there is none, or it is to be deleted
	Name              string
	Reports           map[string]*registry.DatasetReplica // by machine
	Bytes             uint64                              // of its volumes; 0: not known

	// Plan sets these.
	With    *Dataset     // that must be written in the same transaction
	Event   string       // what an operator should hear of
	Wanted  bool         // a unit that asks for a standby is to run
	Fencing unit.Fencing // that must be certain before another machine takes over

	groups   []*group.Group // that use it; the first one keeps it in a split
	isTarget bool           // volumes were joining it before this step
}

// Machine is what Plan needs to know of a machine.
type Machine struct {
	Name                 string
	Ready, Lost, Leaving bool
}

// Unit is what Plan needs to know of a unit.
type Unit struct {
	On       string // the machine that was given its present version; empty: none
	ActiveOn string // where any version of it runs
	Updating bool   // it may still use the volumes of an earlier version
	Moved    bool   // it is wanted, and uses a dataset
	Modified registry.Revision
}

// Cluster answers what Plan asks.
type Cluster interface {
	Machine(id string) Machine
	Unit(name unit.Name) Unit
	// Volume returns the machines that report a volume, and whether the cluster knows its name at all.
	Volume(name string) (on []string, known bool)
	// IsMissing says that a machine lacks the disk that has a volume outside the pool.
	IsMissing(volume, id string) bool
	// CanMove says that nothing is known to keep a dataset from moving to a machine now.
	CanMove(d *Dataset, to string) bool
	// Refuses says why the units of a dataset's groups can't all run on a machine; empty: they can.
	Refuses(d *Dataset, id string) string
	// BestMachine returns a machine on which they can; empty: there is none.
	BestMachine(d *Dataset) string
}

// State is some groups with all their datasets, and all groups and sources of these in turn.
type State struct {
	Groups []*group.Group
	// Datasets are sorted by name. They include all that have sources, unlisted volumes, no volumes or no record.
	Datasets []*Dataset
	Epoch    uint64
	Cluster  Cluster
	// Locked are the volumes that operations may still change. Such a change would miss a staged copy,
	// and only the dataset in which it was made can undo it.
	Locked []string
	// Recorded says whether there is a record of a name, also outside Datasets.
	Recorded func(name string) bool
}

type planner struct {
	State
	byName, byVolume map[string]*Dataset
	forming          map[string]*Dataset // by volume, the empty dataset that it was to join
}

// Plan changes the records of s by one step, and returns them with the new ones.
func Plan(s State) []*Dataset {
	p := &planner{State: s, byName: map[string]*Dataset{}, byVolume: map[string]*Dataset{}, forming: map[string]*Dataset{}}
	for _, d := range s.Datasets {
		p.byName[d.Name] = d
		d.isTarget = len(d.GetJoining())+len(d.GetSources()) > 0
		for _, volume := range d.GetVolumes() {
			p.byVolume[volume] = d
		}
	}
	p.each(p.afterRestore, p.repeatMerge, p.listUnlisted, p.commitStaged, p.undoSplit, p.releaseSources, p.forgetErased)
	for _, g := range s.Groups {
		p.enrol(g)
	}
	for _, g := range s.Groups {
		for _, d := range p.datasetsOf(g) {
			d.groups = append(d.groups, g)
		}
	}
	p.each(p.describe, p.findUnjoined)
	for _, g := range s.Groups {
		p.unite(g)
		p.keepTogether(g)
	}
	p.each(p.retire)
	return p.Datasets
}

// each takes all records through one step after the other.
func (p *planner) each(steps ...func(*Dataset)) {
	for _, step := range steps {
		for _, d := range p.Datasets {
			if d.Dataset != nil {
				step(d)
			}
		}
	}
}

func (p *planner) datasetsOf(g *group.Group) (found []*Dataset) {
	for _, volume := range g.Volumes {
		if d := p.byVolume[volume]; d != nil && !slices.Contains(found, d) {
			found = append(found, d)
		}
	}
	return found
}

// settled says that a dataset has a primary, and stays there.
func (p *planner) settled(d *Dataset) bool {
	return p.serving(d) && d.Successor == "" && d.MoveTo == ""
}

func (p *planner) serving(d *Dataset) bool {
	return d.Phase == registry.DatasetPhase_DATASET_SERVING && !p.restored(d) && !d.Removed
}

func (p *planner) restored(d *Dataset) bool { return d.Term.GetEpoch() < p.Epoch }

// current is a machine's report, if it knows of the present term and volumes.
func (d *Dataset) current(id string) *registry.DatasetReplica {
	if r := d.Reports[id]; r != nil && r.Term.Compare(d.Term) == 0 && slices.Equal(r.Volumes, d.Volumes) {
		return r
	}
	return nil
}

func (p *planner) add(d *Dataset, volumes ...string) {
	d.Volumes = union(d.Volumes, volumes...)
	for _, volume := range volumes {
		p.byVolume[volume] = d
	}
}

func union(list []string, more ...string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(list, more))))
}

func without(list []string, some ...string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(some, s) })
}
