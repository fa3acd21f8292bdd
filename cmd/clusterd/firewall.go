package main

import (
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/network/firewall"
)

// firewallFilesCommand is for make install.
func firewallFilesCommand() *cobra.Command {
	return &cobra.Command{
		Use: "firewall-files ROOT", Short: "write the ufw profile and the firewalld services below a directory", Hidden: true,
		Args: usage(cobra.ExactArgs(1)),
		RunE: func(_ *cobra.Command, args []string) error { return firewall.Install(args[0]) },
	}
}
