package whatif

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// NotePauses warns of the volumes that take no writes while some machines are gone. If a call
// fails, the command's own next call reports that.
func NotePauses(ctx context.Context, p *cli.Program, client *api.Client, gone ...api.Machine) {
	list, _ := client.Volumes(ctx)
	if !slices.ContainsFunc(list.Volumes, ConfirmsAlways) {
		return
	}
	ids := output.Map(gone, func(m api.Machine) registry.MachineID { return m.ID })
	report, _ := rpc.Do(ctx, client, machinecalls.SurvivalCall, machinecalls.SurvivalRequest{Lose: ids, Full: true})
	for _, loss := range report.Losses {
		for _, pause := range loss.Pauses {
			p.Note("clusterctl: warning: without %s, writes to volume %s pause: its routes wait for a standby, and no other machine can take a copy; to avoid that, add a machine first",
				loss.Names(), strings.Join(pause.Volumes, ", "))
		}
	}
}

// ConfirmsAlways reports whether the writes to a volume pause while it has no standby.
func ConfirmsAlways(v api.Volume) bool { return v.Replication != nil && v.Replication.ConfirmsAlways }
