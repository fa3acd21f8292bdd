package migrate

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
)

// Releases before 0.5 stored the facts of this file only in sentences. The steps have their own
// copies of those sentences, so that today's may be reworded.

// classifyShortageOfNetwork sets Network.Shortage.
func classifyShortageOfNetwork(rec registry.Record, b background) (registry.Record, bool) {
	if strings.Count(rec.Key, "/") > 1 { // a slice, or a service address
		return rec, false
	}
	return edit(classifyShortage)(rec, b)
}

func classifyShortage(n *registry.Network) bool {
	switch {
	case n.Full == "" || n.Shortage != registry.Shortage_SHORTAGE_UNSPECIFIED:
		return false
	case strings.Contains(n.Full, ", and no service address for "):
		n.Shortage = registry.Shortage_SHORTAGE_ADDRESSES
	case strings.Contains(n.Full, "no slice for another machine"):
		n.Shortage = registry.Shortage_SHORTAGE_SLICES
	default:
		n.Shortage = registry.Shortage_SHORTAGE_REPORTS
	}
	return true
}

// hashVolumesOfNotices sets Notice.About of the notices about volumes. It is read for no others.
func hashVolumesOfNotices(n *registry.Notified) (changed bool) {
	for _, notice := range n.Notices {
		about := volumesOfNotice(notice.Text)
		if notice.About != 0 || about == "" {
			continue
		}
		h := fnv.New64a()
		h.Write([]byte(about))
		notice.About = h.Sum64()
		changed = true
	}
	return changed
}

// volumesOfNotice returns the beginning of a text, if that is "volume a" or "volume group a, b".
func volumesOfNotice(text string) string {
	words := strings.Split(text, " ")
	if len(words) < 3 || words[0] != "volume" {
		return ""
	}
	last := 1
	if words[1] == "group" && strings.HasSuffix(words[2], ",") {
		last = 2
		for last < len(words)-1 && strings.HasSuffix(words[last], ",") {
			last++
		}
	}
	return strings.Join(words[:last+1], " ")
}

// markCancellation sets Operation.Cancellation.
func markCancellation(o *registry.Operation) bool {
	if o.Cancellation != "" || !strings.HasPrefix(o.Failure, "it was canceled by ") {
		return false
	}
	o.Cancellation = o.Failure
	return true
}

// readNotesOfOperation sets the fields that say what an operation has given up.
func readNotesOfOperation(rec registry.Record, b background) (registry.Record, bool) {
	return edit(func(o *registry.Operation) bool { return readNotes(o, b) })(rec, b)
}

func readNotes(o *registry.Operation, b background) (changed bool) {
	if o.Ended() || int(o.NotesInFields) >= len(o.Notes) {
		return false
	}
	unread := o.Notes[o.NotesInFields:]
	o.NotesInFields = uint32(len(o.Notes))
	isNoted := func(beginning string) bool {
		found := slices.ContainsFunc(unread, func(note string) bool { return strings.HasPrefix(note, beginning) })
		changed = changed || found
		return found
	}
	for _, m := range slices.Sorted(maps.Keys(o.Locks)) {
		isAwaited := !o.Locks[m] && !slices.Contains(o.LocksGivenUp, m)
		if isAwaited && isNoted("the standby "+b.nameOf(m)+" has not locked the volumes: ") {
			o.LocksGivenUp = append(o.LocksGivenUp, m)
		}
	}
	for _, part := range o.Parts {
		if len(part.Volumes) == 0 {
			continue
		}
		volume := "volume " + part.Volumes[0]
		askedBack := volume + " is asked to move back to " + b.nameOf(part.Machine) + ", to undo the restore there"
		late := "the standbys of " + volume + " may still have the "
		part.AskedBack = part.AskedBack || isNoted(askedBack)
		part.SyncGivenUp = part.SyncGivenUp || isNoted(late+"earlier data")
		part.UndoSyncGivenUp = part.UndoSyncGivenUp || isNoted(late+"restored data")
	}
	return changed
}

// nameOf returns what notes call a machine.
func (b background) nameOf(id string) string {
	m := registry.MachineID(id)
	record, _ := registry.Decode[registry.Machine](b[registry.MachineKey(m)]) // a removed one has no host name
	return cmp.Or(record.GetHostname(), m.Short())
}
