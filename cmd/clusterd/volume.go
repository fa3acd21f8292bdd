package main

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

// volumeCommand is what the daemon runs there.
func volumeCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "volume", Short: "copy or remove a volume of this machine, as the daemon asks", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := node.Volumes()
			if err != nil {
				return err
			}
			return v.Serve(cmd.Context(), args, os.Stdin, stdout)
		},
	}
}
