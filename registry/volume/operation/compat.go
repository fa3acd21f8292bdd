package operation

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// A leader of release 0.4 remembers what an operation has given up only by the notes below. It may
// continue our operations and we may continue its own, so never reword them.

// unlockedNote is followed by the cause.
func (k *planner) unlockedNote(m string) string {
	return "the standby " + k.called(m) + " has not locked the volumes: "
}

func (k *planner) askedBackNote(part *registry.OperationPart) string {
	return "volume " + part.Volumes[0] + " is asked to move back to " + k.called(part.Machine) + ", to undo the restore there"
}

func lateNote(part *registry.OperationPart, phase registry.OperationPhase) string {
	state := "earlier"
	if phase == Undo {
		state = "restored"
	}
	return "the standbys of volume " + part.Volumes[0] + " may still have the " + state + " data; see clusterctl volume list"
}

// readOlderNotes sets the fields for the notes that such a leader has added. Each note is read once.
func (k *planner) readOlderNotes() {
	if int(k.NotesInFields) >= len(k.Notes) {
		return
	}
	unread := k.Notes[k.NotesInFields:]
	k.NotesInFields = uint32(len(k.Notes))
	has := func(beginning string) bool {
		return slices.ContainsFunc(unread, func(note string) bool { return strings.HasPrefix(note, beginning) })
	}
	for _, m := range slices.Sorted(maps.Keys(k.Locks)) {
		if !k.Locks[m] && has(k.unlockedNote(m)) {
			k.giveUpLock(m)
		}
	}
	for _, part := range k.Parts {
		part.AskedBack = part.AskedBack || has(k.askedBackNote(part))
		part.SyncGivenUp = part.SyncGivenUp || has(lateNote(part, Act))
		part.UndoSyncGivenUp = part.UndoSyncGivenUp || has(lateNote(part, Undo))
	}
}
