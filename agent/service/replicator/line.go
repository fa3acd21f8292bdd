package replicator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/lineage"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// lineFile is in the writable copy, and so in each snapshot. No volume has such a name.
	lineFile = ".line"
	// lookMax is how long a primary waits for its standbys after a boot. They may be booting, too.
	lookMax = 5 * time.Second
)

var errSetBack = errors.New("its copy lacks writes that it once had, as after its disk was reverted")

// descent is what a dataset remembers of its line. The dataset's lock guards it.
type descent struct {
	looked   bool                // only run uses this
	seen     []theirReplica      // what look found, until the machine serves
	marked   *registry.Term      // in which this process drew a mark
	markedAt time.Time           // when it drew its first
	stored   string              // the line in the writable copy
	answered registry.SnapshotID // on a standby: the newest snapshot that the primary has heard of
}

// theirReplica is a standby's answer.
type theirReplica struct {
	machine   string
	snapshots []registry.SnapshotID
	newest    registry.SnapshotID
	line      lineage.Line
}

// readLine returns the line in a subvolume. Without one, copies are compared by sequence numbers.
func readLine(subvolume string) lineage.Line {
	file := filepath.Join(subvolume, lineFile)
	if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() || info.Size() > lineage.TextMax { // another machine made it
		return nil
	}
	text, _ := os.ReadFile(file)
	return lineage.Parse(string(text))
}

func (k *layout) lineOf(id registry.SnapshotID) lineage.Line { return readLine(k.path(id)).At(id) }

// line is the descent of the newest data here.
func (k *disk) line() lineage.Line {
	if k.hasLive {
		return readLine(k.live()).At(k.newest())
	}
	return k.lineOf(k.newest())
}

func (k *disk) writeLine(l lineage.Line) error {
	return k.host.WriteSync(k.live(), filepath.Join(k.live(), lineFile), []byte(l.String()))
}

// mark begins a new stretch of the line, once for each process and term. The lock is held.
func (d *dataset) mark(o order) error {
	d.descent.seen = nil
	if len(o.Machines()) == 1 || d.descent.marked.Compare(o.Term) == 0 {
		return nil
	}
	next := d.line().Begin(o.Term, d.random(), time.Now())
	switch err := d.limit.despiteLimit(func() error { return d.writeLine(next) }); {
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT): // its units must be able to delete data, or to move
		d.replicator.log.Warn("line of descent not written; copies are compared by sequence numbers", "dataset", d.name, "error", err)
		return nil
	case err != nil:
		return fmt.Errorf("write its line of descent: %w", err)
	}
	d.descent.marked, d.descent.stored = o.Term, next.String()
	if d.descent.markedAt.IsZero() {
		d.descent.markedAt = time.Now()
	}
	return nil
}

// look asks the standbys for their copies, if the first order after a boot is to hold the dataset.
// A machine that becomes the primary later has been compared with the others. Only run calls it.
func (d *dataset) look(ctx context.Context, o order) {
	if d.descent.looked || o.Dataset == nil {
		return
	}
	d.descent.looked = true
	holds := o.Primary == d.replicator.machine && !o.InElection() && !o.Removed
	if !holds || o.inUse { // in use: only the service was restarted
		return
	}
	ctx, cancel := context.WithTimeout(ctx, lookMax)
	defer cancel()
	seen := make([]theirReplica, len(o.Standbys))
	var asking sync.WaitGroup
	for i, id := range o.Standbys {
		asking.Go(func() { seen[i] = d.awaitAnswer(ctx, id, o.Term) })
	}
	asking.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.descent.seen = seen
}

func (d *dataset) awaitAnswer(ctx context.Context, id string, term *registry.Term) theirReplica {
	p := d.replicator.newPeer(id, d.name, term, func() string { return d.next.Load().GetAddresses()[id] })
	defer p.close()
	for {
		d.host.Yield(d.name + " looks at " + id)
		theirs, err := p.ask(ctx, registry.SnapshotID{})
		if err == nil || len(theirs.line) > 0 {
			return theirs
		}
		if !backoff.Sleep(ctx, roundEvery/10) {
			d.replicator.log.Warn("standby's copy not compared before the start", "dataset", d.name, "machine", id, "error", err)
			return theirs
		}
	}
}

