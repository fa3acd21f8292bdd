package volume

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/engine/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Controller keeps the records of replicated volumes, and tells placement who holds them. Package
// replica makes the decisions.
type Controller struct {
	*state.State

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

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	return &Controller{
		State:  s,
		byName: map[string]*datasetEntry{}, byVolume: map[string]*datasetEntry{}, copies: map[registry.MachineID]int{},
		asking: map[unit.Name]bool{}, dirty: map[string]bool{}, due: map[string]time.Time{},
	}
}

// Attach implements [controller.Controller].
func (ds *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.VolumesPrefix, ds.applyVolume)
	h.Watch(registry.DatasetsPrefix, ds.apply)
	h.Watch(registry.CopiesPrefix, ds.applyReport)
	h.NeedsSync.Add(func(_ *state.Unit, is *placement.Unit) bool { return is.Options.Replication().Copies > 0 })
	h.UnitSynced.Add(ds.note)
	h.MachineChanged.Add(ds.wake)
	h.Pause.Add(ds.pause)
	h.Deadline.Add(ds.deadline)
}

func (ds *Controller) entry(name string) *datasetEntry {
	d := ds.byName[name]
	if d == nil {
		d = &datasetEntry{name: strings.Clone(name), reports: map[string]*registry.DatasetCopy{}}
		ds.byName[d.name] = d
	}
	ds.dirty[d.name] = true
	return d
}

func (ds *Controller) apply(name string, e registry.Event) {
	d := ds.entry(name)
	rec := state.ReadEvent[registry.Dataset](ds.Records, e)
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
	d.rec, d.modified = rec, state.Modified(e)
	ds.index(d, 1)
	ds.hold(d)
}

// hold tells placement where a dataset's units must be, and where they would go from there. After
// a restore that is not known, and they stay where they run.
func (ds *Controller) hold(d *datasetEntry) {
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
		ds.Cluster.HoldVolume(volume, on)
	}
}

// index adds a dataset's record to the indexes, or takes it out, and marks its units.
func (ds *Controller) index(d *datasetEntry, by int) {
	for _, volume := range d.rec.GetVolumes() {
		if ds.byVolume[volume] = d; by < 0 {
			delete(ds.byVolume, volume)
			ds.Cluster.HoldVolume(volume, nil)
		}
		for _, name := range ds.Cluster.VolumeUsers(volume) {
			if _, known := ds.Cluster.Standing(name); known {
				ds.Queue.Mark(append(ds.Cluster.Group(name), name)...)
			}
		}
	}
	for _, id := range d.rec.Machines() {
		if ds.copies[registry.MachineID(id)] += by; ds.copies[registry.MachineID(id)] == 0 {
			delete(ds.copies, registry.MachineID(id))
		}
	}
}

func (ds *Controller) applyReport(rest string, e registry.Event) {
	id, name, ok := registry.CutCopyReport(rest)
	if !ok {
		return
	}
	d := ds.entry(name)
	if r := state.ReadEvent[registry.DatasetCopy](ds.Records, e); r != nil {
		d.reports[strings.Clone(string(id))] = r
	} else {
		delete(d.reports, string(id))
	}
	ds.hold(d)
}

// note follows the units that ask for copies.
func (ds *Controller) note(u *state.Unit, is *placement.Unit) {
	_, asked := ds.asking[u.Name]
	asks := is.Wanted && is.Options.Replication().Copies > 0
	if asked && !asks {
		delete(ds.asking, u.Name)
		ds.wake()
	}
	if asks {
		ds.asking[u.Name] = true
	}
}

// wake has all datasets decided again.
func (ds *Controller) wake() {
	for name := range ds.byName {
		ds.dirty[name] = true
	}
}

// wakeListing has the datasets that list a unit decided again.
func (ds *Controller) wakeListing(name string) {
	for _, d := range ds.byName {
		if slices.Contains(d.rec.GetUnits(), name) {
			ds.dirty[d.name] = true
		}
	}
}

