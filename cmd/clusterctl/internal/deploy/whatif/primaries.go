package whatif

import (
	"context"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// These warnings stop no command: if a call fails, the command's own next call reports that.

// NoteMovedPrimaries warns of the volumes whose units would stop with their standby after a move.
func NoteMovedPrimaries(ctx context.Context, p *cli.Program, client *api.Client, volumes []api.Volume, to registry.MachineID) {
	if control, other, isPair := askPair(ctx, client); isPair && other.ID == to {
		notePrimaries(ctx, p, client, volumes, control, "to undo that, ")
	}
}

// NoteDrainedPrimaries is NoteMovedPrimaries for a drain.
func NoteDrainedPrimaries(ctx context.Context, p *cli.Program, client *api.Client, drained []api.Machine) {
	isDrained := func(m api.Machine) bool {
		return slices.ContainsFunc(drained, func(d api.Machine) bool { return d.ID == m.ID })
	}
	control, other, isPair := askPair(ctx, client)
	isClosed := other.Cordon || other.Drain || isDrained(other)
	if isPair && isDrained(control) && !isClosed {
		list, _ := client.Volumes(ctx)
		notePrimaries(ctx, p, client, list.Volumes, control, "if it has not moved back after machine restore, ")
	}
}

// askPair returns the machines of a [forecast.Pair] in which only one votes.
func askPair(ctx context.Context, client *api.Client) (control, other api.Machine, isPair bool) {
	list, _ := client.MachinesUncounted(ctx)
	voters, pools := 0, map[bool][]api.Machine{}
	for _, m := range list.Machines {
		if m.Member {
			voters++
		}
		if m.Facts[registry.FactPool] == registry.PoolBtrfs {
			pools[m.Member] = append(pools[m.Member], m)
		}
	}
	if voters != 1 || len(pools[true]) != 1 || len(pools[false]) != 1 {
		return control, other, false
	}
	return pools[true][0], pools[false][0], true
}

func notePrimaries(ctx context.Context, p *cli.Program, client *api.Client, volumes []api.Volume, control api.Machine, when string) {
	seen := map[string]bool{}
	for _, v := range volumes {
		r := v.Replication
		if r == nil || v.Machine != control.ID || seen[r.Dataset] {
			continue
		}
		seen[r.Dataset] = true
		if forecast.NeedsRegistry(r.Wanted, askFencing(ctx, client, v.Units)) {
			p.Note("clusterctl: warning: after the move, the units of %s stop when %s", strings.Join(r.Volumes, ", "), forecast.StandbyIsDown(output.MachineName(control), v.Name, when))
		}
	}
}

// askFencing returns the strictest Fencing= of the units that can be read.
func askFencing(ctx context.Context, client *api.Client, names []unit.Name) (fencing unit.Fencing) {
	for _, name := range names {
		u, err := client.Unit(ctx, name)
		if err != nil {
			continue
		}
		text, _ := client.File(ctx, u.Hash)
		if loaded, err := container.Load(name, text); err == nil {
			options, _ := loaded.File.Options(name) // a file with wrong ones was refused
			fencing = max(fencing, options.Fencing)
		}
	}
	return fencing
}
