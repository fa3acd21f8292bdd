package replicator

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// snapshotHistory takes and expires the snapshots from which users restore volumes, and answers the calls
// about them. On a standby, it receives them from the primary. The list of snapshots is always read from
// the disk.
type snapshotHistory struct {
	*datasetEnv
	layout
	dataset      historySource
	historyStore *historyStore
	receiver     streamReceiver
	restores     interface{ removeUnfinished() error }

	// Only dataset.run uses these.
	tendedAt time.Time
	served   bool // at that time

	// abortReceiving ends the snapshot that is arriving; nil: there is none. The dataset's lock guards it.
	abortReceiving func()

	// failedMu is separate from the dataset's lock, so that calls are answered during a restore.
	failedMu sync.Mutex
	failed   error // of the last work that no caller waited for
}

// tendHistory takes the periodic snapshot and deletes the expired ones: in the first round of each
// hour, when the machine becomes the primary, and each minute after a failure. Only run calls it.
func (h *snapshotHistory) tendHistory(now time.Time) {
	period := time.Hour
	if h.problem() != nil {
		period = time.Minute
	}
	isTended := now.Truncate(period).Equal(h.tendedAt.Truncate(period)) && h.served == h.dataset.isServing()
	if h.dataset.appliedOrder().Dataset == nil || !h.dataset.isLoaded() || isTended {
		return
	}
	h.tendedAt = now
	h.served = h.dataset.isServing()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.noteHistory(errors.Join(h.restores.removeUnfinished(), h.historyStore.finishDeletions(), h.takePeriodic(now),
		h.expire()))
}

func (h *snapshotHistory) problem() error {
	h.failedMu.Lock()
	defer h.failedMu.Unlock()
	return h.failed
}

// noteHistory records the result of work that no caller waits for.
func (h *snapshotHistory) noteHistory(err error) {
	h.failedMu.Lock()
	defer h.failedMu.Unlock()
	if err != nil && h.failed == nil {
		h.replicator.log.Warn("snapshots not taken or not deleted", "dataset", h.name, "error", err)
	}
	h.failed = err
	if err != nil {
		h.failed = fmt.Errorf("hourly snapshots fail: %w", err)
	}
}

func (h *snapshotHistory) takePeriodic(now time.Time) error {
	all, err := h.readHistory()
	if err != nil || !h.dataset.isServing() || len(h.dataset.appliedOrder().Volumes) == 0 {
		return err
	}
	if kind, due := history.Due(all, now, h.historyStore.differsFrom); due {
		_, err = h.historyStore.addToHistory(kind, "")
	}
	return err
}

// expire deletes the expired snapshots, and with the last one the directory of a dropped copy.
// The lock is held.
func (h *snapshotHistory) expire() error {
	all, err := h.readHistory()
	if err == nil {
		err = h.historyStore.deleteFromHistory(h.expired(all, time.Now(), h.dataset.hasData())...)
	}
	if h.abortReceiving == nil { // a crash may have left a part of a snapshot
		err = errors.Join(err, h.historyStore.clearIncoming())
	}
	if err == nil {
		err = h.dataset.eraseIfDropped()
	}
	return err
}

// expired counts the snapshots of each volume: those from before a merge have only some volumes.
func (h *snapshotHistory) expired(all []history.Snapshot, now time.Time, primary bool) []history.Snapshot {
	expired := history.Expired(all, now, primary)
	for _, volume := range h.dataset.appliedOrder().GetVolumes() {
		own := slices.DeleteFunc(slices.Clone(all), func(s history.Snapshot) bool {
			return !exists(filepath.Join(h.historyPath(s), volume))
		})
		old := history.Expired(own, now, primary)
		expired = slices.DeleteFunc(expired, func(s history.Snapshot) bool {
			return slices.Contains(own, s) && !slices.Contains(old, s)
		})
	}
	return expired
}

// expireAfterCall is expire for a call that has succeeded, and must say so.
func (h *snapshotHistory) expireAfterCall() {
	hook.Signal(h.wake) // for the standbys and the report
	if err := h.expire(); err != nil {
		h.noteHistory(err)
	}
}

func (h *snapshotHistory) listHistory(context.Context, api.None) (api.DatasetSnapshots, error) {
	list := api.DatasetSnapshots{ByVolume: map[string][]history.Snapshot{}, Kept: h.readKept(),
		Complete: h.historyStore.ledger.complete.Load()}
	if err := h.problem(); err != nil {
		list.Problem = err.Error()
	}
	all, err := h.readHistory()
	for _, volume := range h.next.Load().GetVolumes() {
		for _, s := range all {
			if exists(filepath.Join(h.historyPath(s), volume)) { // it may have joined the dataset later
				list.ByVolume[volume] = append(list.ByVolume[volume], s)
			}
		}
	}
	return list, err
}

func (h *snapshotHistory) takeForCaller(ctx context.Context, in api.SnapshotRequest) (s history.Snapshot, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	// A release that has stopped waiting may have changed the data by now.
	if err := errors.Join(ctx.Err(), h.dataset.checkWritable()); err != nil {
		return s, err
	}
	all, err := h.readHistory()
	kind := history.Manual
	manual := slices.DeleteFunc(all, func(s history.Snapshot) bool { return s.Kind != history.Manual })
	switch {
	case err != nil:
		return s, err
	case in.Release != "":
		kind = history.Release
	case len(manual) >= history.ManualMax:
		return s, api.Conflict("it has %d manual snapshots; delete one first: clusterctl volume snapshot %s --delete %s", len(manual), h.dataset.appliedOrder().Volumes[0], manual[0])
	}
	if s, err = h.historyStore.addToHistory(kind, in.Release); err != nil {
		return s, err
	}
	if kind == history.Release && ctx.Err() != nil { // the new version may have started meanwhile
		return s, errors.Join(ctx.Err(), h.historyStore.deleteFromHistory(s))
	}
	h.expireAfterCall()
	return s, nil
}

func (h *snapshotHistory) deleteForCaller(_ context.Context, s history.Snapshot) (history.Snapshot, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if _, ok := history.Parse(s.String()); !ok { // one that is gone is no error: a standby may have followed its primary
		return s, api.NotFound("it has no snapshot %s", s)
	}
	if err := h.historyStore.deleteFromHistory(s); err != nil {
		return s, err
	}
	h.expireAfterCall()
	return s, h.syncPool()
}
