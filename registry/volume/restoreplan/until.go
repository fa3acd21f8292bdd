package restoreplan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// cutAfter drops the backups after a time. That is given in seconds, as lists show it.
func cutAfter(groups [][]series, at time.Time) error {
	isLater := func(b backupcalls.Backup) bool { return !at.IsZero() && b.Instant.Truncate(time.Second).After(at) }
	var late, others []series
	for _, together := range groups {
		for i, s := range together {
			together[i].backups = slices.DeleteFunc(slices.Clone(s.backups), isLater)
			if len(together[i].backups) == 0 {
				late = append(late, s)
			} else {
				others = append(others, s)
			}
		}
	}
	if len(late) == 0 {
		return nil
	}
	last := slices.MaxFunc(late, func(a, b series) int { return a.backups[0].Instant.Compare(b.backups[0].Instant) })
	text := fmt.Sprintf("volume %s has no backup at or before %s; the earliest time for all volumes is %s", last.Of, when(at), atFlag(last.backups[0].Instant))
	if command := restoreOnly(others, late, at); command != "" {
		text += "; or restore only those that have one: " + command
	}
	return api.NotFound("%s", text)
}

// restoreOnly returns the commands that restore some volumes, and leave the late ones as they are;
// empty: there are none.
func restoreOnly(some, late []series, at time.Time) string {
	var volumes, users []string
	splitsDataset := false
	for _, s := range some {
		if s.Of != s.Name { // only a whole set takes another's backups
			return ""
		}
		volumes = append(volumes, s.Name)
		for _, name := range s.Source.Users {
			if !unit.MakesVolume(unit.Name(name)) {
				users = append(users, phrase.ShellWord(name))
			}
		}
		splitsDataset = splitsDataset || slices.ContainsFunc(late, func(l series) bool { return l.Source.Name == s.Source.Name })
	}
	switch units := strings.Join(sortedSet(users), " "); {
	case units == "":
		return ""
	case splitsDataset:
		return fmt.Sprintf("clusterctl stop %s; clusterctl volume restore %s --from-backup --replace %s; clusterctl start %[1]s", units, strings.Join(volumes, " "), atFlag(at))
	default:
		return "clusterctl restore " + units + " " + atFlag(at)
	}
}
