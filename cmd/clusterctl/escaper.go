package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/escape"
)

// bypassEscapers takes the escapers away where a command's output has to arrive byte for byte.
func bypassEscapers(p *cli.Program, cmd *cobra.Command) {
	format := cmd.Flags().Lookup("output")
	forPrograms := format != nil && format.Changed && !slices.Contains([]string{"table", "wide", "text"}, format.Value.String())
	switch {
	case cli.Has(cmd, cli.Relays):
		p.Stdout, p.Stderr = escape.Bypass(p.Stdout), escape.Bypass(p.Stderr)
	case !output.IsTerminal(p.Stdout) && (forPrograms || cli.Has(cmd, cli.PrintsData)):
		p.Stdout = escape.Bypass(p.Stdout)
	}
}
