package sim

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
)

// content is the numbers of the writes in a copy, in their order. It is never changed in place.
type content []int

type copySnapshot struct {
	id registry.SnapshotID
	content
}

// copyDisk is a dataset's directory in a pool.
type copyDisk struct {
	state     *registry.DatasetCopy
	hasLive   bool
	live      content
	snapshots []copySnapshot // the oldest first
	kept      []copySnapshot
}

func (c *copyDisk) newest() (s copySnapshot) {
	if c == nil || len(c.snapshots) == 0 {
		return s
	}
	return c.snapshots[len(c.snapshots)-1]
}

func (c *copyDisk) hasData() bool { return c != nil && (c.hasLive || len(c.snapshots) > 0) }

// data is what a unit would start from.
func (c *copyDisk) data() content {
	if c != nil && c.hasLive {
		return c.live
	}
	return c.newest().content
}

func (c *copyDisk) changed() bool {
	return len(c.snapshots) == 0 || !slices.Equal(c.live, c.newest().content)
}

func (c *copyDisk) snapshot() {
	id := registry.SnapshotID{Epoch: c.state.Live.GetEpoch(), Count: c.state.Live.GetCount(), Sequence: c.newest().id.Sequence + 1}
	c.snapshots = append(c.snapshots, copySnapshot{id, c.live})
}

func (c *copyDisk) keepNewest() {
	if s := c.newest(); len(c.snapshots) > 0 && !slices.ContainsFunc(c.kept, func(k copySnapshot) bool { return k.id == s.id }) {
		c.kept = append(c.kept, s)
	}
}

// dataset follows the type of that name in package agent/volume/replica/keeper, with its methods' names.
// It has one volume, of its own name.
type dataset struct {
	*keeper
	*copyDisk
	name     string
	order    *registry.Dataset
	inUse    bool
	failed   string
	serves   bool
	streams  *int                // those of another pointer have ended; nil: none is allowed
	standbys map[string]*standby // on the holder
	takenAt  time.Time
	incoming *copySnapshot // on a standby, the snapshot of the latest stream; that aborts an earlier one
	final    bool          // the last snapshot before a hand-over is taken
}

type standby struct {
	has       registry.SnapshotID
	currentAt time.Time
	began     time.Time
	problem   string
	sending   bool
}

func (d *dataset) follow(o *registry.Dataset, inUse bool) {
	was := d.order
	if d.failed == "" && inUse == d.inUse && proto.Equal(o, was) {
		return
	}
	if o == nil || was == nil || o.Term.Compare(was.Term) != 0 || !slices.Equal(o.Standbys, was.Standbys) {
		d.streams = nil
	}
	d.order, d.inUse, d.serves = o, inUse, false
	d.failed = d.carryOut(o)
	d.volumes.set(d.name, d.hasLive)
	if d.streams != nil || d.failed != "" || o == nil || o.InElection() {
		return
	}
	had := d.standbys
	if d.streams, d.standbys = new(int), map[string]*standby{}; !d.serves {
		return
	}
	for _, id := range o.Standbys {
		d.standbys[id] = &standby{began: time.Now()}
		if old := had[id]; old != nil && old.has.Term().Compare(o.Term) == 0 {
			d.standbys[id].has, d.standbys[id].currentAt = old.has, old.currentAt
		}
	}
}

func (d *dataset) carryOut(o *registry.Dataset) (failed string) {
	switch {
	case o == nil:
		return ""
	case o.Term.Compare(d.state.Term) < 0 && d.hasData():
		return "its copy is of a later term"
	case o.Term.Compare(d.state.Term) > 0:
		d.final, d.state.BehindMs = false, 0
		if o.InElection() && !d.takenAt.IsZero() {
			d.state.BehindMs = time.Since(d.takenAt).Milliseconds() + 1
		}
	}
	if slices.Contains(o.Dropped, string(d.id)) {
		return d.drop(o)
	}
	if d.state.Term, d.state.Volumes = o.Term, o.Volumes; o.InElection() {
		return ""
	}
	d.state.HolderTerm, d.state.Holder, d.state.Standbys = o.Term, o.Holder, o.Standbys
	if o.Holder == string(d.id) {
		failed = d.hold(o)
		d.serves = failed == ""
	} else {
		failed = d.demote()
	}
	if failed == "" {
		d.link(d.name, true)
	}
	return failed
}

func (d *dataset) hold(o *registry.Dataset) (failed string) {
	d.state.Live = o.Term
	switch {
	case d.hasLive:
	case o.Origin != "" && precedes(registry.ParseSnapshotID(o.Origin), d.newest().id.String()), !o.Started && len(d.snapshots) == 0:
		d.hasLive, d.live = true, d.newest().content
		d.say("%s: %s is writable, with %d writes", d.machine.name, d.name, len(d.live))
	default:
		return "it is to hold the volume, but lacks the data"
	}
	return ""
}

func (d *dataset) used() bool { return d.inUse || len(d.usersOf(d.name)) > 0 }

func (d *dataset) demote() (failed string) {
	switch {
	case !d.hasLive:
		return ""
	case d.used():
		return "a unit here still uses it"
	case d.changed():
		d.snapshot()
	}
	d.hasLive, d.live, d.takenAt = false, nil, time.Time{}
	return ""
}

