package replicator

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/volume/history"
)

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

func (k *disk) ledgerFile() string { return filepath.Join(k.dir, "ledger") }

func (k *disk) loadLedger() {
	k.ledger.stored, _ = os.ReadFile(k.ledgerFile())
	if json.Unmarshal(k.ledger.stored, &k.ledger) != nil && exists(k.ledgerFile()) {
		k.ledger = ledger{ScrubbedAt: time.Unix(0, 0)} // it may have named damage, so a scrub is due
	}
	k.ledger.complete.Store(k.ledger.Complete)
}

// saveLedger leaves a failed write to the next call, since a full pool must be able to delete snapshots.
func (k *disk) saveLedger() {
	l := &k.ledger
	isGone := func(name string) bool { return !exists(k.pathOf(name)) }
	l.Damaged, l.Unshared = slices.DeleteFunc(l.Damaged, isGone), slices.DeleteFunc(l.Unshared, isGone)
	l.complete.Store(l.Complete)
	text, err := json.Marshal(l)
	if err != nil || bytes.Equal(text, l.stored) || !exists(k.dir) {
		return
	}
	if k.host.WriteSync(k.dir, k.ledgerFile(), text) == nil {
		l.stored = text
	}
}

// pathOf is where a snapshot of the history or a kept one is; empty: that is no name.
func (k *disk) pathOf(name string) string {
	if path, ok := history.Path(name); ok {
		return filepath.Join(k.dir, path)
	}
	return ""
}

// pin and the function that it returns need the lock.
func (k *disk) pin(abort func(), paths ...string) (unpin func()) {
	p := &pin{paths, abort}
	k.ledger.pins = append(k.ledger.pins, p)
	return func() { k.ledger.pins = slices.DeleteFunc(k.ledger.pins, func(other *pin) bool { return other == p }) }
}

func (k *disk) isPinned(path string) bool {
	return slices.ContainsFunc(k.ledger.pins, func(p *pin) bool { return slices.Contains(p.paths, path) })
}

// deleteFromHistory deletes snapshots; on the primary, the other machines follow. btrfs can't delete
// one that is being sent, so that transfer ends and then deletes it.
func (k *disk) deleteFromHistory(snapshots ...history.Snapshot) error {
	if len(snapshots) == 0 {
		return nil
	}
	var paths []string
	for _, s := range snapshots {
		path := k.historyPath(s)
		for _, p := range k.ledger.pins {
			if slices.Contains(p.paths, path) {
				p.abort()
			}
		}
		if !k.isPinned(path) && exists(path) {
			paths = append(paths, path)
		}
	}
	if k.hasLive {
		k.ledger.Deleted = history.NoteDeleted(k.ledger.Deleted, snapshots...)
		k.ledger.version++
	}
	defer k.saveLedger()
	return k.host.Delete(paths...)
}

// finishDeletions deletes the snapshots that a transfer or a power cut has left.
func (k *disk) finishDeletions() error {
	all, err := k.readHistory()
	if err != nil {
		return err
	}
	return k.deleteFromHistory(history.Offer{Deleted: k.ledger.Deleted}.Obsolete(all, false)...)
}
