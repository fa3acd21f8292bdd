//go:build linux

package labcmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/functional/lab"
)

func (l *labProgram) partition() *cobra.Command {
	var oneWay bool
	cmd := &cobra.Command{
		Use:   "partition MACHINE...",
		Short: "Cut machines off from all others",
		Long: `Cut the machines off from all others; they can still reach each other.
Replaces an earlier partition. clusterctl lab heal ends it.

With --one-way the named machines receive nothing from the others, but their own packets
arrive. For the other direction name all the others: of the machines m1, m2 and m3, "lab
partition --one-way m1 m3" drops the packets that m2 sends.`,
		Example: `  clusterctl lab partition m1
  clusterctl lab partition m2 --one-way`,
		Args: cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: l.withLab(func(_ *cobra.Command, opened *lab.Lab, args []string) error {
			if oneWay {
				return opened.PartitionOneWay(args...)
			}
			return opened.Partition(args...)
		}),
	}
	cmd.Flags().BoolVar(&oneWay, "one-way", false, "drop only packets sent to these machines; their own packets arrive")
	return cmd
}

func (l *labProgram) slow() *cobra.Command {
	var delay time.Duration
	cmd := l.eachMachine(func(opened *lab.Lab, machine string) error { return opened.Slow(machine, delay) }, &cobra.Command{
		Use:   "slow MACHINE...",
		Short: "Make machines slow to reach",
		Long: `Delay every packet to and from the machines, as if they were far away. An answer
takes twice the delay. clusterctl lab heal ends it.`,
		Example: "  clusterctl lab slow m2 --delay 50ms",
	})
	cmd.Flags().DurationVar(&delay, "delay", 100*time.Millisecond, "how long each packet takes, in each direction")
	return cmd
}

func (l *labProgram) heal() *cobra.Command {
	return &cobra.Command{
		Use:   "heal [MACHINE...]",
		Short: "End partitions, delays, full disks and pauses",
		Long: `Undo lab partition, slow, fill and pause on the named machines, or on all if none is
named. Machines that are off stay off: clusterctl lab start boots them.`,
		Example: "  clusterctl lab heal",
		RunE: l.withLab(func(_ *cobra.Command, opened *lab.Lab, args []string) error {
			return opened.Heal(args...)
		}),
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
		RunE: l.withLab(func(cmd *cobra.Command, opened *lab.Lab, args []string) error {
			name, err := opened.Clone(cmd.Context(), args[0])
			if err == nil {
				l.Report.Changed(cli.Change{Kind: "machine", Name: name, Action: "add"})
				fmt.Fprintln(l.Stdout, name)
			}
			return err
		}),
	}
}

// machineCommands are the commands that take nothing but machines.
func (l *labProgram) machineCommands() []*cobra.Command {
	return []*cobra.Command{
		l.eachMachine((*lab.Lab).Kill, &cobra.Command{
			Use:   "kill MACHINE...",
			Short: "Cut the power of machines",
			Long: `Cut the power of machines. One with a disk of its own (--disk) loses all writes to /var
that were not synced. Other directories, and machines without a disk, lose nothing.`,
			Example: "  clusterctl lab kill m2",
		}),
		l.eachMachine((*lab.Lab).Pause, &cobra.Command{
			Use:     "pause MACHINE...",
			Short:   "Freeze all processes of machines",
			Example: "  clusterctl lab pause m1",
		}),
		l.eachMachine((*lab.Lab).Resume, &cobra.Command{
			Use:     "resume MACHINE...",
			Short:   "Let paused machines continue",
			Example: "  clusterctl lab resume m1",
		}),
		l.eachMachine((*lab.Lab).Fill, &cobra.Command{
			Use:   "fill MACHINE...",
			Short: "Fill the disk of machines",
			Long: `Use up all space on the disk that holds the machines' /var. Each machine needs its own
disk: clusterctl lab up --disk 4G. clusterctl lab heal frees the space.`,
			Example: "  clusterctl lab fill m2",
		}),
		l.eachMachine((*lab.Lab).Snapshot, &cobra.Command{
			Use:     "snapshot MACHINE...",
			Short:   "Keep a copy of the disk of machines",
			Long:    "Keep a copy of the machines' disks, replacing an earlier copy. A running machine is paused for a moment.",
			Example: "  clusterctl lab snapshot m2",
		}),
	}
}

// eachMachine completes a command that does the same to each machine.
func (l *labProgram) eachMachine(do func(*lab.Lab, string) error, cmd *cobra.Command) *cobra.Command {
	cmd.Args = cli.CheckArgs(cobra.MinimumNArgs(1))
	cmd.RunE = func(_ *cobra.Command, args []string) error { return l.forEach(args, do) }
	return cmd
}
