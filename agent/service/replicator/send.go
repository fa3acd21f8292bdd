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

// sender is the primary's side of replication. One goroutine for each standby runs rounds: it takes a
// snapshot if the data has changed, and sends the difference to the last one that the standby has.
type sender struct {
	*datasetEnv
	layout
	dataset   *dataset
	confirmer *confirmer

	// The dataset's lock guards these.
	standbys  map[string]*standby   // by machine
	inherited []registry.SnapshotID // from before the present rounds; a standby may have them
	final     registry.SnapshotID   // the last snapshot before a hand-over
	// lastOffered is the newest snapshot when the standbys last changed. No former standby has a later one.
	lastOffered registry.SnapshotID
}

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
func (snd *sender) startSenders() {
	snd.confirmer.confirmations.ForgetRounds()
	had := snd.standbys
	streams := snd.dataset.streams
	snd.standbys = map[string]*standby{}
	if !snd.dataset.serves {
		return
	}
	if len(snd.dataset.order.Standbys) == 0 && snd.dataset.order.Copies < 2 {
		if err := snd.dataset.deleteSnapshots(); err != nil {
			snd.replicator.log.Warn("old snapshots not deleted", "dataset", snd.name, "error", err)
		}
	}
	snd.inherited = slices.Clone(snd.dataset.snapshots)
	snd.lastOffered = snd.dataset.newest()
	for _, id := range snd.dataset.order.Standbys {
		s := &standby{wake: make(chan struct{}, 1)}
		// A standby stays in sync when others come and go.
		if old := had[id]; old != nil && old.has.Term().Compare(snd.dataset.order.Term) == 0 {
			s.has = old.has
			s.currentAt = old.currentAt
		}
		// A failing standby stays so when another is added to replace it.
		if old := had[id]; old != nil && old.peer.term.Compare(snd.dataset.order.Term) == 0 {
			s.faults = old.faults
			s.isSilent = old.isSilent
		}
		s.peer = snd.replicator.newPeer(id, snd.name, snd.dataset.order.Term, func() string {
			return snd.next.Load().GetAddresses()[id]
		})
		snd.standbys[id] = s
		streams.ended.Go(func() { snd.sendRounds(streams.ctx, s) })
	}
}

func (snd *sender) wakeSenders() {
	for _, s := range snd.standbys {
		hook.Signal(s.wake)
	}
}

func (snd *sender) wakeSender(id string) {
	if s := snd.standbys[id]; s != nil {
		hook.Signal(s.wake)
	}
}

