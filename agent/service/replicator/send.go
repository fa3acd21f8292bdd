package replicator

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
)

const (
	roundEvery = 2 * time.Second
	// idleEvery is how often a standby hears that its copy of an idle dataset is still current.
	idleEvery = 10 * time.Second
	// caughtUp is the lag below which the units of a moving dataset are stopped.
	caughtUp = 5 * time.Second
	// caughtUpRounds is after how many rounds they are stopped anyway: the increments stay large.
	caughtUpRounds = 5
	// fenceMargin is how long units may write on after their machine's last report.
	fenceMargin = 15 * time.Second
	// lastRoundMax is how long the service's stop waits for standbys.
	lastRoundMax = 10 * time.Second
)

// standby is what the primary knows of another copy.
type standby struct {
	peer *peer
	wake chan struct{}

	// The dataset's lock guards these.
	has, sending registry.SnapshotID
	currentAt    time.Time // when has was last known to be current
	heardAt      time.Time // zero: it has not answered under this order
	problem      error
	problemAt    time.Time
	faults       faults
	isSilent     bool                // it has missed heartbeats, and has answered no round since
	isCompared   bool                // as a witness, it has shown no write that the primary lacks
	busySince    time.Time           // when the round under way began; zero: there is none
	rounds       int                 // good ones in a row, as the successor
	failures     int                 // of increments in a row that it could not apply
	needsWhole   bool                // its copy is damaged
	whole        registry.SnapshotID // the last one that was sent without a parent
}

// hasCaughtUp says whether units may stop for a move to it. Before its first round as the successor,
// a small lag may hide a large burst of writes.
func (s *standby) hasCaughtUp() bool {
	if s.problem != nil || s.rounds == 0 || s.currentAt.IsZero() {
		return false
	}
	return time.Since(s.currentAt) < caughtUp || s.rounds >= caughtUpRounds
}

// startSenders begins the rounds, on the primary. The lock is held.
func (d *dataset) startSenders() {
	d.confirmations.ForgetRounds()
	had, streams := d.standbys, d.streams
	if d.standbys = map[string]*standby{}; !d.serves {
		return
	}
	if len(d.order.Standbys) == 0 && d.order.Copies < 2 {
		if err := d.deleteSnapshots(); err != nil {
			d.replicator.log.Warn("old snapshots not deleted", "dataset", d.name, "error", err)
		}
	}
	d.inherited = slices.Clone(d.snapshots)
	d.lastOffered = d.newest()
	for _, id := range d.order.Standbys {
		s := &standby{wake: make(chan struct{}, 1)}
		if old := had[id]; old != nil && old.has.Term().Compare(d.order.Term) == 0 { // it stays in sync when others come and go
			s.has, s.currentAt = old.has, old.currentAt
		}
		if old := had[id]; old != nil && old.peer.term.Compare(d.order.Term) == 0 { // its replacement does not heal it
			s.faults = old.faults
			s.isSilent = old.isSilent
		}
		s.peer, d.standbys[id] = d.replicator.newPeer(id, d.name, d.order.Term, func() string { return d.next.Load().GetAddresses()[id] }), s
		streams.ended.Go(func() { d.sendRounds(streams.ctx, s) })
	}
}

func (d *dataset) wakeSenders() {
	for _, s := range d.standbys {
		hook.Signal(s.wake)
	}
}

func (d *dataset) sendRounds(ctx context.Context, s *standby) {
	defer s.peer.close()
	for {
		d.host.Yield(d.name + " to " + s.peer.machine)
		began := time.Now()
		err := d.round(ctx, s)
		if ctx.Err() != nil {
			return
		}
		pause := roundEvery - time.Since(began)
		d.mu.Lock()
		s.busySince = time.Time{}
		if err == nil && pause > roundEvery*9/10 { // there was little or nothing to send
			pause = untilRound()
		}
		if err == nil {
			d.considerReturn(s, time.Since(began))
		} else if d.confirmations.NextRound(s.peer.machine).Owed && d.confirmations.waiting > 0 {
			pause = 0
		}
		mayLackOrder := s.heardAt.IsZero() && s.faults == faults{} && time.Since(s.peer.made) < answerMax
		if err != nil && mayLackOrder {
			pause, err = 0, nil
		}
		s.faults.note(err)
		news := (err == nil) != (s.problem == nil) || d.order.Successor == s.peer.machine || d.barriers.IsPending()
		if err != nil && s.problem == nil {
			d.replicator.log.Warn("snapshot not sent", "dataset", d.name, "machine", s.peer.machine, "error", err)
		}
		isSameKind := err != nil && s.problem != nil && isOwnFault(err) == isOwnFault(s.problem)
		if !isSameKind || time.Since(s.problemAt) > time.Minute { // each new text is a write to the registry
			s.problem, s.problemAt = err, time.Now()
		}
		if s.rounds++; err != nil || d.order.Successor != s.peer.machine {
			s.rounds = 0
		}
		d.mu.Unlock()
		if news {
			hook.Signal(d.wake)
		}
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
		case <-time.After(max(pause, roundEvery/10)):
		}
	}
}

