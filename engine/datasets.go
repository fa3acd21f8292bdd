package engine

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// datasets keeps the records of replicated volumes, and tells placement who holds them. Package
// replica makes the decisions.
type datasets struct {
	cluster  *placement.Cluster
	records  *records
	queue    *queue
	machines *machines
	retry    time.Duration

	byName   map[string]*datasetEntry
	byVolume map[string]*datasetEntry
	copies   map[registry.MachineID]int // how many each machine is to have
	asking   map[unit.Name]bool         // wanted units with Copies=; true while their datasets are to be looked at
	dirty    map[string]bool
	due      map[string]time.Time
}

// datasetEntry is a dataset's record, and the reports about it. Either may be missing.
type datasetEntry struct {
	name     string
	rec      *registry.Dataset
	modified registry.Revision
	reports  map[string]*registry.DatasetCopy
}

func newDatasets(cluster *placement.Cluster, records *records, queue *queue, machines *machines, retry time.Duration) *datasets {
	return &datasets{
		cluster: cluster, records: records, queue: queue, machines: machines, retry: retry,
		byName: map[string]*datasetEntry{}, byVolume: map[string]*datasetEntry{}, copies: map[registry.MachineID]int{},
		asking: map[unit.Name]bool{}, dirty: map[string]bool{}, due: map[string]time.Time{},
	}
}

func (ds *datasets) entry(name string) *datasetEntry {
	d := ds.byName[name]
	if d == nil {
		d = &datasetEntry{name: strings.Clone(name), reports: map[string]*registry.DatasetCopy{}}
		ds.byName[d.name] = d
	}
	ds.dirty[d.name] = true
	return d
}

func (ds *datasets) apply(name string, e registry.Event) {
	d := ds.entry(name)
	rec := readEvent[registry.Dataset](ds.records, e)
	if !e.Deleted && len(rec.GetVolumes()) == 0 {
		return // what can't be read leaves things as they were, and the guard prevents a write
	}
	for _, name := range d.rec.GetUnits() {
		if _, asks := ds.asking[unit.Name(name)]; asks && e.Deleted {
			ds.asking[unit.Name(name)] = true
		}
	}
	for _, name := range rec.GetUnits() {
		if !slices.Contains(d.rec.GetUnits(), name) {
			ds.wakeListing(name)
		}
	}
	ds.index(d, -1)
	d.rec, d.modified = rec, modified(e)
	ds.index(d, 1)
	ds.hold(d)
}

// hold tells placement where a dataset's units must be, and where they would go from there. After
// a restore that is not known, and they stay where they run.
func (ds *datasets) hold(d *datasetEntry) {
	var on []registry.MachineID
	switch d.rec.GetPhase() {
	case registry.DatasetPhase_DATASET_RECOVERING:
	case registry.DatasetPhase_DATASET_HANDING_OVER:
		on = append(on, registry.MachineID(d.rec.Successor))
	default:
		on = append(on, registry.MachineID(d.rec.GetHolder()))
		for _, id := range d.reports[d.rec.GetHolder()].GetInSync() {
			on = append(on, registry.MachineID(id))
		}
	}
	for _, volume := range d.rec.GetVolumes() {
		ds.cluster.HoldVolume(volume, on)
	}
}

// index adds a dataset's record to the indexes, or takes it out, and marks its units.
func (ds *datasets) index(d *datasetEntry, by int) {
	for _, volume := range d.rec.GetVolumes() {
		if ds.byVolume[volume] = d; by < 0 {
			delete(ds.byVolume, volume)
			ds.cluster.HoldVolume(volume, nil)
		}
		for _, name := range ds.cluster.VolumeUsers(volume) {
			if _, known := ds.cluster.Standing(name); known {
				ds.queue.mark(append(ds.cluster.Group(name), name)...)
			}
		}
	}
	for _, id := range d.rec.Machines() {
		if ds.copies[registry.MachineID(id)] += by; ds.copies[registry.MachineID(id)] == 0 {
			delete(ds.copies, registry.MachineID(id))
		}
	}
}

func (ds *datasets) applyReport(rest string, e registry.Event) {
	id, name, ok := registry.CutCopyReport(rest)
	if !ok {
		return
	}
	d := ds.entry(name)
	if r := readEvent[registry.DatasetCopy](ds.records, e); r != nil {
		d.reports[strings.Clone(string(id))] = r
	} else {
		delete(d.reports, string(id))
	}
	ds.hold(d)
}

// note follows the units that ask for copies.
func (ds *datasets) note(u *unitEntry, is *placement.Unit) {
	_, asked := ds.asking[u.name]
	asks := is.Wanted && is.Options.Replication().Copies > 0
	if asked && !asks {
		delete(ds.asking, u.name)
		ds.wake()
	}
	if asks {
		ds.asking[u.name] = true
	}
}

