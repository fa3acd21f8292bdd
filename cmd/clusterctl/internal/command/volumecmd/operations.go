package volumecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

func operationColumns(bool) []output.Column[volumecalls.Operation] {
	return []output.Column[volumecalls.Operation]{
		{Name: "id", Cell: func(o volumecalls.Operation) string { return o.ID }},
		{Name: "begun", Cell: func(o volumecalls.Operation) string { return output.LocalTime(o.Begun, time.DateTime) }},
		{Name: "who", Cell: func(o volumecalls.Operation) string { return o.Who }},
		{Name: "operation", Cell: func(o volumecalls.Operation) string { return o.Title }},
		{Name: "phase", Cell: func(o volumecalls.Operation) string { return o.Phase }},
		{Name: "detail", Cell: func(o volumecalls.Operation) string {
			details := append([]string{o.Failure, o.Waits}, o.Notes...)
			for _, part := range o.Parts {
				if o.Phase == volumecalls.PhaseAct && !part.Done && part.Bytes > 0 {
					details = append(details, describeProgress(part))
				}
			}
			return strings.Join(slices.DeleteFunc(details, func(text string) bool { return text == "" }), "; ")
		}},
	}
}

func newVolumeOperations(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "operations",
		Short: "List moves, imports, restores and rollbacks of volumes",
		Long: `List the moves, imports, restores and rollbacks of volumes that are under way, and the last 20 that
have ended. The phases are prepare, stop, act and start. After a failure, undo comes before start.`,
		Example: "  clusterctl volume operations",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, operationColumns, "begun", "who", "operation", "phase", "detail")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := rpc.Do(cmd.Context(), client, volumecalls.ListOperationsCall, api.None{})
		if err != nil {
			return fmt.Errorf("volume operations: %w", err)
		}
		if err := output.PrintList(p.Stdout, flags, operationColumns, list.Operations, list.Operations); err != nil {
			return err
		}
		return p.NoteStale(list.Stale)
	})
	return cmd
}

func newVolumeCancel(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "cancel NAME",
		Short:   "Undo a volume's unfinished move, import, restore or rollback",
		Long:    "Undo the move, import, restore or rollback that is under way for a volume, and start its units again.",
		Example: "  clusterctl volume cancel pgdata",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	var in volumecalls.Cancellation
	cmd.Flags().BoolVar(&in.Force, "force", false, "if it is being undone already: give that up, and start the units on the data as it is")
	wait := await.AddFlags(cmd)
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		w := watcher{p: p, client: client, verb: "volume cancel", wait: wait}
		return w.cancel(cmd.Context(), args[0], in)
	})
	return cmd
}

func (w *watcher) cancel(ctx context.Context, volume string, in volumecalls.Cancellation) error {
	if w.wait.Timeout > 0 {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, w.wait.Timeout)
		defer stop()
	}
	list, err := rpc.Do(ctx, w.client, volumecalls.ListOperationsCall, api.None{})
	if err != nil {
		return fmt.Errorf("%s: %w", w.verb, err)
	}
	i := slices.IndexFunc(list.Operations, func(o volumecalls.Operation) bool {
		return !o.Ended() && slices.ContainsFunc(o.Parts, func(part volumecalls.Part) bool { return slices.Contains(part.Volumes, volume) })
	})
	if i < 0 {
		return cli.Failure(api.ExitUnknown, "%s: no operation on %s is under way; see clusterctl volume operations", w.verb, volume)
	}
	w.now = list.Operations[i]
	if err := rpc.Send(ctx, w.client, rpc.At(volumecalls.CancelOperationCall, w.now.ID), in); err != nil {
		return fmt.Errorf("%s: %w", w.verb, err)
	}
	w.p.Report.Set(operationResult{Operation: w.now.ID})
	w.p.Report.Changed(cli.Change{Kind: "operation", Name: w.now.ID, Action: "cancel"})
	if fmt.Fprintf(w.p.Stdout, "Canceled the %s\n", w.now.Title); w.wait.NoBlock {
		return nil
	}
	return w.finish(ctx)
}
