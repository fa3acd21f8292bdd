package volume

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller"
	"github.com/clusterd/clusterd/engine/controller/volume/regroup"
	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// Controller keeps the records of replicated volumes, and tells placement who holds them. Package
// replica makes the decisions.
type Controller struct {
	*state.State

	groups     groups
	confirmers confirmers
	local      localVolumes

	byName    map[string]*datasetEntry
	byVolume  map[string]*datasetEntry
	copies    map[registry.MachineID]int // how many each machine is to have
	dirty     map[string]bool
	due       map[string]time.Time
	discarded map[string]discarded // by volume

	rejudgeAt time.Time // zero: nothing has happened since all datasets were judged
	stopping  []string  // the volumes that are being handed over, of those decided in this pass
}

// datasetEntry is a dataset's record, and the reports about it. Either may be missing.
type datasetEntry struct {
	name      string
	rec       *registry.Dataset
	modified  registry.Revision
	reports   map[string]*registry.DatasetReplica
	readiness readiness
	barrier   uint64 // the highest that AskBarrier was given

	kept   string // why its units must not stop for a drain now
	wanted bool   // one of its units is to run
}

// New returns the controller for a state that has no records yet.
func New(s *state.State) *Controller {
	ds := &Controller{
		State:     s,
		byName:    map[string]*datasetEntry{},
		byVolume:  map[string]*datasetEntry{},
		copies:    map[registry.MachineID]int{},
		dirty:     map[string]bool{},
		due:       map[string]time.Time{},
		discarded: map[string]discarded{},
	}
	ds.groups = groups{
		byUnit:   map[unit.Name]*group.Group{},
		byVolume: map[string]*group.Group{},
		dirty:    map[*group.Group]bool{},
	}
	ds.confirmers = confirmers{
		State:        s,
		groups:       &ds.groups,
		wakeDatasets: ds.wake,
		byUnit:       map[unit.Name]confirmer{},
		byReach:      map[reach]map[unit.Name]bool{},
		uniters:      map[group.Application]int{},
	}
	ds.local = localVolumes{
		State:    s,
		groups:   &ds.groups,
		moves:    map[string]*registry.Operation{},
		locked:   map[string][]string{},
		carriers: map[unit.Name][2]registry.MachineID{},
	}
	return ds
}

// Attach implements [controller.Controller].
func (ds *Controller) Attach(h *controller.Hooks) {
	h.Watch(registry.VolumesPrefix, ds.local.applyVolume)
	h.Watch(registry.LossesPrefix, ds.local.applyLoss)
	h.Watch(registry.VolumeSeriesPrefix, ds.local.applySeries)
	h.Watch(registry.OperationsPrefix, ds.local.applyOperation)
	h.Watch(registry.DatasetsPrefix, ds.apply)
	h.Watch(registry.CopiesPrefix, ds.applyReport)
	h.Watch(registry.DiscardedPrefix, ds.applyDiscarded)
	h.NeedsSync.Add(func(_ *state.Unit, is *placement.Unit) bool { return is.Options.Replication().Copies > 0 })
	h.NeedsSync.Add(ds.confirmers.mayConfirm)
	h.UnitLoaded.Add(ds.noteLoaded)
	h.UnitSynced.Add(ds.note)
	h.UnitSynced.Add(ds.confirmers.noteConfirmer)
	h.AfterSync.Add(ds.findGroups)
	h.UnitAssigned.Add(ds.noteAssigned)
	h.DescribeMachine.Add(ds.describeLost)
	h.DescribeMachine.Add(ds.describeDismissed)
	h.MachineChanged.Add(ds.wake)
	h.Pause.Add(ds.pause)
	h.Deadline.Add(ds.deadline)
}

func (ds *Controller) entry(name string) *datasetEntry {
	d := ds.byName[name]
	if d == nil {
		d = &datasetEntry{name: strings.Clone(name), reports: map[string]*registry.DatasetReplica{}}
		ds.byName[d.name] = d
	}
	ds.dirty[d.name] = true
	return d
}