func (snd *sender) sendRounds(ctx context.Context, s *standby) {
	defer s.peer.close()
	for {
		snd.host.Yield(snd.name + " to " + s.peer.machine)
		began := time.Now()
		err := snd.round(ctx, s)
		if ctx.Err() != nil {
			return
		}
		pause := roundEvery - time.Since(began)
		snd.mu.Lock()
		s.busySince = time.Time{}
		if err == nil && pause > roundEvery*9/10 { // there was little or nothing to send
			pause = untilRound()
		}
		if err == nil {
			snd.confirmer.considerReturn(s, time.Since(began))
		} else if snd.confirmer.confirmations.NextRound(s.peer.machine).Owed && snd.confirmer.confirmations.waiting > 0 {
			pause = 0
		}
		mayLackOrder := s.heardAt.IsZero() && s.faults == faults{} && time.Since(s.peer.made) < answerMax
		if err != nil && mayLackOrder {
			pause = 0
			err = nil
		}
		s.faults.note(err)
		news := (err == nil) != (s.problem == nil) || snd.dataset.order.Successor == s.peer.machine ||
			snd.confirmer.barriers.IsPending()
		if err != nil && s.problem == nil {
			snd.replicator.log.Warn("snapshot not sent", "dataset", snd.name, "machine", s.peer.machine, "error", err)
		}
		isSameKind := err != nil && s.problem != nil && isOwnFault(err) == isOwnFault(s.problem)
		if !isSameKind || time.Since(s.problemAt) > time.Minute { // each new text is a write to the registry
			s.problem = err
			s.problemAt = time.Now()
		}
		s.rounds++
		if err != nil || snd.dataset.order.Successor != s.peer.machine {
			s.rounds = 0
		}
		snd.mu.Unlock()
		if news {
			hook.Signal(snd.wake)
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
func (snd *sender) round(ctx context.Context, s *standby) error {
	snd.mu.Lock()
	round := snd.confirmer.confirmations.NextRound(s.peer.machine)
	s.busySince = time.Now()
	snd.mu.Unlock()
	if err := snd.flushIfUnchanged(round.Owed); err != nil {
		return sourceError{err}
	}
	due, idleAt := snd.isDue(s)
	if !due && !round.Owed { // a confirmation also needs to hear that the standby has not closed the term
		return nil
	}
	snd.checkFrees(ctx, s)
	theirs, err := s.peer.ask(ctx, idleAt)
	snd.dataset.compareWithWitness(s, theirs)
	if err != nil {
		return err
	}
	t, err := snd.prepare(s, theirs)
	if err != nil {
		err = sourceError{err}
	} else if t.id != t.known {
		err = snd.send(ctx, s, t)
	}
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if err == nil && round.Owed {
		snd.confirmer.acknowledge(round)
	}
	if t.id == t.known {
		return err
	}
	if notPruned := snd.pruneSent(); err == nil && notPruned != nil {
		return sourceError{notPruned}
	}
	return err
}

// send returns nil once the standby has the snapshot on its disk.
func (snd *sender) send(ctx context.Context, s *standby, t transfer) error {
	parent := ""
	if !t.whole {
		parent = snd.path(t.known)
	}
	err := s.peer.send(ctx, t, func(ctx context.Context, w io.Writer) error {
		return snd.host.Send(ctx, snd.path(t.id), parent, w)
	})
	if ctx.Err() == nil && isOfBtrfs(err) {
		snd.dataset.findLongPaths(t.id)
	}
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if errors.Is(err, errNotApplied) {
		s.failures = (s.failures + 1) % 3
	}
	if err == nil {
		if s.has.Term().Compare(t.id.Term()) != 0 {
			hook.Signal(snd.wake) // it is in sync from now on
		}
		s.has = t.id
		s.currentAt = t.at
		s.failures = 0
		if t.whole {
			snd.dataset.historyStore.ledger.version++ // it needs the history again
		}
	}
	return err
}

// flushIfUnchanged writes the pool's page cache out, because btrfs counts a buffered write as a
// change only then. One flush in a round serves all datasets, unless a confirmation is owed.
func (snd *sender) flushIfUnchanged(owed bool) error {
	snd.mu.Lock()
	changed := snd.dataset.changed()
	snd.mu.Unlock()
	if changed || !owed && !snd.replicator.claimFlush() {
		return nil
	}
	return snd.host.SyncFS(snd.dir)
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
func (snd *sender) isDue(s *standby) (due bool, idleAt registry.SnapshotID) {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if s.has != snd.dataset.newest() || s.needsWhole || snd.needsSnapshot() {
		return true, idleAt
	}
	return s.problem != nil || time.Since(s.heardAt) >= idleEvery, s.has
}

// needsSnapshot also notes that the newest snapshot is still current, if it is. The lock is held.
func (snd *sender) needsSnapshot() bool {
	if snd.dataset.newest().Term().Compare(snd.dataset.order.Term) != 0 || snd.dataset.changed() || snd.awaitsFinal() {
		return true
	}
	snd.dataset.takenAt = time.Now()
	for _, s := range snd.standbys {
		if s.has == snd.dataset.newest() {
			s.currentAt = snd.dataset.takenAt
		}
	}
	return false
}

// awaitsFinal says that the units have left for a hand-over, and its snapshot is not taken yet.
func (snd *sender) awaitsFinal() bool {
	return snd.dataset.order.Phase == registry.DatasetPhase_DATASET_HANDING_OVER &&
		snd.final == (registry.SnapshotID{}) && snd.dataset.checkUnused(snd.dataset.order) == nil
}

// transfer is one snapshot on its way.
type transfer struct {
	id    registry.SnapshotID
	known registry.SnapshotID // the newest that both sides have
	at    time.Time           // when it was last known to be current
	whole bool                // it is sent without a parent
}

// prepare takes a snapshot if there is news, and finds what a standby has of it.
func (snd *sender) prepare(s *standby, theirs theirReplica) (t transfer, err error) {
	snd.mu.Lock()
	defer snd.mu.Unlock()
	if !snd.dataset.serves {
		return t, snd.dataset.failed
	}
	if err := snd.dataset.checkNotSetBack(snd.dataset.order, theirs); err != nil {
		return t, err
	}
	for _, id := range snd.dataset.snapshots {
		if slices.Contains(theirs.snapshots, id) {
			t.known = id
		}
	}
	s.isSilent = false
	s.heardAt = time.Now()
	if s.has != t.known {
		s.has = t.known
		s.currentAt = time.Time{}
	}
	final := snd.awaitsFinal()
	began := time.Now()
	if final || s.needsWhole || snd.needsSnapshot() {
		if final {
			if err := snd.dataset.flatten(); err != nil {
				return t, err
			}
		}
		id, err := snd.dataset.snapshot()
		if err != nil {
			return t, err
		}
		snd.dataset.takenAt = began
		if final {
			snd.final = id
		}
	}
	t.id = snd.dataset.newest()
	t.at = snd.dataset.takenAt
	s.sending = snd.dataset.newest()
	hasParent := t.known != (registry.SnapshotID{}) && exists(snd.path(t.known))
	t.whole = s.needsWhole || !hasParent || s.failures >= 2 // some versions of btrfs can't apply every increment
	if t.whole {
		s.needsWhole = false
		s.whole = t.id
	}
	return t, nil
}

// pruneSent deletes the snapshots that no standby can need as a parent. The lock is held.
func (snd *sender) pruneSent() error {
	var needed []registry.SnapshotID
	for _, s := range snd.standbys {
		if needed = append(needed, s.has, s.sending); s.heardAt.IsZero() {
			needed = append(needed, snd.inherited...)
		}
	}
	return snd.dataset.prune(needed)
}

// sendLast gives the standbys what units wrote before the service's stop, as at a shutdown.
func (snd *sender) sendLast(ctx context.Context) {
	snd.dataset.endStreams()
	if !snd.dataset.serves {
		return
	}
	if err := snd.host.SyncFS(snd.dir); err != nil {
		snd.replicator.log.Warn("last snapshot not sent", "dataset", snd.name, "error", err)
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lastRoundMax)
	defer cancel()
	var last streams
	for _, s := range snd.standbys {
		last.ended.Go(func() {
			snd.host.Yield(snd.name + " last to " + s.peer.machine)
			if err := snd.round(ctx, s); err != nil {
				snd.replicator.log.Warn("last snapshot not sent", "dataset", snd.name, "machine", s.peer.machine, "error", err)
			}
		})
	}
	last.ended.Wait()
}

// reportStandbys adds what the primary knows of the standbys. The lock is held.
func (snd *sender) reportStandbys(r *registry.DatasetReplica) {
	if err := snd.sendProblem(); err != nil {
		r.SendProblem = err.Error()
	}
	for _, id := range slices.Sorted(maps.Keys(snd.standbys)) {
		s := snd.standbys[id]
		lag := time.Since(s.currentAt) // centuries, if that is not known
		if lag < snd.dataset.order.inSyncLag() {
			r.InSync = append(r.InSync, id)
			if s.has.Compare(snd.lastOffered) >= 0 {
				r.Overtaken = snd.dataset.order.Retiring
			}
		}
		if s.isCompared && slices.Contains(snd.dataset.order.Witnesses, id) {
			r.Compared = append(r.Compared, id)
		}
		if s.problem != nil {
			if r.StandbyProblems == nil {
				r.StandbyProblems = map[string]string{}
			}
			r.StandbyProblems[id] = s.problem.Error()
		}
		if id != snd.dataset.order.Successor {
			continue
		}
		// A container that is no unit's would not leave with the units.
		lacksUnit := func(c *store.Container) bool { return c.Unit == "" }
		if err := snd.replicator.checkContainers(snd.dataset.order.Volumes, lacksUnit); err != nil {
			r.Problem = "it can't move: " + err.Error()
		} else if s.hasCaughtUp() {
			r.CaughtUp = id
		}
		if snd.dataset.ownReplica().HasHandedOver(snd.final, s.has) {
			r.HandedOver = s.has.String()
		}
	}
}