// wake has all datasets decided again.
func (ds *datasets) wake() {
	for name := range ds.byName {
		ds.dirty[name] = true
	}
}

// wakeListing has the datasets that list a unit decided again.
func (ds *datasets) wakeListing(name string) {
	for _, d := range ds.byName {
		if slices.Contains(d.rec.GetUnits(), name) {
			ds.dirty[d.name] = true
		}
	}
}

// volumesOf returns a unit's named volumes, with those of the .volume files that it uses.
func (ds *datasets) volumesOf(name unit.Name) (volumes []string) {
	is := ds.cluster.Unit(name)
	for _, written := range is.Volumes {
		if volume, _ := name.Expand(written); !unit.IsDirectory(volume) {
			volumes = append(volumes, volume)
		}
	}
	for _, other := range is.Requires {
		if other = name.Companion(other); unit.MakesVolume(other) && !unit.MakesVolume(name) {
			volumes = append(volumes, ds.volumesOf(other)...)
		}
	}
	return volumes
}

// of returns the datasets that a unit uses.
func (ds *datasets) of(name unit.Name) (found []*datasetEntry) {
	if len(ds.byVolume) == 0 {
		return nil
	}
	for _, volume := range ds.volumesOf(name) {
		if d := ds.byVolume[volume]; d != nil && !slices.Contains(found, d) {
			found = append(found, d)
		}
	}
	return found
}

// moving says that the data of a unit, or of its group, is on its way to another machine, or is
// about to be.
func (ds *datasets) moving(name unit.Name) bool {
	if len(ds.byVolume) == 0 {
		return false
	}
	for _, member := range append(ds.cluster.Group(name), name) {
		for _, d := range ds.of(member) {
			view := &datasetView{datasets: ds, volumes: d.rec.Volumes}
			if d.rec.Successor != "" || d.rec.Copies > 1 && replica.Heir(d.rec, d.reports, view) != "" {
				return true
			}
		}
	}
	return false
}

// handingOver names the volumes whose last writes are still on a machine that their units have left.
func (ds *datasets) handingOver(id registry.MachineID) (volumes []string) {
	for _, d := range ds.byName {
		if d.rec.GetHolder() == string(id) && d.rec.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
			volumes = append(volumes, "volume "+d.rec.Volumes[0])
		}
	}
	return volumes
}

// waits says why a unit's data has no holder; empty if it has one.
func (ds *datasets) waits(name unit.Name) string {
	for _, d := range ds.of(name) {
		holder := ds.machines.byID[registry.MachineID(d.rec.Holder)]
		if d.rec.InElection() {
			return "volume " + d.rec.Volumes[0] + " has no holder: " + cmp.Or(d.rec.Waits, "its copies are being compared")
		} else if holder != nil && holder.known.State == placement.Lost && d.rec.Copies > 1 && len(d.rec.Standbys) > 0 {
			return "volume " + d.rec.Volumes[0] + " has no holder: its copies are being compared"
		}
	}
	return ""
}

// decide returns the changes of all datasets that are marked or due.
func (ds *datasets) decide(epoch uint64, now time.Time) (changes []change) {
	for name, at := range ds.due {
		if !now.Before(at) {
			ds.dirty[name] = true
			delete(ds.due, name)
		}
	}
	drafts := ds.enrol(epoch)
	for _, name := range slices.Sorted(maps.Keys(ds.dirty)) {
		d := ds.byName[name]
		if d == nil {
			continue
		}
		if c := ds.decideOne(d, cmp.Or(drafts[name], d.rec), epoch, now); len(c.ops) > 0 {
			changes, ds.due[name] = append(changes, c), now.Add(ds.retry) // in case it is not written
		} else if d.rec == nil && len(d.reports) == 0 {
			delete(ds.byName, name)
		}
	}
	clear(ds.dirty)
	return changes
}