// checkNotSetBack returns errSetBack if the primary lacks writes that nobody has given up. That is
// stored until the leader has decided, since the standby may not answer again. The lock is held.
func (d *dataset) checkNotSetBack(o order, copies ...theirReplica) error {
	if d.state.SetBack != nil && d.state.Term.Compare(o.Term) == 0 {
		return errSetBack
	}
	back := d.findSetBack(o, copies)
	if back == nil {
		return nil
	}
	next := proto.CloneOf(d.state)
	next.Term, next.SetBack = o.Term, back
	if err := d.save(next); err != nil {
		return errors.Join(errSetBack, err)
	}
	hook.Signal(d.wake)
	return errSetBack
}

func (d *dataset) findSetBack(o order, copies []theirReplica) *registry.SetBack {
	if !d.hasLive && len(d.snapshots) == 0 {
		return nil // the leader sees that it has no data
	}
	if d.ownReplica().LacksOrigin(o.Dataset) {
		return &registry.SetBack{}
	}
	for _, theirs := range copies {
		if slices.Contains(d.snapshots, theirs.newest) || !d.line().Lacks(theirs.line, lineage.HeldSince(o.Dataset)) {
			continue
		}
		left, known := d.line().LeftAt(theirs.line)
		if !known {
			left = d.descent.markedAt
		}
		back := &registry.SetBack{Standby: theirs.machine}
		if !left.IsZero() {
			back.ServedMs = time.Since(left).Milliseconds()
		}
		return back
	}
	return nil
}

// compareWithWitness notes whether the primary has all writes of a witness. A witness whose pool is
// full or read-only fails the round, but its answer still has its line.
func (d *dataset) compareWithWitness(s *standby, theirs theirReplica) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s.isCompared || !slices.Contains(d.order.Witnesses, theirs.machine) {
		return
	}
	// Without a mark from this boot, a reverted copy's new snapshots would pass for the lost ones.
	isMarked := d.descent.marked.Compare(d.order.Term) == 0
	if isMarked && theirs.line.Marked() && d.line().Contains(theirs.line) {
		s.isCompared = true
		hook.Signal(d.wake)
	}
}

// keepUnlessAncestor sets a standby's former snapshot aside if the one that has just arrived does
// not descend from it. known is the newest one that the primary has, too. The lock is held.
func (d *dataset) keepUnlessAncestor(former, arrived, known registry.SnapshotID) error {
	if former == known {
		return nil
	}
	line, before := d.lineOf(arrived), d.lineOf(former)
	if line.Marked() && line.Contains(before) {
		return nil
	}
	if bothMarked := line.Marked() && before.Marked(); !bothMarked && protocol.Precedes(former, d.order.Origin) {
		return nil
	}
	return d.keep(former)
}

// primaryLacksReplica says that the primary has gone on from an older state than this copy's.
func (d *dataset) primaryLacksReplica(o order) bool {
	primary, own := lineage.Parse(o.Line), d.line()
	return own.Marked() && primary.Marked() && primary.Lacks(own, nil) && !own.Contains(primary)
}

// reportLine adds the descent to a report. It must not change with each snapshot. The lock is held.
func (d *dataset) reportLine(r *registry.DatasetReplica) {
	if d.order.InElection() {
		r.Line = d.line().String()
	} else if d.hasLive {
		r.Line = d.descent.stored
	}
	if r.SetBack != nil {
		r.SetBack.InUse, r.Problem = d.order.inUse, errSetBack.Error()
		r.InSync, r.StandbyProblems, r.CaughtUp, r.HandedOver = nil, nil, "", ""
		r.Overtaken = nil
		r.Compared = nil
	}
}
