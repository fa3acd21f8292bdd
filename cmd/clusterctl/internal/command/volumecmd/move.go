package volumecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func newVolumeMove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "move NAME... MACHINE",
		Short: "Move volumes to another machine, and the units that use them",
		Long: `Move volumes to another machine, and the units that use them.

The units must not run meanwhile; --stop stops them and starts them again there. Before
anything stops, the move checks that the machine has enough space, that the units can run
there, and that none of them has further volumes that would stay behind.

The data goes from machine to machine. The old copy is removed once the new one was compared
with it. If the move fails, the units start again where they were. It goes on if the command is
interrupted: type that again to watch it, or undo it with volume cancel.

A replicated volume needs no --stop: its units run on until the machine has caught up, and stop
only for the last increment.` + volumeLong,
		Example: "  clusterctl volume move pgdata m2 --stop\n  clusterctl volume move pgdata wal m2 --stop --dry-run",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(2)),
	}
	m := volumeMove{p: p, wait: &await.Flags{}}
	flags := cmd.Flags()
	flags.BoolVar(&m.request.Stop, "stop", false, "stop the units that use the volume, and start them on the new machine")
	flags.BoolVar(&m.request.Keep, "keep", false, "leave the old copy where it is")
	flags.StringVar(&m.request.From, "from", "", "the machine to remove it from, if several have it")
	flags.BoolVar(&m.request.DropAttributes, "drop-attributes", false, "leave out the ACLs and extended attributes that the machine's disk can't store")
	flags.BoolVar(&m.dryRun, "dry-run", false, "make all checks and print the plan, but change nothing")
	flags.DurationVar(&m.wait.Timeout, "timeout", defaultTimeout, "how long units may take to stop, and to start again")
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if m.client, err = p.Client(); err != nil {
			return err
		}
		return m.run(cmd.Context(), args[:len(args)-1], args[len(args)-1])
	}
	return cmd
}

type volumeMove struct {
	p       *cli.Program
	client  *api.Client
	wait    *await.Flags
	request api.VolumePlanRequest
	dryRun  bool
	to      api.Machine
	names   []string // of the volumes
}

func (m *volumeMove) run(ctx context.Context, names []string, machine string) error {
	const verb = "volume move"
	m.names = names
	all, err := currentVolumes(ctx, m.client, verb, names)
	if err != nil {
		return err
	}
	if m.to, err = cli.FindMachine(ctx, m.client, verb, machine); err != nil {
		return err
	}
	if m.request.Machine = string(m.to.ID); anyReplicated(all, names) {
		return m.handOver(ctx, all)
	}
	if m.request.From, err = machineID(ctx, m.client, verb, m.request.From); err != nil {
		return err
	}
	if m.dryRun {
		return m.printPlan(ctx)
	}
	w := watcher{p: m.p, client: m.client, verb: verb, wait: m.wait, report: func(part volumecalls.Part) {
		kept := ""
		if m.request.Keep {
			kept = "; the old copy stays on " + part.Machine
		}
		reportPart(m.p, "move", part, output.MachineName(m.to))
		fmt.Fprintf(m.p.Stdout, "Volume %s moved to %s, %s copied%s\n", part.Volumes[0], m.to.Called(), phrase.Size(uint64(part.Bytes)), kept)
	}}
	return w.run(ctx, volumecalls.OperationRequest{Volumes: names, Stop: m.request.Stop, Move: &m.request.VolumeMove})
}

func (m *volumeMove) printPlan(ctx context.Context) error {
	// The cluster makes no plan for a busy volume.
	// without the list, the plan's error is the answer
	list, _ := rpc.Do(ctx, m.client, volumecalls.ListOperationsCall, api.None{})
	for _, o := range list.Operations {
		if o.Fulfils(m.names, m.request.VolumeMove) {
			m.p.Report.Set(operationResult{Operation: o.ID})
			m.p.Warn("the " + o.Title + " is under way already; the command would wait for its end")
			return nil
		}
	}
	m.request.With = m.names[1:]
	plan, err := m.client.PlanVolumeMove(ctx, m.names[0], m.request)
	if err != nil {
		return fmt.Errorf("volume move: %w", err)
	}
	for _, note := range plan.Notes {
		m.p.WarnAlways(note)
	}
	for _, name := range plan.Stop {
		fmt.Fprintf(m.p.Stdout, "Would stop %s\n", name)
	}
	for _, v := range plan.Volumes {
		part := volumecalls.Part{Volumes: []string{v.Name}, Machine: v.Called(), Bytes: int64(v.Bytes)}
		reportPart(m.p, "move", part, output.MachineName(m.to))
		fmt.Fprintf(m.p.Stdout, "Would move volume %s from %s to %s, %s\n", v.Name, v.Called(), m.to.Called(), phrase.Size(v.Bytes))
	}
	reportStops(m.p, plan.Stop)
	for _, name := range plan.Stop {
		fmt.Fprintf(m.p.Stdout, "Would start %s again\n", name)
	}
	return nil
}
