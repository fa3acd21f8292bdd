package await

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// dataLines ends the error of a failed release: which units have stayed, and how to go back with the data.
func dataLines(set string, r api.Release) string {
	command := phrase.DataRollback(set, r.DataBackTo)
	switch {
	case len(r.Kept) > 0 && r.DataBackTo != 0:
		return "\n" + phrase.Kept(r.Kept) + "\napply again with a fix, or go back together with the data: " + command
	case len(r.Kept) > 0:
		return "\n" + phrase.Kept(r.Kept) + "\napply again with a fix; the release has no snapshot to roll the data back to"
	case r.DataBackTo != 0 && len(r.Downgrades) == 0: // the release itself has tried an earlier version
		return fmt.Sprintf("\nif the version of release %d can't read the present data, restore that too: %s", r.DataBackTo, command)
	}
	return ""
}

// repairLines has the advice for the downgraded units that fail. A unit that restarts without end may
// be running just now, so the release's own finding counts too.
func repairLines(r api.Release, failing []unit.Name) (all []unit.Name, lines string) {
	for _, d := range r.Downgrades {
		if d.Down && !slices.Contains(failing, d.Unit) {
			failing = append(failing, d.Unit)
		}
		if slices.Contains(failing, d.Unit) {
			lines += "\n" + d.Repair
		}
	}
	return failing, lines
}
