package replicator

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
)

// historyStore adds and deletes the snapshots of a dataset's history, which are what users restore from.
// The dataset's lock guards it.
type historyStore struct {
	layout
	hasLive func() bool // this machine has the writable replica, so the others follow its deletions
	ledger  ledger
}

// ledger is what a copy knows of its snapshots besides their names. To lose it loses no data:
// snapshots stay for longer, and the next scrub finds the damage again.
type ledger struct {
	Deleted    []string  `json:"deleted,omitempty"`  // by a primary
	Complete   bool      `json:"complete,omitempty"` // no other machine had further ones
	Unshared   []string  `json:"unshared,omitempty"` // they share no data with a renewed copy
	Damaged    []string  `json:"damaged,omitempty"`
	Damage     string    `json:"damage,omitempty"` // a file of the present data
	ScrubbedAt time.Time `json:"scrubbedAt,omitzero"`

	stored   []byte
	complete atomic.Bool // for calls that don't take the lock
	version  int         // rises when the primary has news for the other machines
	addedAt  time.Time   // of the last snapshot that was taken here
	pins     []*pin
}

// pin keeps subvolumes from being deleted while they are read.
type pin struct {
	paths []string
	abort func() // ends the reading
}

func (h *historyStore) ledgerFile() string { return filepath.Join(h.dir, "ledger") }

func (h *historyStore) loadLedger() {
	h.ledger.stored, _ = os.ReadFile(h.ledgerFile())
	if json.Unmarshal(h.ledger.stored, &h.ledger) != nil && exists(h.ledgerFile()) {
		h.ledger = ledger{ScrubbedAt: time.Unix(0, 0)} // it may have named damage, so a scrub is due
	}
	h.ledger.complete.Store(h.ledger.Complete)
}

// saveLedger leaves a failed write to the next call, since a full pool must be able to delete snapshots.
func (h *historyStore) saveLedger() {
	l := &h.ledger
	isGone := func(name string) bool { return !exists(h.pathOf(name)) }
	l.Damaged = slices.DeleteFunc(l.Damaged, isGone)
	l.Unshared = slices.DeleteFunc(l.Unshared, isGone)
	l.complete.Store(l.Complete)
	text, err := json.Marshal(l)
	if err != nil || bytes.Equal(text, l.stored) || !exists(h.dir) {
		return
	}
	if h.host.WriteSync(h.dir, h.ledgerFile(), text) == nil {
		l.stored = text
	}
}

// pin and the function that it returns need the lock.
func (h *historyStore) pin(abort func(), paths ...string) (unpin func()) {
	p := &pin{paths, abort}
	h.ledger.pins = append(h.ledger.pins, p)
	return func() { h.ledger.pins = slices.DeleteFunc(h.ledger.pins, func(other *pin) bool { return other == p }) }
}

func (h *historyStore) isPinned(path string) bool {
	return slices.ContainsFunc(h.ledger.pins, func(p *pin) bool { return slices.Contains(p.paths, path) })
}

// deleteFromHistory deletes snapshots; on the primary, the other machines follow. btrfs can't delete
// one that is being sent, so that transfer ends and then deletes it.
func (h *historyStore) deleteFromHistory(snapshots ...history.Snapshot) error {
	if len(snapshots) == 0 {
		return nil
	}
	var paths []string
	for _, s := range snapshots {
		path := h.historyPath(s)
		for _, p := range h.ledger.pins {
			if slices.Contains(p.paths, path) {
				p.abort()
			}
		}
		if !h.isPinned(path) && exists(path) {
			paths = append(paths, path)
		}
	}
	if h.hasLive() {
		h.ledger.Deleted = history.NoteDeleted(h.ledger.Deleted, snapshots...)
		h.ledger.version++
	}
	defer h.saveLedger()
	return h.host.Delete(paths...)
}

// finishDeletions deletes the snapshots that a transfer or a power cut has left.
func (h *historyStore) finishDeletions() error {
	all, err := h.readHistory()
	if err != nil {
		return err
	}
	return h.deleteFromHistory(history.Offer{Deleted: h.ledger.Deleted}.Obsolete(all, false)...)
}

func (h *historyStore) addToHistory(kind history.Kind, release string) (history.Snapshot, error) {
	s, ok := history.Parse(history.Snapshot{Taken: time.Now(), Kind: kind, Release: release}.String())
	switch {
	case !ok:
		return s, api.BadRequest("%q is not the ID of a release", release)
	case exists(h.historyPath(s)): // btrfs would put the new one inside it
		return s, api.Conflict("snapshot %s exists; try again", s)
	}
	if err := os.MkdirAll(h.historyDir(), 0o700); err != nil {
		return s, err
	}
	err := h.host.Snapshot(h.live(), h.historyPath(s))
	h.ledger.addedAt = time.Now()
	h.ledger.version++
	return s, err
}

func (h *historyStore) eraseHistory() error {
	all, err := h.readHistory()
	return errors.Join(err, h.deleteFromHistory(all...))
}

// differsFrom says whether the writable copy has changed since a snapshot, or may have.
func (h *historyStore) differsFrom(s history.Snapshot) bool {
	now, err := h.host.Stat(h.live())
	then, missing := h.host.Stat(h.historyPath(s))
	return err != nil || missing != nil || now.Changed != then.Changed
}

// clearIncoming deletes whatever a stream has made.
func (h *historyStore) clearIncoming() error {
	if !exists(h.incomingDir()) {
		return nil
	}
	found, _ := os.ReadDir(h.incomingDir()) // RemoveAll reports what stays
	for _, e := range found {
		if e.IsDir() { // a link could lead to any subvolume
			_ = h.host.Delete(filepath.Join(h.incomingDir(), e.Name()))
		}
	}
	return os.RemoveAll(h.incomingDir())
}

// isNameTaken says that a snapshot's name belongs to one without the volume, or to a deleted one.
func (h *historyStore) isNameTaken(s history.Snapshot, volume string) bool {
	path := h.historyPath(s)
	return slices.Contains(h.ledger.Deleted, s.String()) || exists(path) && !exists(filepath.Join(path, volume))
}
