package replicator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/registry"
)

// A new volume whose name has backups holds its units until somebody chooses. The hold is derived from
// the data in each round, so a restore ends it, and the undoing of a restore brings it back.

// holds keeps units from starting on a new, empty volume that may need a restore.
type holds struct {
	*datasetEnv
	layout
	dataset datasetView
	limit   *quota
	secrets *backupSecrets
	holdState
}

// holdState is what a primary knows of its new volumes. The dataset's lock guards it.
type holdState struct {
	lookups  map[string]*lookup // by volume
	report   *registry.Holds    // never changed; nil: there is nothing to say
	starters []string           // of the order from which the report is
	lastErr  string             // why the notes were not written

	wasRunning map[string]bool // by volume: a unit had it when the order with Backup= arrived
}

// holdPhase is how far the question is whether a new volume needs a restore.
type holdPhase string

const (
	holdNone      holdPhase = ""
	holdChecking  holdPhase = "checking"   // units wait while the repository is asked
	holdWaiting   holdPhase = "waiting"    // units wait for a choice
	holdLockedOut holdPhase = "locked-out" // units wait until the repository can be read, or for a choice
	holdSettled   holdPhase = "settled"    // there is no backup, or somebody has chosen
)

// holdNote is kept beside a volume, and is replicated with it.
type holdNote struct {
	Phase        holdPhase `json:"phase"`
	BackupUnixMs int64     `json:"backupUnixMs,omitempty"` // with holdWaiting
	Failure      string    `json:"failure,omitempty"`      // with holdLockedOut
	Seed         bool      `json:"seed,omitempty"`         // its files are only from an import; a later primary can't tell
}

func (n holdNote) blocks() bool {
	return n.Phase == holdChecking || n.Phase == holdWaiting || n.Phase == holdLockedOut
}

// holdFacts are what a volume's next note depends on.
type holdFacts struct {
	accepted    bool  // somebody has chosen it as it is
	isNew       bool  // no unit has written to it, and it was not restored
	ordered     bool  // it is to have backups
	wasRunning  bool  // a unit was running with it before it got Backup=
	knownUnixMs int64 // its latest backup, by the cluster's record
	lookup      lookupResult
}

// nextHold does no I/O. A hold outlasts Backup=, which goes with its unit when a release is rolled back.
func nextHold(was holdNote, f holdFacts) holdNote {
	latest := max(was.BackupUnixMs, f.knownUnixMs, f.lookup.latestUnixMs)
	switch {
	case f.accepted, was.Phase == holdSettled:
		return holdNote{Phase: holdSettled}
	case !f.isNew:
		return holdNote{}
	case latest != 0:
		return holdNote{Phase: holdWaiting, BackupUnixMs: latest}
	case !f.ordered:
		return holdNote{}
	case f.lookup.wrongPassword:
		return holdNote{Phase: holdLockedOut, Failure: f.lookup.failure}
	case f.lookup.failure != "" && f.wasRunning && was.Phase != holdLockedOut: // it has started long ago
		return holdNote{Phase: holdSettled}
	case f.lookup.failure != "":
		return holdNote{Phase: holdLockedOut, Failure: f.lookup.failure}
	case f.lookup.answered:
		return holdNote{Phase: holdSettled}
	case was.Phase == holdLockedOut && !f.lookup.newSecret: // a reboot or a failover changes nothing
		return was
	}
	return holdNote{Phase: holdChecking}
}

// holdFile has a note that blocks containers, and releaseFile any other.
func (k *layout) holdFile(volume string) string {
	return filepath.Join(k.live(), store.HoldPrefix+volume)
}
func (k *layout) releaseFile(volume string) string {
	return filepath.Join(k.live(), ".hold-ended."+volume)
}

func (k *layout) readHold(volume string) (n holdNote) {
	text, err := os.ReadFile(k.holdFile(volume))
	if err == nil {
		n.Phase = holdChecking
	} else {
		text, _ = os.ReadFile(k.releaseFile(volume))
	}
	_ = json.Unmarshal(text, &n) // without a note, the repository is asked again
	return n
}

