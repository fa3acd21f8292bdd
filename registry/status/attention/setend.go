package attention

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// purgeMax is how long a purge may take before it is a problem, unless it waits for a machine.
const purgeMax = 5 * time.Minute

// ofEnd returns the problem of a set that should be gone, or whose lifetime does not count. A lifetime
// that ends as planned is no problem.
func ofEnd(set api.Set, now time.Time) []Problem {
	t := Problem{Code: CodeSetEnd, About: "application " + set.Name, Subject: "end of set " + set.Name}
	purge := "clusterctl destroy --purge --set " + phrase.ShellWord(set.Name)
	switch {
	case set.Purge != nil && set.Purge.BackupFailed:
		t.What = "its purge has stopped, and has deleted no data: " + set.Purge.Obstacle
		t.Next = "correct that; or delete the data without a backup: " + purge + " --allow-no-backup"
	case set.Purge != nil && set.Purge.AbsentMachine != "":
		t.What = "its purge waits for a machine: " + set.Purge.Obstacle
		t.Next = "bring the machine back, or remove it"
		t.Cause = machineSubject(set.Purge.AbsentMachine)
	case set.Purge != nil && now.Sub(set.Purge.Begun) > purgeMax:
		t.What = "its purge has not ended: " + cmp.Or(set.Purge.Obstacle, "no leader has continued it")
		t.Next = purge
	case set.Lifetime == nil:
		return nil
	case set.Lifetime.Suspended:
		t.What = "its lifetime is suspended, because the cluster was restored"
		t.Next = "apply it again with --lifetime and a length, or none; or remove it: " + purge
	case set.Lifetime.Obstacle != "" && now.After(set.Lifetime.Ends):
		t.What = "its lifetime is over, but it can't be purged: " + set.Lifetime.Obstacle
		t.Next = purge
	default:
		return nil
	}
	return []Problem{t}
}