// enrol returns the records that need more volumes or units, or don't exist yet. A new dataset
// begins on the machine that was given the unit.
func (ds *datasets) enrol(epoch uint64) map[string]*registry.Dataset {
	for name := range ds.dirty {
		if d := ds.byName[name]; d != nil && d.rec == nil { // see lostHolder
			for _, user := range ds.cluster.VolumeUsers(name) {
				if _, asks := ds.asking[user]; asks {
					ds.asking[user] = true
				}
			}
		}
	}
	var marked []unit.Name
	for name, is := range ds.asking {
		if is {
			marked, ds.asking[name] = append(marked, name), false
		}
	}
	slices.Sort(marked)
	drafts, drafted := map[string]*registry.Dataset{}, map[string]*datasetEntry{}
	for _, name := range marked {
		u, volumes := ds.records.unit(name), ds.volumesOf(name)
		var d *datasetEntry
		var fresh []string
		for _, volume := range volumes {
			if has := cmp.Or(ds.byVolume[volume], drafted[volume]); has == nil {
				fresh = append(fresh, volume)
			} else {
				d, ds.dirty[has.name] = cmp.Or(d, has), true
			}
		}
		holder := ds.assignedTo(u)
		if d == nil && holder == "" {
			holder = ds.lostHolder(fresh)
		}
		if d == nil && (len(fresh) == 0 || holder == "") {
			continue
		}
		if d == nil {
			// Revisions outgrow the terms of a dataset that had this name before.
			rec := &registry.Dataset{Version: registry.RecordVersion, Holder: holder, Term: &registry.Term{Epoch: epoch, Count: uint64(u.modified)}}
			if d = ds.entry(ds.nameFor(fresh, rec)); d.rec == nil && drafts[d.name] == nil { // else the volumes rejoin it
				drafts[d.name] = rec
			}
		}
		next := cmp.Or(drafts[d.name], proto.CloneOf(d.rec))
		if holder == next.Holder { // a volume's data is on the unit's machine
			for _, volume := range fresh {
				drafted[volume] = d
			}
			next.Volumes = sortedSet(append(next.Volumes, fresh...))
		}
		next.Units, drafts[d.name] = sortedSet(append(next.Units, string(name))), next
	}
	return drafts
}

