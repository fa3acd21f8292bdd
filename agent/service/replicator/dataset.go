package replicator

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/service/replicator/host"
	"github.com/clusterd/clusterd/agent/service/replicator/protocol"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// order is what the cluster wants of a dataset here. Its Dataset is nil if it has said nothing.
type order struct {
	*registry.Dataset
	inUse    bool
	attempt  int64       // as in replica.Order
	starting []string    // likewise
	starters []string    // likewise
	fresh    []string    // likewise
	users    []unit.Name // likewise
	// sentSecrets has the values of the repositories' secrets by name, if a call has brought them.
	sentSecrets map[string][]byte

	clusterID string
	epoch     uint64 // the registry's
}

// isRestored says that the order comes from a backup of the registry, and may be older than the copy.
func (o order) isRestored() bool {
	return o.Dataset != nil && (o.Term.GetEpoch() < o.epoch || o.Phase == registry.DatasetPhase_DATASET_RECOVERING)
}

// dataset is this machine's replica of one dataset. It follows the cluster's orders, which make it the
// primary or a standby, and delegates each further subject to one of its parts.
type dataset struct {
	datasetEnv
	parts

	promise promise // on a standby; it has its own lock
	granted granted // on the primary; it has its own lock

	// The dataset's lock guards the rest.
	disk
	order    order // that was carried out last
	failed   error // why that order is not complete
	serves   bool  // it is the primary, and all volumes are in place
	descent  descent
	age      ageState
	takenAt  time.Time // when the newest snapshot was last known to be current
	streams  *streams
	share    shareState
	flushing flushState
}

// streams are the transfers under one order. Another order ends them first.
type streams struct {
	ctx    context.Context
	cancel context.CancelFunc
	ended  sync.WaitGroup
}

// run carries out orders, and reports, until ctx ends or nothing is left of the dataset.
func (d *dataset) run(ctx context.Context) {
	defer d.promise.timer.Stop()
	defer d.endStreams()
	defer d.backups.endBackupJob()
	for {
		select {
		case <-ctx.Done():
			d.sender.sendLast(ctx)
			return
		case <-d.wake:
		case <-time.After(untilRound()):
		}
		d.host.Yield(d.name)
		o := *d.next.Load()
		d.holds.noteRunningVolumes(o)
		d.follow(ctx, o)
		d.holds.tendHolds(ctx, o)
		d.confirmer.tendBarrier()
		d.tendAge()
		d.history.tendHistory(time.Now())
		d.historySender.tendFollowers()
		d.scrubber.tendScrub(ctx)
		d.backups.tendBackups(ctx)
		d.limit.tendLimit(ctx)
		d.tendShare()
		if report, empty := d.report(); !d.replicator.publish(d, report, empty) {
			return
		}
	}
}

// untilRound makes all datasets wake at the same moments. Waking the process costs more than
// looking at an idle dataset.
func untilRound() time.Duration {
	now := time.Now()
	return now.Truncate(roundEvery).Add(roundEvery).Sub(now)
}

// ownReplica describes the disk to package protocol. The lock is held.
func (d *dataset) ownReplica() protocol.Replica {
	return protocol.Replica{
		Machine:  d.replicator.machine,
		Term:     d.state.GetTerm(),
		HeldIn:   d.state.GetLive(),
		Writable: d.hasLive,
		Newest:   d.newest(),
	}
}

