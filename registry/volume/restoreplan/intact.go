package restoreplan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// IntactNotes warn of a plan that brings back lost or held volumes, and also sets back datasets that
// have their data.
func IntactNotes(p *status.Snapshot, all []volumecalls.Application) []string {
	var intact, waiting []string
	datasets := status.Datasets(p.View)
	for _, a := range all {
		for _, b := range a.Backups {
			switch d := datasets[b.Volume]; {
			case b.Of != b.Volume:
			case b.LostOn != "" || len(volumestatus.BackupsOf(p).HeldVolumes(d)) > 0:
				waiting = append(waiting, d.Users...)
			default:
				intact = append(intact, b.Volume)
			}
		}
	}
	waiting = slices.DeleteFunc(sortedSet(waiting), func(name string) bool { return unit.MakesVolume(unit.Name(name)) })
	if len(intact) == 0 || len(waiting) == 0 {
		return nil
	}
	for i, name := range waiting {
		waiting[i] = phrase.ShellWord(name)
	}
	return []string{fmt.Sprintf("the data of %s is not lost, and also goes back to its backup; to restore only the missing data: clusterctl restore %s",
		strings.Join(intact, ", "), strings.Join(waiting, " "))}
}