// round brings a standby up to date.
func (d *dataset) round(ctx context.Context, s *standby) error {
	d.mu.Lock()
	round := d.confirmations.NextRound(s.peer.machine)
	s.busySince = time.Now()
	d.mu.Unlock()
	if err := d.flushIfUnchanged(round.Owed); err != nil {
		return sourceError{err}
	}
	due, idleAt := d.isDue(s)
	if !due && !round.Owed { // a confirmation also needs to hear that the standby has not closed the term
		return nil
	}
	d.checkFrees(ctx, s)
	theirs, err := s.peer.ask(ctx, idleAt)
	d.compareWithWitness(s, theirs)
	if err != nil {
		return err
	}
	t, err := d.prepare(s, theirs)
	if err != nil {
		err = sourceError{err}
	} else if t.id != t.known {
		err = d.send(ctx, s, t)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if err == nil && round.Owed {
		d.acknowledge(round)
	}
	if t.id == t.known {
		return err
	}
	if notPruned := d.pruneSent(); err == nil && notPruned != nil {
		return sourceError{notPruned}
	}
	return err
}

// send returns nil once the standby has the snapshot on its disk.
func (d *dataset) send(ctx context.Context, s *standby, t transfer) error {
	parent := ""
	if !t.whole {
		parent = d.path(t.known)
	}
	err := s.peer.send(ctx, t, func(ctx context.Context, w io.Writer) error { return d.host.Send(ctx, d.path(t.id), parent, w) })
	if ctx.Err() == nil && isOfBtrfs(err) {
		d.findLongPaths(t.id)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if errors.Is(err, errNotApplied) {
		s.failures = (s.failures + 1) % 3
	}
	if err == nil {
		if s.has.Term().Compare(t.id.Term()) != 0 {
			hook.Signal(d.wake) // it is in sync from now on
		}
		s.has, s.currentAt, s.failures = t.id, t.at, 0
		if t.whole {
			d.ledger.version++ // it needs the history again
		}
	}
	return err
}

// flushIfUnchanged writes the pool's page cache out, because btrfs counts a buffered write as a
// change only then. One flush in a round serves all datasets, unless a confirmation is owed.
func (d *dataset) flushIfUnchanged(owed bool) error {
	d.mu.Lock()
	changed := d.changed()
	d.mu.Unlock()
	if changed || !owed && !d.replicator.claimFlush() {
		return nil
	}
	return d.host.SyncFS(d.dir)
}

// claimFlush returns false if a dataset has flushed the pool in this round.
func (k *replicator) claimFlush() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if time.Since(k.flushedAt) < roundEvery*9/10 { // rounds are not exactly on time
		return false
	}
	k.flushedAt = time.Now()
	return true
}

// isDue says whether a standby needs a round. If the dataset is idle, it also returns the snapshot
// that is current.
func (d *dataset) isDue(s *standby) (due bool, idleAt registry.SnapshotID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.has != d.newest() || s.needsWhole || d.needsSnapshot() {
		return true, idleAt
	}
	return s.problem != nil || time.Since(s.heardAt) >= idleEvery, s.has
}

// needsSnapshot also notes that the newest snapshot is still current, if it is. The lock is held.
func (d *dataset) needsSnapshot() bool {
	if d.newest().Term().Compare(d.order.Term) != 0 || d.changed() || d.awaitsFinal() {
		return true
	}
	d.takenAt = time.Now()
	for _, s := range d.standbys {
		if s.has == d.newest() {
			s.currentAt = d.takenAt
		}
	}
	return false
}

// awaitsFinal says that the units have left for a hand-over, and its snapshot is not taken yet.
func (d *dataset) awaitsFinal() bool {
	return d.order.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && d.final == (registry.SnapshotID{}) && d.checkUnused(d.order) == nil
}

// transfer is one snapshot on its way.
type transfer struct {
	id    registry.SnapshotID
	known registry.SnapshotID // the newest that both sides have
	at    time.Time           // when it was last known to be current
	whole bool                // it is sent without a parent
}

// prepare takes a snapshot if there is news, and finds what a standby has of it.
func (d *dataset) prepare(s *standby, theirs theirReplica) (t transfer, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.serves {
		return t, d.failed
	}
	if err := d.checkNotSetBack(d.order, theirs); err != nil {
		return t, err
	}
	for _, id := range d.snapshots {
		if slices.Contains(theirs.snapshots, id) {
			t.known = id
		}
	}
	s.isSilent = false
	if s.heardAt = time.Now(); s.has != t.known {
		s.has, s.currentAt = t.known, time.Time{}
	}
	if final, began := d.awaitsFinal(), time.Now(); final || s.needsWhole || d.needsSnapshot() {
		if final {
			if err := d.flatten(); err != nil {
				return t, err
			}
		}
		id, err := d.snapshot()
		if err != nil {
			return t, err
		}
		if d.takenAt = began; final {
			d.final = id
		}
	}
	t.id, t.at, s.sending = d.newest(), d.takenAt, d.newest()
	hasParent := t.known != (registry.SnapshotID{}) && exists(d.path(t.known))
	t.whole = s.needsWhole || !hasParent || s.failures >= 2 // some versions of btrfs can't apply every increment
	if t.whole {
		s.needsWhole, s.whole = false, t.id
	}
	return t, nil
}

// pruneSent deletes the snapshots that no standby can need as a parent. The lock is held.
func (d *dataset) pruneSent() error {
	var needed []registry.SnapshotID
	for _, s := range d.standbys {
		if needed = append(needed, s.has, s.sending); s.heardAt.IsZero() {
			needed = append(needed, d.inherited...)
		}
	}
	return d.prune(needed)
}

// sendLast gives the standbys what units wrote before the service's stop, as at a shutdown.
func (d *dataset) sendLast(ctx context.Context) {
	d.endStreams()
	if !d.serves {
		return
	}
	if err := d.host.SyncFS(d.dir); err != nil {
		d.replicator.log.Warn("last snapshot not sent", "dataset", d.name, "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRoundMax)
	defer cancel()
	var last streams
	for _, s := range d.standbys {
		last.ended.Go(func() {
			d.host.Yield(d.name + " last to " + s.peer.machine)
			if err := d.round(ctx, s); err != nil {
				d.replicator.log.Warn("last snapshot not sent", "dataset", d.name, "machine", s.peer.machine, "error", err)
			}
		})
	}
	last.ended.Wait()
}

// reportStandbys adds what the primary knows of the standbys. The lock is held.
func (d *dataset) reportStandbys(r *registry.DatasetReplica) {
	if err := d.sendProblem(); err != nil {
		r.SendProblem = err.Error()
	}
	for _, id := range slices.Sorted(maps.Keys(d.standbys)) {
		s := d.standbys[id]
		lag := time.Since(s.currentAt) // centuries, if that is not known
		if lag < d.order.inSyncLag() {
			r.InSync = append(r.InSync, id)
			if s.has.Compare(d.lastOffered) >= 0 {
				r.Overtaken = d.order.Retiring
			}
		}
		if s.isCompared && slices.Contains(d.order.Witnesses, id) {
			r.Compared = append(r.Compared, id)
		}
		if s.problem != nil {
			if r.StandbyProblems == nil {
				r.StandbyProblems = map[string]string{}
			}
			r.StandbyProblems[id] = s.problem.Error()
		}
		if id != d.order.Successor {
			continue
		}
		// A container that is no unit's would not leave with the units.
		if err := d.replicator.checkContainers(d.order.Volumes, func(c *store.Container) bool { return c.Unit == "" }); err != nil {
			r.Problem = "it can't move: " + err.Error()
		} else if s.hasCaughtUp() {
			r.CaughtUp = id
		}
		if d.ownReplica().HasHandedOver(d.final, s.has) {
			r.HandedOver = s.has.String()
		}
	}
}
