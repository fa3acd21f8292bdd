package labcmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/functional/lab"
)

func (l *labProgram) snapshot() *cobra.Command {
	return &cobra.Command{
		Use:     "snapshot MACHINE...",
		Short:   "Keep a copy of the disk of machines",
		Long:    "Keep a copy of the machines' disks, replacing an earlier copy. A running machine is paused for a moment.",
		Example: "  clusterctl lab snapshot m2",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			return l.forEach(args, (*lab.Lab).Snapshot)
		},
	}
}

func (l *labProgram) restore() *cobra.Command {
	return &cobra.Command{
		Use:     "restore MACHINE...",
		Short:   "Restore the disks of machines from their snapshots",
		Long:    "Cut the machines' power, restore their disks from the copy made by clusterctl lab snapshot, and boot them.",
		Example: "  clusterctl lab restore m2",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return l.forEach(args, func(opened *lab.Lab, machine string) error { return opened.Restore(cmd.Context(), machine) })
		},
	}
}

func (l *labProgram) clone() *cobra.Command {
	return &cobra.Command{
		Use:   "clone MACHINE",
		Short: "Boot one more machine from a copy of a machine's disk",
		Long: `Boot one more machine from a copy of a machine's disk, and print its name. It has the
original's machine id and keys, and a name and an address of its own.`,
		Example: "  clusterctl lab clone m2",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return l.forEach(args, func(opened *lab.Lab, machine string) error {
				name, err := opened.Clone(cmd.Context(), machine)
				if err == nil {
					fmt.Fprintln(l.Stdout, name)
				}
				return err
			})
		},
	}
}