// follow makes the disk match an order. Only run calls it, and only it changes d.order.
func (d *dataset) follow(ctx context.Context, o order) {
	same := o.inUse == d.order.inUse && o.attempt == d.order.attempt && proto.Equal(o.Dataset, d.order.Dataset)
	if done := d.loaded && d.failed == nil && d.joins.isDone(); done && same {
		return
	}
	d.look(ctx, o)
	if !d.isPrimary(o) {
		d.backups.endBackupJob()
	}
	if !protocol.RoundsGoOn(d.order.Dataset, o.Dataset) {
		d.endStreams()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.failed
	d.order = o
	d.failed = d.limit.despiteLimit(func() error { return d.carryOut(o) })
	if d.failed != nil && (was == nil || was.Error() != d.failed.Error()) {
		d.replicator.log.Warn("order not carried out", "dataset", d.name, "error", d.failed)
	}
	d.joins.regroup(o)
	d.noteStoredTerm()
	d.confirmer.followConfirmations()
	if d.streams == nil && d.failed == nil && protocol.AllowsRounds(o.Dataset) {
		d.streams = &streams{}
		d.streams.ctx, d.streams.cancel = context.WithCancel(context.WithoutCancel(ctx))
		d.sender.startSenders()
	}
	d.sender.wakeSenders()
}

func (d *dataset) endStreams() {
	d.mu.Lock()
	s := d.streams
	d.streams = nil
	d.mu.Unlock()
	if s != nil {
		s.cancel()
		s.ended.Wait()
	}
}

// carryOut is follow without the transfers. The lock is held.
func (d *dataset) carryOut(o order) error {
	d.serves = false
	p, err := d.replicator.openPool()
	if err == nil {
		err = d.load()
	}
	if err != nil || o.Dataset == nil {
		return err
	}
	if o.Term.Compare(d.state.Term) > 0 {
		d.sender.final = registry.SnapshotID{}
	}
	switch d.ownReplica().RoleIn(o.Dataset) {
	case protocol.Refuse:
		return fmt.Errorf("its copy is of term %d, which is later than the cluster store's %d",
			d.state.Term.Count, o.Term.GetCount())
	case protocol.Drop:
		return d.drop(o)
	case protocol.CloseTerm:
		return d.remember(o)
	case protocol.Hold:
		d.flushing.ensure(p)
		err = d.hold(o, p)
		d.serves = err == nil || errors.Is(err, errStaysPlain) // but it is neither replicated nor moved
		return err
	}
	return d.standBy(o)
}

// remember stores the order's term, before anything is done under it.
func (d *dataset) remember(o order) error {
	next := protocol.NextState(d.state, o.Dataset, d.replicator.machine)
	if o.Term.Compare(d.state.Term) != 0 {
		d.noteAge(o, next)
	}
	if o.Phase == registry.DatasetPhase_DATASET_HANDING_OVER && o.Primary == d.replicator.machine {
		next.SeenBoot = d.host.BootID // it will be a listed standby before its first round
	}
	return d.save(next)
}

// hold makes the dataset writable.
func (d *dataset) hold(o order, p host.Pool) error {
	if err := d.checkNotSetBack(o, d.descent.seen...); err != nil {
		return err
	}
	if err := d.remember(o); err != nil {
		return err
	}
	var err error
	switch d.ownReplica().SourceFor(o.Dataset) {
	case protocol.WritableReplica:
	case protocol.NewestSnapshot:
		err = d.host.Clone(d.path(d.newest()), d.live())
	case protocol.NewVolumes:
		if err = d.downloads.beginWithDownload(o); err == nil {
			err = d.createLive()
		}
	default:
		err = errors.New("it is to hold the volume, but lacks the data")
	}
	if err != nil {
		return err
	}
	d.hasLive = true
	if err := d.restores.finishReplacement(); err != nil {
		return err
	}
	if err := d.mark(o); err != nil {
		return err
	}
	var plain error
	for _, volume := range o.Volumes {
		if err := d.links.adopt(volume, p); errors.Is(err, errStaysPlain) {
			plain = fmt.Errorf("volume %s: %w", volume, err)
		} else if err != nil {
			return fmt.Errorf("volume %s: %w", volume, err)
		}
	}
	return plain
}

// standBy makes the dataset ready for the primary's streams.
func (d *dataset) standBy(o order) error {
	if err := errors.Join(d.remember(o), d.demote(o)); err != nil {
		return err
	}
	for _, volume := range o.Volumes {
		if err := d.links.link(volume); err != nil {
			return fmt.Errorf("volume %s: %w", volume, err)
		}
	}
	return nil
}

// demote turns a former primary's writable copy into its newest snapshot.
func (d *dataset) demote(o order) error {
	if !d.hasLive {
		return nil
	}
	if err := d.checkUnused(o); err != nil {
		return err
	}
	if err := d.flatten(); err != nil {
		return err
	}
	d.backups.forgetLongPaths()
	d.leftOut = leftOut{}                        // the last snapshot has the long paths, too
	if err := d.host.SyncFS(d.dir); err != nil { // or writes in the page cache would not count as changes
		return err
	}
	if d.changed() {
		if _, err := d.snapshot(); err != nil {
			return err
		}
	}
	err := d.host.Delete(d.live())
	d.hasLive, d.takenAt = err != nil, time.Time{}
	return err
}

// checkUnused returns an error while something may write to the dataset.
func (d *dataset) checkUnused(o order) error {
	if o.inUse {
		return errors.New("a unit here still uses it")
	}
	return d.replicator.checkNoContainer(o.Volumes...)
}

// drop deletes the copy. Unless the volume is removed, writes that only this machine has are kept.
func (d *dataset) drop(o order) error {
	if err := d.demote(o); err != nil {
		return err
	}
	newest := d.newest()
	// from backups, and not from a copy
	beganAnew := o.Origin == "" && d.state.Primary != "" && d.state.Primary != o.Primary
	isUnique := beganAnew || protocol.IsBeyondOrigin(newest, d.state.Live, o.Origin) || d.primaryLacksReplica(o)
	if isUnique && !o.Removed {
		if err := d.keep(newest); err != nil {
			return err
		}
	}
	for _, volume := range o.Volumes {
		if err := d.links.unlink(volume); err != nil {
			return err
		}
	}
	if err := d.backups.eraseBackupDir(); err != nil {
		return err
	}
	return d.erase(o.Removed, &registry.DatasetReplica{Term: o.Term, Volumes: o.Volumes})
}
