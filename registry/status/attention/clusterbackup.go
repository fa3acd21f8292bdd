package attention

import (
	"context"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// OfClusterBackup asks the cluster whether its scheduled backup is made.
func OfClusterBackup(ctx context.Context, client *api.Client) []Problem {
	state, err := rpc.Do(ctx, client, backupcalls.ShowScheduleCall, api.None{})
	if hidesProblems(err) {
		return []Problem{unknown("cluster backups", err, "clusterctl backup --status")}
	}
	if p := state.Problem; p.Kind != "" {
		return []Problem{{Code: CodeBackup, About: "cluster backup", What: p.What, Next: p.Next,
			Subject: "cluster backup", Kind: p.Kind}}
	}
	return nil
}