func (ds *Controller) apply(name string, e registry.Event) {
	d := ds.entry(name)
	rec := state.ReadEvent[registry.Dataset](ds.Records, e)
	if !e.Deleted && rec.GetPrimary() == "" {
		return // what can't be read leaves things as they were, and the guard prevents a write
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
		on = append(on, registry.MachineID(d.rec.GetPrimary()))
		for _, id := range ds.successors(d) {
			on = append(on, registry.MachineID(id))
		}
	}
	for _, volume := range slices.Concat(d.rec.GetVolumes(), d.rec.GetPortable()) {
		ds.Cluster.HoldVolume(volume, on)
	}
	ds.offerRestore(d.rec)
}

// index adds a dataset's record to the indexes, or takes it out, and marks its units.
func (ds *Controller) index(d *datasetEntry, by int) {
	ds.markDismissed(d.rec)
	for _, volume := range d.rec.GetPortable() {
		ds.Cluster.HoldVolume(volume, nil)
	}
	for _, volume := range d.rec.GetVolumes() {
		if by > 0 {
			ds.byVolume[volume] = d
			ds.Cluster.SetFailsOver(volume, d.rec.Copies > 1)
		} else if ds.byVolume[volume] == d { // else it has just joined another
			delete(ds.byVolume, volume)
			ds.Cluster.SetFailsOver(volume, false)
			ds.Cluster.HoldVolume(volume, nil)
		}
		for _, id := range d.rec.Standbys {
			ds.Cluster.SetStandby(registry.MachineID(id), volume, by > 0)
		}
		ds.Cluster.AdmitBack(volume, registry.MachineID(d.rec.Primary), by > 0 && d.rec.Stayed)
		markUsers(ds.State, volume)
	}
	for _, id := range d.rec.Machines() {
		if ds.copies[registry.MachineID(id)] += by; ds.copies[registry.MachineID(id)] == 0 {
			delete(ds.copies, registry.MachineID(id))
		}
	}
}