func (d *dataset) drop(o *registry.Dataset) (failed string) {
	if failed := d.demote(); failed != "" {
		return failed
	}
	newest := d.newest().id
	ofOrigin := newest.Term().Compare(registry.ParseSnapshotID(o.Origin).Term()) == 0
	if (ofOrigin || newest.Term().Compare(d.state.Live) == 0) && !precedes(newest, o.Origin) {
		d.keepNewest()
	}
	if len(d.snapshots) > 0 {
		d.say("%s: its copy of %s at %v is deleted", d.machine.name, d.name, newest)
	}
	d.link(d.name, false)
	d.snapshots, d.state = nil, &registry.DatasetCopy{Term: o.Term, Volumes: o.Volumes}
	return ""
}

func precedes(id registry.SnapshotID, origin string) bool {
	from := registry.ParseSnapshotID(origin)
	return id.Term().Compare(from.Term()) == 0 && id.Sequence <= from.Sequence
}

func (d *dataset) beginRounds() {
	for _, id := range slices.Sorted(maps.Keys(d.standbys)) {
		if s := d.standbys[id]; d.serves && d.streams != nil && !s.sending {
			d.round(d.machineOf(registry.MachineID(id)), s)
		}
	}
}

// admits returns a standby's dataset if it can be reached, and takes this holder's streams.
func (d *dataset) admits(m *machine) (to *dataset, problem string) {
	apart := func(m *machine) bool { return m.cut && d.seed%2 == 0 || time.Now().Before(m.pool.blocked) }
	if !m.pool.keeper.answers() || apart(m) || apart(d.machine) {
		return nil, "it does not answer"
	}
	to = m.pool.keeper.datasets[d.name]
	if to == nil || to.streams == nil || to.failed != "" || to.order.Holder != string(d.id) ||
		to.order.Term.Compare(d.order.Term) != 0 || !slices.Contains(to.order.Standbys, string(m.id)) {
		return nil, "it has another order"
	}
	return to, ""
}

// round brings a standby up to date. Its stream takes a while, and the answer to it may be lost.
func (d *dataset) round(m *machine, s *standby) {
	to, problem := d.admits(m)
	if to == nil {
		if time.Since(s.began) > 5*time.Second { // before, its order may be on its way
			s.problem = problem
		}
		return
	}
	var known registry.SnapshotID
	for _, own := range d.snapshots {
		if slices.ContainsFunc(to.snapshots, func(theirs copySnapshot) bool { return theirs.id == own.id }) {
			known = own.id
		}
	}
	if s.has != known {
		s.has, s.currentAt = known, time.Time{}
	}
	final := d.order.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && !d.final && !d.used()
	if final || d.changed() || d.newest().id.Term().Compare(d.order.Term) != 0 {
		d.snapshot()
	}
	d.final, d.takenAt = d.final || final, time.Now()
	sent, at, ours, theirs := d.newest(), d.takenAt, d.streams, to.streams
	switch {
	case sent.id == known:
		s.currentAt, s.problem, to.takenAt = at, "", at
		return
	case sent.id.Compare(to.newest().id) <= 0:
		s.problem = "it has a newer snapshot than the holder"
		return
	case to.newest().id != known && !precedes(to.newest().id, to.order.Origin):
		to.keepNewest()
	}
	s.sending, to.incoming = true, &sent
	r := d.dice(d.machine.name + m.name + d.name)
	d.after(r.upTo(pick(r, time.Second, time.Second, time.Second, 4*time.Second)), func() {
		s.sending, s.problem = false, "the stream was cut"
		awaited := to.runs() && to.streams == theirs && to.incoming == &sent
		if awaited && !time.Now().Before(m.pool.blocked) { // its end may have left a holder that is gone
			to.snapshots, to.takenAt = append(to.snapshots[max(len(to.snapshots)-2, 0):], sent), at
			to.keeper.report()
			if !r.sometimes(d.trouble.lose) {
				s.has, s.currentAt, s.problem = sent.id, at, ""
			}
		}
		if d.answers() && d.streams == ours {
			d.keeper.report()
		}
	})
}

func (d *dataset) report() *registry.DatasetCopy {
	r := proto.CloneOf(d.state)
	r.Complete, r.Problem = len(d.snapshots) > 0, d.failed
	for _, s := range d.kept {
		r.Kept = append(r.Kept, s.id.String())
	}
	if !d.hasLive {
		r.Live = nil
	}
	if d.order.InElection() {
		r.Newest = d.newest().id.String()
	}
	if !d.serves {
		return r
	}
	maxLoss := time.Duration(d.order.MaxLossMs) * time.Millisecond
	r.StandbyProblems = map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(d.standbys)) {
		s := d.standbys[id]
		lag := time.Since(s.currentAt)
		if lag < max(maxLoss-15*time.Second, maxLoss/2) {
			r.InSync = append(r.InSync, id)
		}
		if s.problem != "" {
			r.StandbyProblems[id] = s.problem
		}
		if id == d.order.Successor && lag < 5*time.Second && s.problem == "" {
			r.CaughtUp = id
		}
		if id == d.order.Successor && d.final && s.has == d.newest().id {
			r.HandedOver = s.has.String()
		}
	}
	return r
}
