package labcmd

import (
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// NewLab builds a command that refuses: lab machines are Linux namespaces.
func NewLab(*cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:                "lab",
		Short:              "Boot machines on this host (Linux only)",
		DisableFlagParsing: true,
		RunE:               func(*cobra.Command, []string) error { return cli.LinuxOnly("lab") },
	}
}
