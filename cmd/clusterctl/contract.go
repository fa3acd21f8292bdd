package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
)

// whyNoJSON returns the reason why a command has no --output json; empty for all other commands.
func whyNoJSON(path string) string {
	switch path {
	case "exec", "shell", "compose exec", "compose run", "lab shell", "dial-port", "dial-stdio":
		return "its output and its exit code are another program's"
	case "cat", "cp", "compose cp", "convert", "compose config":
		return "its result is files, byte for byte"
	case "port-forward":
		return "it serves until it is interrupted"
	case "compose logs":
		return "it prints a stream, of which journal --output json has the entries"
	}
	return ""
}

// addScriptFlags gives a command and its subcommands --yes and --output json, unless they define these
// flags themselves. So a script can pass both without knowing which commands ask a question.
func addScriptFlags(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		addScriptFlags(sub)
	}
	if cli.IsGroup(cmd) {
		return
	}
	cli.AcceptIgnoredFlag(cmd, "yes", "y")
	if mayUnprotect(pathOf(cmd)) {
		cli.AddUnprotectFlag(cmd)
	}
	if whyNoJSON(pathOf(cmd)) == "" {
		cli.AddReportFlag(cmd)
	}
}

// pathOf returns the words of a command after "clusterctl".
func pathOf(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	return path
}