func sortedSet(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// assignedTo is the machine that was given a unit's present version; empty: none.
func (ds *datasets) assignedTo(u *unitEntry) string {
	for id, a := range u.assigned.all() {
		if a.live() && (a.File == u.rec.GetFile() || a.Generation >= u.rec.GetGeneration()) {
			return string(id)
		}
	}
	return ""
}

// lostHolder is a lost machine that standbys name as the holder of volumes without a record, as
// after a restore; empty: none. Their unit waits for that machine, and so would their record.
func (ds *datasets) lostHolder(volumes []string) string {
	for _, volume := range volumes {
		d := ds.byName[volume] // a dataset has the name of one of its volumes
		if d == nil || d.rec != nil {
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(d.reports)) {
			r := d.reports[id]
			if m := ds.machines.byID[registry.MachineID(r.Holder)]; r.HasData() && m != nil && m.known.State == placement.Lost {
				return r.Holder
			}
		}
	}
	return ""
}

// nameFor returns the name for a new record of some volumes. If machines report copies of them, as
// after a restore, it takes their name, and gives the record a term of no epoch: an election follows.
func (ds *datasets) nameFor(volumes []string, rec *registry.Dataset) (name string) {
	for _, known := range slices.Sorted(maps.Keys(ds.byName)) {
		d := ds.byName[known]
		for _, r := range d.reports {
			if d.rec == nil && r.HasData() && slices.ContainsFunc(r.Volumes, func(v string) bool { return slices.Contains(volumes, v) }) {
				name, rec.Started, rec.Term = known, true, &registry.Term{Count: max(rec.Term.Count, r.Term.GetCount())}
				rec.Volumes = sortedSet(append(rec.Volumes, ds.unclaimed(r.Volumes, volumes)...))
			}
		}
	}
	return cmp.Or(name, volumes[0])
}

// unclaimed returns those of a report's volumes that come along with the asked ones. A volume that
// the cluster knows in another place is not a machine's to claim.
func (ds *datasets) unclaimed(reported, asked []string) []string {
	return slices.DeleteFunc(slices.Clone(reported), func(volume string) bool {
		return !slices.Contains(asked, volume) && (ds.byVolume[volume] != nil || len(ds.cluster.VolumeUsers(volume)) > 0)
	})
}

func (ds *datasets) decideOne(d *datasetEntry, rec *registry.Dataset, epoch uint64, now time.Time) (c change) {
	for _, id := range slices.Sorted(maps.Keys(d.reports)) {
		if m := ds.machines.byID[registry.MachineID(id)]; m == nil || !m.registered() && !m.living {
			c.guard(registry.MachineKey(registry.MachineID(id)), 0)
			c.ops = append(c.ops, registry.Op{Delete: registry.Single(registry.CopyReportsOf(registry.MachineID(id)) + d.name)})
		}
	}
	if rec == nil {
		return c
	}
	rec = proto.CloneOf(rec)
	view := &datasetView{datasets: ds, volumes: rec.Volumes, now: now}
	wanted := ds.readDemands(rec, view)
	rec.Backup = ds.backupOrder(rec)
	next := replica.Decide(replica.State{Dataset: rec, Reports: d.reports, Epoch: epoch, Wanted: wanted, Cluster: view})
	if delete(ds.due, d.name); next.Again > 0 {
		ds.due[d.name] = now.Add(next.Again)
	}
	ds.write(d, next.Dataset, &c)
	if c.note = "dataset changed"; next.Event != "" && len(rec.Units) > 0 {
		c.note, c.unit, c.machine = noteDatasetMoved, unit.Name(rec.Units[0]), registry.MachineID(next.Dataset.Holder)
		c.reason = "volume " + strings.Join(rec.Volumes, ", ") + ": " + next.Event
	}
	return c
}

// readDemands puts the strictest demands of a dataset's units into its record, and says whether
// one that is fenced is to run. Without such units the copies stay, unless Copies= was taken out.
func (ds *datasets) readDemands(rec *registry.Dataset, view *datasetView) (wanted bool) {
	var asking []string
	var most unit.Replication
	view.fencing = unit.FencingLease
	for _, name := range slices.Clone(rec.Units) {
		is := ds.cluster.Unit(unit.Name(name))
		uses := slices.ContainsFunc(ds.volumesOf(is.Name), func(volume string) bool { return slices.Contains(rec.Volumes, volume) })
		switch asks := is.Options.Replication(); {
		case is.Wanted && !uses && len(ds.of(is.Name)) > 0:
			// It has other volumes now, and no standby of a dataset that lists it would start it.
			rec.Units = slices.DeleteFunc(rec.Units, func(other string) bool { return other == name })
		case !is.Wanted || !uses:
		case asks.Copies == 0:
			rec.Copies, rec.Unwanted = 1, true
		default:
			asking, view.fencing = append(asking, name), max(view.fencing, is.Options.Fencing)
			most = unit.Replication{Copies: max(most.Copies, asks.Copies), MaxLoss: min(cmp.Or(most.MaxLoss, asks.MaxLoss), asks.MaxLoss)}
		}
	}
	if len(asking) > 0 {
		rec.Units, rec.Copies, rec.MaxLossMs, rec.Unwanted = asking, uint32(most.Copies), most.MaxLoss.Milliseconds(), false
	}
	return most.Copies > 1
}

// write adds to a change what turns a dataset's record and orders into next.
func (ds *datasets) write(d *datasetEntry, next *registry.Dataset, c *change) {
	if next != nil {
		next.Addresses = map[string]string{}
		for _, id := range next.Standbys {
			if m := ds.machines.byID[registry.MachineID(id)]; m != nil {
				next.Addresses[id] = m.rec.GetAddress()
			}
		}
	}
	switch {
	case proto.Equal(next, d.rec):
		return
	case next == nil:
		c.delete(registry.DatasetKey(d.name), d.modified)
	default:
		c.guard(registry.DatasetKey(d.name), d.modified)
		c.ops = append(c.ops, next.Puts(d.name)...)
	}
	for _, id := range d.rec.Machines() {
		if !slices.Contains(next.Machines(), id) {
			c.ops = append(c.ops, registry.Op{Delete: registry.Single(registry.CopyOrdersOf(registry.MachineID(id)) + d.name)})
		}
	}
	// A holder that has just returned may be writing again.
	if former := registry.MachineID(d.rec.GetHolder()); d.rec != nil && next.GetHolder() != string(former) {
		if m := ds.machines.byID[former]; m == nil || !m.living {
			c.guard(registry.AliveKey(former), 0)
		}
	}
}

// pause drops the deadlines, which only a leader can meet. The next term decides all datasets again.
func (ds *datasets) pause() {
	clear(ds.due)
	ds.wake()
}

func (ds *datasets) deadline() (next time.Time) {
	for _, at := range ds.due {
		next = earlier(next, at)
	}
	return next
}

// datasetView is the cluster as one dataset's decision sees it.
type datasetView struct {
	*datasets
	volumes []string
	fencing unit.Fencing
	now     time.Time
}

func (v *datasetView) Machine(id string) replica.Machine {
	m := v.machines.byID[registry.MachineID(id)]
	if m == nil || m.known.ID == "" {
		return replica.Machine{Name: registry.MachineID(id).Short(), Removed: true}
	}
	is := replica.Machine{
		Name: m.name(), Ready: m.known.State == placement.Ready, Drained: m.settings.GetDrain(), Leaving: m.known.Drained,
		Fenced:     m.known.State == placement.Lost && m.known.Sure >= v.fencing,
		Unattended: m.away != nil && !m.away.Shutdown && m.away.ConfirmedBy == "",
	}
	if !m.living && !m.missing.IsZero() {
		is.Silent = v.now.Sub(m.missing)
	}
	return is
}

func (v *datasetView) Refuses(id string) string {
	return v.cluster.RefusesCopy(v.volumes, registry.MachineID(id))
}

func (v *datasetView) Standby(members []string) string {
	have := make([]registry.MachineID, len(members))
	for i, id := range members {
		have[i] = registry.MachineID(id)
	}
	return string(v.cluster.StandbyFor(v.volumes, have, v.copies))
}
