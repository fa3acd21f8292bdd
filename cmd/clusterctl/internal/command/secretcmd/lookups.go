package secretcmd

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// lookupsWait ends the wait for a failure that has another cause than the secret.
const lookupsWait = 10 * time.Second

// awaitNewLookups waits until the units' machines no longer report that they can't read their
// repository. Otherwise this command, or the next one, would repeat the earlier secret's error.
func awaitNewLookups(ctx context.Context, client *api.Client, units []api.Unit) {
	ctx, cancel := context.WithTimeout(ctx, lookupsWait)
	defer cancel()
	isStale := func(b api.BackupStatus) bool {
		usesVolume := func(u api.Unit) bool { return slices.Contains(b.Units, u.Name) }
		return b.Unchecked != "" && slices.ContainsFunc(units, usesVolume)
	}
	for {
		list, _ := client.DataProblems(ctx, "") // the wait for the units reports an error
		if !slices.ContainsFunc(list.Backups, isStale) || !backoff.Sleep(ctx, 250*time.Millisecond) {
			return
		}
	}
}
