package attention

import (
	"context"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
)

// OfClusterBackup asks the cluster whether its scheduled backup is made.
func OfClusterBackup(ctx context.Context, client Subjects) []Problem {
	state, err := query(ctx, client, backupcalls.ShowScheduleCall)
	if hidesProblems(err) {
		return []Problem{unknown("cluster backups", err, "clusterctl backup --status")}
	}
	if p := state.Problem; p.Kind != "" {
		return []Problem{{Code: CodeBackup, About: "cluster backup", What: p.What, Next: p.Next,
			Subject: "cluster backup", Kind: p.Kind}}
	}
	return nil
}