// volumesOf returns a unit's named volumes, with those of the .volume files that it uses.
func (ds *Controller) volumesOf(name unit.Name) (volumes []string) {
	is := ds.Cluster.Unit(name)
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
func (ds *Controller) of(name unit.Name) (found []*datasetEntry) {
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

// Moving says that the data of a unit, or of its group, is on its way to another machine, or is
// about to be.
func (ds *Controller) Moving(name unit.Name) bool {
	if len(ds.byVolume) == 0 {
		return false
	}
	for _, member := range append(ds.Cluster.Group(name), name) {
		for _, d := range ds.of(member) {
			view := &datasetView{Controller: ds, volumes: d.rec.Volumes}
			if d.rec.Successor != "" || d.rec.Copies > 1 && replica.Heir(d.rec, d.reports, view) != "" {
				return true
			}
		}
	}
	return false
}

// HandingOver names the volumes whose last writes are still on a machine that their units have left.
func (ds *Controller) HandingOver(id registry.MachineID) (volumes []string) {
	for _, d := range ds.byName {
		if d.rec.GetHolder() == string(id) && d.rec.Phase == registry.DatasetPhase_DATASET_HANDING_OVER {
			volumes = append(volumes, "volume "+d.rec.Volumes[0])
		}
	}
	return volumes
}

// Waits says why a unit's data has no holder; empty if it has one.
func (ds *Controller) Waits(name unit.Name) string {
	for _, d := range ds.of(name) {
		holder := ds.Machines.ByID[registry.MachineID(d.rec.Holder)]
		if d.rec.InElection() {
			return "volume " + d.rec.Volumes[0] + " has no holder: " + cmp.Or(d.rec.Waits, "its copies are being compared")
		} else if holder != nil && holder.Known.State == placement.Lost && d.rec.Copies > 1 && len(d.rec.Standbys) > 0 {
			return "volume " + d.rec.Volumes[0] + " has no holder: its copies are being compared"
		}
	}
	return ""
}

// Decide returns the changes of all datasets that are marked or due.
func (ds *Controller) Decide(now time.Time) (changes []state.Change) {
	epoch := ds.Identity.Epoch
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
		if c := ds.decideOne(d, cmp.Or(drafts[name], d.rec), epoch, now); len(c.Ops) > 0 {
			changes, ds.due[name] = append(changes, c), now.Add(ds.Timing.Retry) // in case it is not written
		} else if d.rec == nil && len(d.reports) == 0 {
			delete(ds.byName, name)
		}
	}
	clear(ds.dirty)
	return changes
}

// enrol returns the records that need more volumes or units, or don't exist yet. A new dataset
// begins on the machine that was given the unit.
func (ds *Controller) enrol(epoch uint64) map[string]*registry.Dataset {
	for name := range ds.dirty {
		if d := ds.byName[name]; d != nil && d.rec == nil { // see lostHolder
			for _, user := range ds.Cluster.VolumeUsers(name) {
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
		u, volumes := ds.Records.Unit(name), ds.volumesOf(name)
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
			rec := &registry.Dataset{Version: registry.RecordVersion, Holder: holder, Term: &registry.Term{Epoch: epoch, Count: uint64(u.Modified)}}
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
func (ds *Controller) assignedTo(u *state.Unit) string {
	for id, a := range u.Assigned.All() {
		if a.Live() && (a.File == u.Record.GetFile() || a.Generation >= u.Record.GetGeneration()) {
			return string(id)
		}
	}
	return ""
}

// lostHolder is a lost machine that standbys name as the holder of volumes without a record, as
// after a restore; empty: none. Their unit waits for that machine, and so would their record.
func (ds *Controller) lostHolder(volumes []string) string {
	for _, volume := range volumes {
		d := ds.byName[volume] // a dataset has the name of one of its volumes
		if d == nil || d.rec != nil {
			continue
		}
		for _, id := range slices.Sorted(maps.Keys(d.reports)) {
			r := d.reports[id]
			if m := ds.Machines.ByID[registry.MachineID(r.Holder)]; r.HasData() && m != nil && m.Known.State == placement.Lost {
				return r.Holder
			}
		}
	}
	return ""
}

// nameFor returns the name for a new record of some volumes. If machines report copies of them, as
// after a restore, it takes their name, and gives the record a term of no epoch: an election follows.
func (ds *Controller) nameFor(volumes []string, rec *registry.Dataset) (name string) {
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
func (ds *Controller) unclaimed(reported, asked []string) []string {
	return slices.DeleteFunc(slices.Clone(reported), func(volume string) bool {
		return !slices.Contains(asked, volume) && (ds.byVolume[volume] != nil || len(ds.Cluster.VolumeUsers(volume)) > 0)
	})
}

func (ds *Controller) decideOne(d *datasetEntry, rec *registry.Dataset, epoch uint64, now time.Time) (c state.Change) {
	for _, id := range slices.Sorted(maps.Keys(d.reports)) {
		if m := ds.Machines.ByID[registry.MachineID(id)]; m == nil || !m.Registered() && !m.Living {
			c.Guard(registry.MachineKey(registry.MachineID(id)), 0)
			c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(registry.CopyReportsOf(registry.MachineID(id)) + d.name)})
		}
	}
	if rec == nil {
		return c
	}
	rec = proto.CloneOf(rec)
	view := &datasetView{Controller: ds, volumes: rec.Volumes, now: now}
	wanted := ds.readDemands(rec, view)
	rec.Backup = ds.backupOrder(rec)
	next := replica.Decide(replica.State{Dataset: rec, Reports: d.reports, Epoch: epoch, Wanted: wanted, Cluster: view})
	if delete(ds.due, d.name); next.Again > 0 {
		ds.due[d.name] = now.Add(next.Again)
	}
	ds.write(d, next.Dataset, &c)
	if c.Note = "dataset changed"; next.Event != "" && len(rec.Units) > 0 {
		c.Note, c.Unit, c.Machine = "replicated volume changed its holder", unit.Name(rec.Units[0]), registry.MachineID(next.Dataset.Holder)
		c.Event = registry.EventVolume
		c.Reason = "volume " + strings.Join(rec.Volumes, ", ") + ": " + next.Event
	}
	return c
}

// readDemands puts the strictest demands of a dataset's units into its record, and says whether
// one that is fenced is to run. Without such units the copies stay, unless Copies= was taken out.
func (ds *Controller) readDemands(rec *registry.Dataset, view *datasetView) (wanted bool) {
	var asking []string
	var most unit.Replication
	view.fencing = unit.FencingLease
	for _, name := range slices.Clone(rec.Units) {
		is := ds.Cluster.Unit(unit.Name(name))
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
func (ds *Controller) write(d *datasetEntry, next *registry.Dataset, c *state.Change) {
	if next != nil {
		next.Addresses = map[string]string{}
		for _, id := range next.Standbys {
			if m := ds.Machines.ByID[registry.MachineID(id)]; m != nil {
				next.Addresses[id] = m.Record.GetAddress()
			}
		}
	}
	switch {
	case proto.Equal(next, d.rec):
		return
	case next == nil:
		c.Delete(registry.DatasetKey(d.name), d.modified)
	default:
		c.Guard(registry.DatasetKey(d.name), d.modified)
		c.Ops = append(c.Ops, next.Puts(d.name)...)
	}
	for _, id := range d.rec.Machines() {
		if !slices.Contains(next.Machines(), id) {
			c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(registry.CopyOrdersOf(registry.MachineID(id)) + d.name)})
		}
	}
	// A holder that has just returned may be writing again.
	if former := registry.MachineID(d.rec.GetHolder()); d.rec != nil && next.GetHolder() != string(former) {
		if m := ds.Machines.ByID[former]; m == nil || !m.Living {
			c.Guard(registry.AliveKey(former), 0)
		}
	}
}

// pause drops the deadlines, which only a leader can meet. The next term decides all datasets again.
func (ds *Controller) pause() {
	clear(ds.due)
	ds.wake()
}

func (ds *Controller) deadline() (next time.Time) {
	for _, at := range ds.due {
		next = state.Earlier(next, at)
	}
	return next
}

// datasetView is the cluster as one dataset's decision sees it.
type datasetView struct {
	*Controller
	volumes []string
	fencing unit.Fencing
	now     time.Time
}

func (v *datasetView) Machine(id string) replica.Machine {
	m := v.Machines.ByID[registry.MachineID(id)]
	if m == nil || m.Known.ID == "" {
		return replica.Machine{Name: registry.MachineID(id).Short(), Removed: true}
	}
	is := replica.Machine{
		Name: m.Name(), Ready: m.Known.State == placement.Ready, Drained: m.Settings.GetDrain(), Leaving: m.Known.Drained,
		Fenced:     m.Known.State == placement.Lost && m.Known.Sure >= v.fencing,
		Unattended: m.Away != nil && !m.Away.Shutdown && m.Away.ConfirmedBy == "",
	}
	if !m.Living && !m.Missing.IsZero() {
		is.Silent = v.now.Sub(m.Missing)
	}
	return is
}

func (v *datasetView) Refuses(id string) string {
	return v.Cluster.RefusesCopy(v.volumes, registry.MachineID(id))
}

func (v *datasetView) Standby(members []string) string {
	have := make([]registry.MachineID, len(members))
	for i, id := range members {
		have[i] = registry.MachineID(id)
	}
	return string(v.Cluster.StandbyFor(v.volumes, have, v.copies))
}
