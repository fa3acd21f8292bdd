package labcmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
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
		RunE: func(_ *cobra.Command, args []string) error {
			opened, err := l.open()
			if err != nil {
				return err
			}
			if oneWay {
				return labError(opened.PartitionOneWay(args...))
			}
			return labError(opened.Partition(args...))
		},
	}
	cmd.Flags().BoolVar(&oneWay, "one-way", false, "drop only packets sent to these machines; their own packets arrive")
	return cmd
}

func (l *labProgram) slow() *cobra.Command {
	var delay time.Duration
	cmd := &cobra.Command{
		Use:   "slow MACHINE...",
		Short: "Make machines slow to reach",
		Long: `Delay every packet to and from the machines, as if they were far away. An answer
takes twice the delay. clusterctl lab heal ends it.`,
		Example: "  clusterctl lab slow m2 --delay 50ms",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			return l.forEach(args, func(opened *lab.Lab, machine string) error { return opened.Slow(machine, delay) })
		},
	}
	cmd.Flags().DurationVar(&delay, "delay", 100*time.Millisecond, "how long each packet takes, in each direction")
	return cmd
}

func (l *labProgram) fill() *cobra.Command {
	return &cobra.Command{
		Use:   "fill MACHINE...",
		Short: "Fill the disk of machines",
		Long: `Use up all space on the disk that holds the machines' /var. Each machine needs its own
disk: clusterctl lab up --disk 4G. clusterctl lab heal frees the space.`,
		Example: "  clusterctl lab fill m2",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error {
			return l.forEach(args, (*lab.Lab).Fill)
		},
	}
}

func (l *labProgram) heal() *cobra.Command {
	return &cobra.Command{
		Use:   "heal [MACHINE...]",
		Short: "End partitions, delays, full disks and pauses",
		Long: `Undo lab partition, slow, fill and pause on the named machines, or on all if none is
named. Machines that are off stay off: clusterctl lab start boots them.`,
		Example: "  clusterctl lab heal",
		RunE: func(_ *cobra.Command, args []string) error {
			opened, err := l.open()
			if err != nil {
				return err
			}
			return labError(opened.Heal(args...))
		},
	}
}
