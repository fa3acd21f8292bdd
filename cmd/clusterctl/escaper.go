package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/remote"
	"github.com/clusterd/clusterd/cmd/escape"
	"github.com/clusterd/clusterd/registry/api"
)

var (
	// relaying are the commands that connect the user with another program, also on a terminal.
	relaying = []string{"exec", "shell", "lab"}
	// printingData are the commands whose output is data, unless it goes to a terminal.
	printingData = []string{"cat", "cp", "journal", "convert", "run", "snapshot", "backup", "import", api.StdioCommand, remote.DialPort}
)

// bypassEscapers takes the escapers away where a command's output has to arrive byte for byte.
func bypassEscapers(p *cli.Program, cmd *cobra.Command) {
	format := cmd.Flags().Lookup("output")
	forPrograms := format != nil && format.Changed && !slices.Contains([]string{"table", "wide", "text"}, format.Value.String())
	switch {
	case isOneOf(cmd, relaying):
		p.Stdout, p.Stderr = escape.Bypass(p.Stdout), escape.Bypass(p.Stderr)
	case !output.IsTerminal(p.Stdout) && (forPrograms || isOneOf(cmd, printingData)):
		p.Stdout = escape.Bypass(p.Stdout)
	}
}

// isOneOf reports whether a command is one of those named, or belongs to one.
func isOneOf(cmd *cobra.Command, names []string) bool {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(path+" ", name+" ") })
}