func (ds *Controller) applyReport(rest string, e registry.Event) {
	id, name, ok := registry.CutReplicaReport(rest)
	if !ok {
		return
	}
	d := ds.entry(name)
	if r := state.ReadEvent[registry.DatasetReplica](ds.Records, e); r != nil {
		d.reports[strings.Clone(string(id))] = r
	} else {
		delete(d.reports, string(id))
	}
	ds.hold(d)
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

// Decide returns the changes of all datasets that are marked or due.
func (ds *Controller) Decide(now time.Time) (changes []state.Change) {
	epoch := ds.Identity.Epoch
	ds.rejudge(now)
	for name, at := range ds.due {
		if !now.Before(at) {
			ds.dirty[name] = true
			delete(ds.due, name)
		}
	}
	drafts := ds.enrol(epoch)
	for _, draft := range drafts {
		ds.entry(draft.Name)
	}
	for _, draft := range drafts {
		if draft.With != nil && draft.With.Name < draft.Name {
			continue // it is written with that one
		}
		d := ds.byName[draft.Name]
		c := ds.decideOne(d, draft, epoch, now)
		if draft.With != nil {
			c = together(c, ds.decideOne(ds.byName[draft.With.Name], draft.With, epoch, now))
		}
		if len(c.Ops) > 0 {
			changes, ds.due[d.name] = append(changes, c), now.Add(ds.Timing.Retry) // in case it is not written
			for _, volume := range slices.Concat(draft.GetVolumes(), draft.GetJoining()) {
				ds.groups.wakeGroupOf(volume) // a new record is found only through its group
			}
		} else if d.rec == nil && len(d.reports) == 0 {
			delete(ds.byName, d.name)
		}
	}
	clear(ds.dirty)
	ds.stopping = nil
	return changes
}

// together makes one transaction of two changes.
func together(a, b state.Change) state.Change {
	if a.Event == "" {
		a, b = b, a
	}
	a.Preconditions, a.Ops = append(a.Preconditions, b.Preconditions...), append(a.Ops, b.Ops...)
	return a
}

func (ds *Controller) decideOne(d *datasetEntry, draft *regroup.Dataset, epoch uint64, now time.Time) (c state.Change) {
	for _, id := range slices.Sorted(maps.Keys(d.reports)) {
		if m := ds.Machines.ByID[registry.MachineID(id)]; m == nil || !m.Registered() && !m.Living {
			c.Require(registry.MachineKey(registry.MachineID(id)), 0)
			c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(registry.ReplicaReportsOf(registry.MachineID(id)) +
				d.name)})
		}
	}
	rec := draft.Dataset
	if len(rec.GetVolumes()) == 0 && !rec.GetRemoved() {
		c.Note = "dataset changed"
		ds.write(d, rec, &c)
		return c
	}
	rec.BarrierAsked = max(rec.BarrierAsked, d.barrier)
	ds.confirmers.describeConfirmers(rec)
	view := &datasetView{Controller: ds, volumes: ds.groups.withGroups(rec.Volumes), now: now}
	view.fencing = draft.Fencing
	d.wanted = draft.Wanted
	ds.judgeKept(d, view)
	next := ds.judge(d, replica.State{
		Dataset: rec, Reports: d.reports, Epoch: epoch, Wanted: draft.Wanted, Cluster: view, Kept: d.kept != "",
		Manual: draft.Fencing == unit.FencingManual, Granted: ds.grantedUnits(rec), PartlyStopped: ds.isPartlyStopped(rec),
		HasMaxLoss: ds.hasMaxLoss(rec), Beside: ds.confirmedBeside(d),
	}, now)
	if delete(ds.due, d.name); next.Again > 0 {
		ds.due[d.name] = now.Add(next.Again)
	}
	ds.followKept(d, next.Dataset, now)
	ds.followBackups(d, next.Dataset, now, &c)
	ds.write(d, next.Dataset, &c)
	next.Event = cmp.Or(next.Event, draft.Event)
	units := slices.Concat(rec.Units, rec.Users)
	if c.Note = "dataset changed"; next.Event != "" && len(units) > 0 {
		c.Note = "replicated volume changed"
		c.Unit = unit.Name(units[0])
		c.Machine = registry.MachineID(next.Dataset.Primary)
		if next.Dataset.Primary != rec.Primary {
			c.Leaves = registry.MachineID(rec.Primary)
		}
		c.Event = registry.EventVolume
		c.Reason = "volume " + strings.Join(rec.Volumes, ", ") + ": " + next.Event
	}
	return c
}

// write adds to a change what turns a dataset's record and orders into next.
func (ds *Controller) write(d *datasetEntry, next *registry.Dataset, c *state.Change) {
	if next != nil {
		next.Addresses = map[string]string{}
		// The primary tells dropped machines which snapshots it has. The ingress asks the primary for
		// confirmations.
		for _, id := range next.Machines() {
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
		c.Require(registry.DatasetKey(d.name), d.modified)
		c.Ops = append(c.Ops, next.Puts(d.name)...)
	}
	for _, id := range d.rec.Machines() {
		if !slices.Contains(next.Machines(), id) {
			c.Ops = append(c.Ops, registry.Op{Delete: registry.Single(registry.ReplicaOrdersOf(registry.MachineID(id)) +
				d.name)})
		}
	}
	// A primary that has just returned may be writing again.
	if former := registry.MachineID(d.rec.GetPrimary()); d.rec != nil && next.GetPrimary() != string(former) {
		if m := ds.Machines.ByID[former]; m == nil || !m.Living {
			c.Require(registry.AliveKey(former), 0)
		}
	}
}

// pause drops the deadlines, which only a leader can meet. The next term decides all datasets again.
func (ds *Controller) pause() {
	clear(ds.due)
	ds.rejudgeAt = time.Time{}
	for _, d := range ds.byName {
		d.readiness.since = nil
	}
	ds.wake()
}

func (ds *Controller) deadline() (next time.Time) {
	next = ds.rejudgeAt
	for _, at := range ds.due {
		next = state.Earlier(next, at)
	}
	return next
}
