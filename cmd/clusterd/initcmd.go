package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

func initCommand(o *options, stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use:   "init",
		Short: "make a new cluster with this machine as its first",
		Long: `init makes a cluster with this machine as its first. It writes the cluster's
identity, its certificate authorities and this machine's credentials into the data
directory. Start clusterd afterwards.`,
		Example: "  clusterd init --address 10.0.0.1 && systemctl enable --now clusterd",
		Args:    usage(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.load(cmd.Flags())
			if err != nil {
				return usageError{err}
			}
			id, err := node.InitCluster(c.Config, time.Now())
			if err != nil {
				return fmt.Errorf("init: %w", err)
			}
			fmt.Fprintf(stdout, `cluster %s made; this machine is %s at %s
  start it:             systemctl enable --now clusterd
  let a machine in:     clusterctl token create
  give somebody access: clusterd operator NAME
`, id.Cluster, id.Machine.Short(), id.Address)
			noteMissingUnits(stdout, unitPath)
			return nil
		},
	}
}
