package regroup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit/run"
)

// enrol adds the volumes that nothing can be writing to. A new dataset begins on the machine that
// was given a unit which asks for copies.
func (p *planner) enrol(g *group.Group) {
	for _, m := range g.Members {
		if m.Asks() {
			p.enrolOwn(g, m)
		}
	}
	datasets := p.datasetsOf(g)
	if g.Copies == 0 || len(datasets) == 0 {
		return
	}
	d := slices.MinFunc(datasets, byClaim)
	if !p.Cluster.Machine(d.Primary).Ready || !p.serving(d) {
		return
	}
	for _, volume := range without(p.unpooled(g.Volumes), d.Erased...) {
		if on, _ := p.Cluster.Volume(volume); len(on) == 0 && p.unrecorded(volume) == nil {
			p.add(d, volume)
		}
	}
}

func (p *planner) unpooled(volumes []string) []string {
	return slices.DeleteFunc(slices.Clone(volumes), func(volume string) bool { return p.byVolume[volume] != nil })
}

// enrolOwn adds the volumes of a unit that asks for copies. It does not start without them.
func (p *planner) enrolOwn(g *group.Group, m group.Member) {
	own := g.VolumesOf(m.Name)
	if len(p.unpooled(g.Volumes)) == 0 {
		return
	}
	u := p.Cluster.Unit(m.Name)
	for _, volume := range g.Volumes {
		if d := p.unrecorded(volume); d != nil && p.byVolume[volume] == nil {
			p.recreate(d, g, u)
		}
	}
	fresh := p.unpooled(own)
	here := slices.DeleteFunc(p.datasetsOf(g), func(d *Dataset) bool { return d.Primary != u.On })
	isMissing := func(volume string) bool { return p.Cluster.IsMissing(volume, u.On) }
	switch {
	case len(fresh) == 0 || u.On == "":
	case slices.ContainsFunc(fresh, isMissing): // the pool would get an empty volume in its place
	case len(here) > 0:
		if d := slices.MinFunc(here, byClaim); !d.Removed {
			p.add(d, without(fresh, d.Erased...)...)
		}
	case p.mayBeRecovered(g, fresh):
	case len(fresh) == len(own): // else it is about to follow its other volumes
		p.add(p.create(fresh[0], u.On, u.Modified), fresh...)
	}
}

// create returns a dataset without volumes, named after its first. The revision outgrows the terms
// of a dataset that had this name before.
func (p *planner) create(volume, primary string, revision registry.Revision) *Dataset {
	name := volume
	for n := 2; p.isTaken(name); n++ {
		name = fmt.Sprintf("%s-%d", volume, n)
	}
	d := p.byName[name]
	if d == nil {
		d = &Dataset{Name: name}
		p.byName[name], p.Datasets = d, append(p.Datasets, d)
	}
	d.Dataset = &registry.Dataset{Version: registry.RecordVersion, Primary: primary, Copies: 1, Term: &registry.Term{Epoch: p.Epoch, Count: uint64(revision)}}
	return d
}

func (p *planner) isTaken(name string) bool {
	d := p.byName[name]
	return p.Recorded(name) || d != nil && (d.Dataset != nil || len(d.withData()) > 0)
}

// withData returns the reports of the machines that have a copy.
func (d *Dataset) withData() (reports []*registry.DatasetReplica) {
	for _, id := range slices.Sorted(maps.Keys(d.Reports)) {
		if r := d.Reports[id]; r.HasData() {
			reports = append(reports, r)
		}
	}
	return reports
}

// unrecorded returns a dataset without a record of which machines report a volume, as after a restore.
func (p *planner) unrecorded(volume string) *Dataset {
	has := func(r *registry.DatasetReplica) bool { return slices.Contains(r.Volumes, volume) }
	for _, d := range p.Datasets {
		if d.Dataset == nil && slices.ContainsFunc(d.withData(), has) {
			return d
		}
	}
	return nil
}

// latestOfRivals is a dataset's latest primary if its units may find no machine: several report a writable
// copy, or other volumes of the group, or the primary refuses the units. Otherwise it is empty.
func (p *planner) latestOfRivals(d *Dataset, g *group.Group) string {
	rivals := slices.DeleteFunc(d.withData(), func(r *registry.DatasetReplica) bool { return r.Live == nil })
	isPlaceable := len(rivals) == 1 && !p.isScattered(g) && !p.refusesGroup(rivals[0].Primary, g)
	if len(rivals) == 0 || isPlaceable {
		return ""
	}
	return slices.MaxFunc(rivals, func(a, b *registry.DatasetReplica) int { return a.Live.Compare(b.Live) }).Primary
}

// isScattered says that several machines report volumes of a group.
func (p *planner) isScattered(g *group.Group) bool {
	var machines []string
	for _, volume := range g.Volumes {
		on, _ := p.Cluster.Volume(volume)
		machines = union(machines, on...)
	}
	return len(machines) > 1
}

// refusesGroup says that a machine answers, and can't run a group's units.
func (p *planner) refusesGroup(id string, g *group.Group) bool {
	whole := &Dataset{Dataset: &registry.Dataset{Volumes: g.Volumes}}
	return p.Cluster.Machine(id).Ready && p.Cluster.Refuses(whole, id) != ""
}

// recreate gives reported copies a record. Its term is of no epoch, so an election follows.
func (p *planner) recreate(d *Dataset, g *group.Group, u Unit) {
	rec := &registry.Dataset{Version: registry.RecordVersion, Primary: cmp.Or(u.On, p.latestOfRivals(d, g)),
		Started: true, Term: &registry.Term{Count: uint64(u.Modified)}}
	var volumes []string
	for _, r := range d.withData() {
		if rec.Primary == "" && p.Cluster.Machine(r.Primary).Lost {
			// The unit waits for that machine, and so would the record.
			rec.Primary = r.Primary
		}
		rec.Term.Count = max(rec.Term.Count, r.Term.GetCount())
		for _, volume := range p.unpooled(r.Volumes) {
			// A volume that the cluster knows in another place is not a machine's to claim.
			if _, known := p.Cluster.Volume(volume); !known && run.IsName(volume) || slices.Contains(g.Volumes, volume) {
				volumes = append(volumes, volume)
			}
		}
	}
	if rec.Primary != "" {
		d.Dataset = rec
		p.add(d, volumes...)
	}
}