func (h *holds) writeHold(volume string, n holdNote) error {
	file, other := h.releaseFile(volume), h.holdFile(volume)
	if n.blocks() {
		file, other = other, file
	}
	text, err := json.Marshal(n)
	if n.Phase == holdNone {
		err = os.RemoveAll(file)
	} else if err == nil {
		err = h.host.WriteSync(h.live(), file, text)
	}
	return errors.Join(err, os.RemoveAll(other), h.host.SyncDir(h.live()))
}

func (k *layout) isSeed(volume string) bool {
	return k.host.Store.Volumes().IsSeed(volume) || k.readHold(volume).Seed
}

// isNew says that a volume has nothing that a unit has written, and was neither restored nor backed up.
func (k *layout) isNew(volume string) bool {
	if exists(k.historyFile(volume)) || !k.linked(volume) {
		return false
	}
	made, _ := k.readReceipt(volume) // a damaged one proves no restore
	restored := made.Kept != "" && !made.Reverted
	return !restored && (k.isEmpty(volume) || k.isSeed(volume))
}

// knownBackup goes by the cluster's record. A backup of unknown volumes counts only if all volumes are
// new, and the repository can't say more.
func (h *holds) knownBackup(o order, volume string) (unixMs int64) {
	hasData := func(v string) bool { return !h.isNew(v) }
	if h.lookupResult(o, volume).failure == "" || slices.ContainsFunc(o.Volumes, hasData) {
		return o.LastBackups[volume]
	}
	return cmp.Or(o.LastBackups[volume], o.LastUnnamedBackup)
}

// mayHold is false for a dataset that has nothing to do with backups.
func (h *holds) mayHold(o order) bool {
	hasHold := func(volume string) bool { return exists(h.holdFile(volume)) }
	return o.Backup != nil || len(o.LastBackups)+len(o.Accepted) > 0 || slices.ContainsFunc(o.Volumes, hasHold)
}

// tendHolds follows an order before the report says that the volumes are in place. Only run calls it.
func (h *holds) tendHolds(ctx context.Context, o order) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.dataset.isServing() || !h.mayHold(o) {
		h.holdState = holdState{wasRunning: h.wasRunning}
		return
	}
	if h.dataset.checkWritable() != nil {
		return
	}
	h.report, h.starters = &registry.Holds{Held: map[string]int64{}, Unchecked: map[string]string{}}, o.starters
	var failed error
	for _, volume := range o.Volumes {
		failed = errors.Join(failed, h.tendHold(o, volume))
	}
	h.beginLookups(ctx, o)
	if failed != nil && failed.Error() != h.lastErr {
		h.lastErr = failed.Error()
		h.replicator.log.Warn("hold of a new volume not saved", "dataset", h.name, "error", failed)
	}
}

// tendHold brings a volume's note up to date, and adds it to the report.
func (h *holds) tendHold(o order, volume string) (err error) {
	was, report := h.readHold(volume), h.report
	facts := holdFacts{
		// The volume of a .volume file is portable if its container has Data=fresh.
		accepted:    slices.Contains(slices.Concat(o.Accepted, o.fresh, o.Portable), volume),
		isNew:       h.isNew(volume),
		ordered:     o.Backup != nil && !slices.Contains(o.Unused, volume),
		wasRunning:  h.wasRunning[volume],
		knownUnixMs: h.knownBackup(o, volume),
		lookup:      h.lookupResult(o, volume),
	}
	next := nextHold(was, facts)
	next.Seed = next.blocks() && h.isSeed(volume)
	if next != was {
		err = h.limit.despiteLimit(func() error { return h.writeHold(volume, next) })
	}
	switch {
	case next.Phase == holdChecking:
		report.Checking = append(report.Checking, volume)
	case next.Phase == holdWaiting:
		report.Held[volume] = next.BackupUnixMs
	case next.Phase == holdLockedOut: // it is held, and no time is known
		report.Held[volume], report.Unchecked[volume] = 0, next.Failure
	case err == nil:
		delete(h.lookups, volume)
	}
	if err == nil && slices.Contains(o.Accepted, volume) {
		report.Accepted = append(report.Accepted, volume)
	}
	return err
}
