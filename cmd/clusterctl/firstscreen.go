package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
)

// firstScreen is the help of clusterctl on a terminal. It has the daily commands, and fits 24 lines
// of 80 columns together with the shell's prompt.
const firstScreen = `clusterctl runs systemd units and compose files on a cluster of machines.

Daily commands:
  apply        Deploy or update a directory of unit files, or a compose file
  rollback     Go back to the previous version
  restart      Restart units
  destroy      Stop units, and remove them from the cluster
  status       Show what needs attention, or the state of a unit
  list-units   List the units, with their machines and states
  journal      Print the logs of units
  exec         Run a command in a unit
  compose      Use docker compose's commands: ps, logs, exec, run
  secret       Store passwords and keys
  machine      Add, drain, reboot and upgrade machines
  doctor       Check the machines, and name the fix for each problem

  clusterctl help first-cluster   the tutorial
  clusterctl help topics          the pages of the manual
  clusterctl help WORD            a command's help, a page, or a search
  clusterctl help --all           all commands, connection flags and exit codes
`

// shortenHelp makes the root's help the first screen on a terminal. Scripts read the list of all
// commands from a pipe.
func shortenHelp(root *cobra.Command) {
	whole := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root || !output.IsTerminal(cmd.OutOrStdout()) {
			whole(cmd, args)
			return
		}
		_, _ = io.WriteString(cmd.OutOrStdout(), firstScreen) // cobra's help can't report an error either
	})
}

// printAllCommands prints the root's help as a pipe gets it.
func printAllCommands(root *cobra.Command) error {
	_, err := io.WriteString(root.OutOrStdout(), root.Long+"\n\n"+root.UsageString())
	return err
}
