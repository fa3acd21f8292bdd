package inspect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/registry/volume/verification"
)

// askRepositories returns none after a failure, which is among the cluster's problems.
func askRepositories(ctx context.Context, client *api.Client) []verification.Repository {
	list, _ := rpc.Do(ctx, client, verification.ListCall, api.None{})
	return list.Repositories
}

func verifiedLines(all []verification.Repository, now time.Time) (text string) {
	for _, r := range all {
		text += fmt.Sprintf("   Verified: %s: %s\n", r.Name(), r.Summary(now))
	}
	return text
}

// printVerified shows when the repositories of a unit's backups were read, and returns their problems.
func (s *statusPrinter) printVerified(ctx context.Context, backups []api.BackupStatus) (found []attention.Problem) {
	if len(backups) == 0 {
		return nil
	}
	for _, r := range askRepositories(ctx, s.client) {
		if !slices.ContainsFunc(backups, func(b api.BackupStatus) bool { return slices.Contains(r.Volumes, b.Volume) }) {
			continue
		}
		fmt.Fprintf(s.Stdout, "Verification of %s: %s\n", r.Name(), r.Summary(time.Now()))
		if p, has := attention.OfRepository(r); has {
			found = append(found, p)
		}
	}
	return found
}
