package volumecmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/history"
)

func newVolumeSnapshot(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot NAME",
		Short: "Take a snapshot of a volume, or delete one",
		Long: `Take a snapshot of a volume whose unit has Copies=, while the unit runs. It includes the volumes
that are replicated together with it, is sent to the standbys, and stays until you delete it.`,
		Example: "  clusterctl volume snapshot ledger",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	unwanted := cmd.Flags().String("delete", "", "delete the snapshot of this name instead, with all its volumes")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		const verb = "volume snapshot"
		call := rpc.Of(api.SnapshotVolumeCall.At(args[0]))
		done := "taken on"
		action := "create"
		if cmd.Flags().Changed("delete") {
			if err := checkSnapshotName(verb, args[0], *unwanted); err != nil {
				return err
			}
			call = rpc.Of(api.DeleteVolumeSnapshotCall.At(args[0]).At(*unwanted))
			done = "deleted from"
			action = "remove"
		}
		all, err := currentVolumes(cmd.Context(), client, verb, args)
		if err != nil {
			return err
		}
		s, err := rpc.Do(cmd.Context(), client, call, api.None{})
		if err != nil {
			return fmt.Errorf("%s: %w", verb, err)
		}
		if copies := copiesOf(all, args[0]); len(copies) > 0 && isReplicated(copies[0]) {
			args = copies[0].Replication.Volumes
		}
		p.Report.Set(snapshotResult{Snapshot: s})
		p.Report.Changed(cli.Change{Kind: "snapshot", Name: s.Name, Action: action})
		fmt.Fprintf(p.Stdout, "Snapshot %s of %s %s %s\n", s.Name, strings.Join(args, ", "), done, cmp.Or(hostsOf(s), output.HostOf(s.MachineName)))
		return nil
	})
	return cmd
}

func checkSnapshotName(verb, volume, name string) error {
	if _, ok := history.Path(name); !ok {
		return cli.UsageError("%s: %q is not the name of a snapshot; see clusterctl volume snapshots %s", verb, name, volume)
	}
	return nil
}

func hostsOf(s api.VolumeSnapshot) string {
	return strings.Join(output.Map(s.Copies, output.HostOf), ",")
}

func snapshotColumns(bool) []output.Column[api.VolumeSnapshot] {
	return []output.Column[api.VolumeSnapshot]{
		{Name: "name", Cell: func(s api.VolumeSnapshot) string { return s.Name }},
		{Name: "taken", Cell: func(s api.VolumeSnapshot) string { return output.LocalTime(s.Taken, time.DateTime) }},
		{Name: "kind", Cell: func(s api.VolumeSnapshot) string { return string(s.Kind) }},
		{Name: "machine", Cell: func(s api.VolumeSnapshot) string { return output.HostOf(s.MachineName) }},
		{Name: "copies", Cell: hostsOf},
	}
}

func newVolumeSnapshots(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshots NAME",
		Short: "List the snapshots of a volume",
		Long: `List the snapshots of a volume, the oldest first; -o wide names all machines that have each.
Those of the kind kept precede the others: they have a former primary's writes that the present
one never got.`,
		Example: "  clusterctl volume snapshots ledger",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	flags := output.AddTableFlags(cmd, snapshotColumns, "name", "taken", "kind", "machine")
	sizes := cmd.Flags().Bool("sizes", false, "add the column size: what deleting only that snapshot would free")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		list, err := api.VolumeSnapshotsCall.At(args[0]).Do(cmd.Context(), client, api.None{})
		if err != nil {
			return fmt.Errorf("volume snapshots: %w", err)
		}
		for _, why := range list.Missing {
			p.Note("clusterctl: warning: snapshots may be missing from the list: %s", why)
		}
		for _, why := range list.Problems {
			p.Note("clusterctl: warning: snapshots are not taken or not deleted: %s", why)
		}
		all := slices.Insert(list.Snapshots, 0, list.Kept...) // the last line stays the newest that can be restored
		if *sizes && !cmd.Flags().Changed("fields") {
			flags.Fields = append(flags.Fields, "size")
		}
		if *sizes {
			return printSizes(cmd.Context(), p, client, flags, args[0], all)
		}
		return output.PrintList(p.Stdout, flags, snapshotColumns, all, all)
	})
	return cmd
}
