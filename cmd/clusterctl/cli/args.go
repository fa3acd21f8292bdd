package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// CheckArgs wraps one of cobra's argument checks, for no argument or for at
// least one; their errors have no exit code and don't name the command's form.
func CheckArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		wrong := "no argument given"
		if len(args) > 0 {
			wrong = fmt.Sprintf("it takes no argument, but %q was given", args[0])
		}
		return UsageError("%s%s; usage: %s", ErrorPrefix(cmd), wrong, cmd.UseLine())
	}
}

// UnitArgs wants at least one unit.
func UnitArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return UsageError("%sno unit given; usage: %s", ErrorPrefix(cmd), cmd.UseLine())
	}
	return nil
}

// OneUnit wants exactly one unit.
func OneUnit(cmd *cobra.Command, args []string) error {
	if len(args) > 1 {
		return UsageError("%s%d units given; it takes one", ErrorPrefix(cmd), len(args))
	}
	return UnitArgs(cmd, args)
}

// MachineArgs wants at least one machine.
func MachineArgs(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return UsageError("%sno machine given; usage: %s", ErrorPrefix(cmd), cmd.UseLine())
	}
	return nil
}

// ErrorPrefix puts a command's name before its error; every error already starts
// with the program's own name.
func ErrorPrefix(cmd *cobra.Command) string {
	_, path, _ := strings.Cut(cmd.CommandPath(), " ")
	if path == "" {
		return ""
	}
	return path + ": "
}

// AsGroup makes a command that only holds others print its help, or say that
// it has no such command.
func AsGroup(cmd *cobra.Command) *cobra.Command {
	cmd.SuggestionsMinimumDistance = 2
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return UnknownCommand(cmd, args)
	}
	return cmd
}

// AcceptIgnoredFlag accepts a systemctl flag that asks for what clusterctl always does anyway.
func AcceptIgnoredFlag(cmd *cobra.Command, name, short string) {
	if cmd.Flags().Lookup(name) == nil {
		cmd.Flags().BoolP(name, short, false, "has no effect: this is always the case")
		cmd.Flags().Lookup(name).Hidden = true
	}
}

func AddMessageFlag(cmd *cobra.Command) *string {
	return cmd.Flags().StringP("message", "m", "", "reason for the change, stored with it")
}
