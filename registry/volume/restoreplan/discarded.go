package restoreplan

import (
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// DiscardedNotes warn that no backup follows a restore, so the latest one may have the discarded data.
func DiscardedNotes(p *status.Snapshot, a volumecalls.Application, at time.Time) (notes []string) {
	datasets, operations, advised := status.Datasets(p.View), volumestatus.Operations(p.View), map[string]bool{}
	mayBackUp := !a.Foreign && !volumestatus.IsDrill(p.View)
	for _, b := range a.Backups {
		isLatest := b.Of == b.Volume && (at.IsZero() || slices.Equal(b.Tags, b.LatestTags))
		if at.IsZero() {
			notes = append(notes, replacedNotes(operations, b)...)
		}
		// A new primary makes a backup by itself, and a drill must make none.
		d := datasets[b.Volume]
		waitsForSchedule := d.GetBackup() != nil && b.LostOn == "" && mayBackUp
		if !isLatest && waitsForSchedule && !advised[d.Name] {
			advised[d.Name] = true
			notes = append(notes, fmt.Sprintf("the restored data does not become the latest backup of %s; once you have checked it: clusterctl volume backup %[1]s", b.Volume))
		}
	}
	return notes
}

// replacedNotes warn of a backup whose volume was restored to other data after it was made.
func replacedNotes(operations []*registry.Operation, b volumecalls.Backup) []string {
	for _, o := range slices.Backward(operations) {
		isRestore := o.Kind == operation.RestoreBackup || o.Kind == operation.Restore
		isDoneSince := o.Failure == "" && o.EndedUnixMs > b.Time.UnixMilli()
		if !isRestore || !isDoneSince || !slices.Contains(o.Volumes(), b.Of) {
			continue
		}
		note := fmt.Sprintf("this backup of %s is from before its restore at %s, and may bring back the data that was discarded then", b.Of, when(time.UnixMilli(o.EndedUnixMs)))
		switch used := backupUsed(o, b.Of); {
		case used.GetId() == b.ID:
			return nil
		case used.GetOf() == b.Of:
			note += "; " + atFlag(time.UnixMilli(used.UnixMs)) + " repeats that restore"
		}
		return []string{note}
	}
	return nil
}

// backupUsed is nil if the operation has restored the volume from a snapshot.
func backupUsed(o *registry.Operation, volume string) *registry.PartBackup {
	for _, part := range o.Parts {
		for _, b := range part.Backups {
			if b.Volume == volume {
				return b
			}
		}
	}
	return nil
}

func atFlag(t time.Time) string { return "--at " + phrase.ShellWord(when(t)) }
