package replicator

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// historyState is what a dataset remembers of its history between rounds. The snapshots themselves
// are always read from the disk.
type historyState struct {
	// Only run uses these.
	tendedAt time.Time
	served   bool // at that time

	// The dataset's lock guards these.
	followers      map[string]*follower // on the primary, by machine
	followersOf    *streams
	abortReceiving func() // on a standby, while a snapshot arrives
	scrub          scrubState

	// mu is separate from the dataset's lock, so that calls are answered during a restore.
	mu      sync.Mutex
	failed  error
	restore slowCall[string] // the last one
	revert  slowCall[string]

	reverted string // the operation that was last undone; the dataset's lock guards it

}

func (k *disk) historyDir() string { return filepath.Join(k.dir, "history") }
func (k *disk) historyPath(s history.Snapshot) string {
	return filepath.Join(k.historyDir(), s.String())
}

// readHistory returns the snapshots, the oldest first. It needs no lock.
func (k *disk) readHistory() (all []history.Snapshot, err error) {
	found, err := os.ReadDir(k.historyDir())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range found {
		if s, ok := history.Parse(e.Name()); ok {
			all = append(all, s)
		}
	}
	return all, err
}

// hasHistory is also true if that is not known.
func (k *disk) hasHistory() bool {
	all, err := k.readHistory()
	return len(all) > 0 || err != nil
}

func (k *disk) addToHistory(kind history.Kind, release string) (history.Snapshot, error) {
	s, ok := history.Parse(history.Snapshot{Taken: time.Now(), Kind: kind, Release: release}.String())
	switch {
	case !ok:
		return s, api.BadRequest("%q is not the ID of a release", release)
	case exists(k.historyPath(s)): // btrfs would put the new one inside it
		return s, api.Conflict("snapshot %s exists; try again", s)
	}
	if err := os.MkdirAll(k.historyDir(), 0o700); err != nil {
		return s, err
	}
	err := k.host.Snapshot(k.live(), k.historyPath(s))
	k.ledger.addedAt = time.Now()
	k.ledger.version++
	return s, err
}

func (k *disk) eraseHistory() error {
	all, err := k.readHistory()
	return errors.Join(err, k.deleteFromHistory(all...))
}

// differsFrom says whether the writable copy has changed since a snapshot, or may have.
func (k *disk) differsFrom(s history.Snapshot) bool {
	now, err := k.host.Stat(k.live())
	then, missing := k.host.Stat(k.historyPath(s))
	return err != nil || missing != nil || now.Changed != then.Changed
}

// tendHistory takes the periodic snapshot and deletes the expired ones: in the first round of each
// hour, when the machine becomes the primary, and each minute after a failure. Only run calls it.
func (d *dataset) tendHistory(now time.Time) {
	h, period := &d.history, time.Hour
	if h.problem() != nil {
		period = time.Minute
	}
	if d.order.Dataset == nil || !d.loaded || now.Truncate(period).Equal(h.tendedAt.Truncate(period)) && h.served == d.serves {
		return
	}
	h.tendedAt, h.served = now, d.serves
	d.mu.Lock()
	defer d.mu.Unlock()
	d.noteHistory(errors.Join(d.removeUnfinished(), d.finishDeletions(), d.takePeriodic(now), d.expire()))
}

func (h *historyState) problem() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.failed
}

// noteHistory records the result of work that no caller waits for.
func (d *dataset) noteHistory(err error) {
	d.history.mu.Lock()
	defer d.history.mu.Unlock()
	if err != nil && d.history.failed == nil {
		d.replicator.log.Warn("snapshots not taken or not deleted", "dataset", d.name, "error", err)
	}
	if d.history.failed = err; err != nil {
		d.history.failed = fmt.Errorf("hourly snapshots fail: %w", err)
	}
}

func (d *dataset) takePeriodic(now time.Time) error {
	all, err := d.readHistory()
	if err != nil || !d.serves || len(d.order.Volumes) == 0 {
		return err
	}
	if kind, due := history.Due(all, now, d.differsFrom); due {
		_, err = d.addToHistory(kind, "")
	}
	return err
}

// expire deletes the expired snapshots, and with the last one the directory of a dropped copy.
// The lock is held.
func (d *dataset) expire() error {
	all, err := d.readHistory()
	if err == nil {
		err = d.deleteFromHistory(d.expired(all, time.Now(), d.hasLive || len(d.snapshots) > 0)...)
	}
	if d.history.abortReceiving == nil { // a crash may have left a part of a snapshot
		err = errors.Join(err, d.clearIncoming())
	}
	if err == nil && d.failed == nil && d.ownReplica().IsToDrop(d.order.Dataset) {
		err = d.erase(false, d.state)
	}
	return err
}

// expireAfterCall is expire for a call that has succeeded, and must say so.
func (d *dataset) expireAfterCall() {
	hook.Signal(d.wake) // for the standbys and the report
	if err := d.expire(); err != nil {
		d.noteHistory(err)
	}
}

func (d *dataset) listHistory(context.Context, api.None) (api.DatasetSnapshots, error) {
	list := api.DatasetSnapshots{ByVolume: map[string][]history.Snapshot{}, Kept: d.readKept(), Complete: d.ledger.complete.Load()}
	if err := d.history.problem(); err != nil {
		list.Problem = err.Error()
	}
	all, err := d.readHistory()
	for _, volume := range d.next.Load().GetVolumes() {
		for _, s := range all {
			if exists(filepath.Join(d.historyPath(s), volume)) { // it may have joined the dataset later
				list.ByVolume[volume] = append(list.ByVolume[volume], s)
			}
		}
	}
	return list, err
}

func (d *dataset) takeForCaller(ctx context.Context, in api.SnapshotRequest) (s history.Snapshot, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	// A release that has stopped waiting may have changed the data by now.
	if err := errors.Join(ctx.Err(), d.checkWritable()); err != nil {
		return s, err
	}
	all, err := d.readHistory()
	kind, manual := history.Manual, slices.DeleteFunc(all, func(s history.Snapshot) bool { return s.Kind != history.Manual })
	switch {
	case err != nil:
		return s, err
	case in.Release != "":
		kind = history.Release
	case len(manual) >= history.ManualMax:
		return s, api.Conflict("it has %d manual snapshots; delete one first: clusterctl volume snapshot %s --delete %s", len(manual), d.order.Volumes[0], manual[0])
	}
	if s, err = d.addToHistory(kind, in.Release); err != nil {
		return s, err
	}
	if kind == history.Release && ctx.Err() != nil { // the new version may have started meanwhile
		return s, errors.Join(ctx.Err(), d.deleteFromHistory(s))
	}
	d.expireAfterCall()
	return s, nil
}

func (d *dataset) deleteForCaller(_ context.Context, s history.Snapshot) (history.Snapshot, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := history.Parse(s.String()); !ok { // one that is gone is no error: a standby may have followed its primary
		return s, api.NotFound("it has no snapshot %s", s)
	}
	if err := d.deleteFromHistory(s); err != nil {
		return s, err
	}
	d.expireAfterCall()
	return s, d.syncPool()
}
