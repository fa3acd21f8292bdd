package web

import (
	"context"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/volumecmd"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// watchVolumes returns a function for some volumes, those without a successor first. Only the lags
// of their copies come later, because the primaries answer for them.
func watchVolumes(v *visit) func(chosen func(api.Volume) bool) ([]api.Volume, error) {
	lagging := slowly(v, time.Second, func(ctx context.Context, volumes []api.Volume) []api.Volume {
		volumes = withLags(volumes, nil) // AddLags writes to them
		volumecmd.AddLags(ctx, v.client, volumes)
		return volumes
	})
	return func(chosen func(api.Volume) bool) ([]api.Volume, error) {
		list, err := v.client.Volumes(v.Context())
		some := slices.DeleteFunc(list.Volumes, func(volume api.Volume) bool { return !chosen(volume) })
		rank := func(volume api.Volume) int { return map[bool]int{true: 1}[successor(volume) != nil] }
		slices.SortStableFunc(some, func(a, b api.Volume) int { return rank(a) - rank(b) })
		return withLags(some, lagging(some[:min(len(some), rowsMax)])), err
	}
}

// withLags returns copies of volumes, with the lags that their standbys have in measured.
func withLags(volumes, measured []api.Volume) []api.Volume {
	type standby struct {
		volume  string
		machine registry.MachineID
	}
	lags := map[standby]*time.Duration{}
	for _, volume := range measured {
		if volume.Replication != nil {
			for _, s := range volume.Replication.Standbys {
				lags[standby{volume.Name, s.Machine}] = s.Lag
			}
		}
	}
	volumes = slices.Clone(volumes)
	for i, volume := range volumes {
		if volume.Replication != nil {
			r := *volume.Replication
			r.Standbys = slices.Clone(r.Standbys)
			for j, s := range r.Standbys {
				r.Standbys[j].Lag = lags[standby{volume.Name, s.Machine}]
			}
			volumes[i].Replication = &r
		}
	}
	return volumes
}

// movesMax is how many moves of volumes a view shows.
const movesMax = 5

// watchMoves returns a function for the last volumes that have left a machine, the newest first. Without a
// machine, they are those of the last day. Only the events say what a failover has lost.
func watchMoves(v *visit) func(from registry.MachineID) []journalcmd.Sentence {
	return slowly(v, 10*time.Second, func(ctx context.Context, from registry.MachineID) []journalcmd.Sentence {
		ask := api.JournalRequest{Lines: rowsMax}
		if from == "" {
			_ = journalcmd.SetPeriod(&ask, "-24h", "", time.Now()) // that is a valid time
		}
		moves, _ := journalcmd.ReadVolumeMoves(ctx, v.client, ask, from) // the view then makes no claim
		slices.Reverse(moves)
		return moves[:min(len(moves), movesMax)]
	})
}
