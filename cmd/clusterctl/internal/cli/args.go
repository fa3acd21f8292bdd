package cli

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// CheckArgs wraps one of cobra's checks of the number of arguments; their errors have no exit code
// and don't name the command's form.
func CheckArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		if len(args) == 0 {
			return ArgsError(cmd, "no argument given")
		}
		for most := len(args) - 1; most > 0; most-- {
			if check(cmd, args[:most]) == nil {
				return ArgsError(cmd, fmt.Sprintf("too many arguments, beginning with %q", args[most]))
			}
		}
		if check(cmd, nil) != nil {
			return ArgsError(cmd, "too few arguments")
		}
		return ArgsError(cmd, fmt.Sprintf("it takes no argument, but %q was given", args[0]))
	}
}

// ArgsError says what is wrong with a command's arguments, and shows its form.
func ArgsError(cmd *cobra.Command, wrong string) error {
	return UsageError("%s%s; usage: %s", ErrorPrefix(cmd), wrong, cmd.UseLine())
}

// ArgsBetween wants from least to most arguments; wrong describes another number of them.
func ArgsBetween(least, most int, wrong func(given int) string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most {
			return ArgsError(cmd, wrong(len(args)))
		}
		return nil
	}
}

// ArgsAtLeast wants least arguments or more; missing describes fewer.
func ArgsAtLeast(least int, missing string) cobra.PositionalArgs {
	return ArgsBetween(least, math.MaxInt, func(int) string { return missing })
}

// ArgsOr replaces the error of one of cobra's argument checks with a complete message.
func ArgsOr(check cobra.PositionalArgs, message string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) != nil {
			return UsageError("%s", message)
		}
		return nil
	}
}

// UnitArgs wants at least one unit.
func UnitArgs(cmd *cobra.Command, args []string) error {
	return ArgsAtLeast(1, "no unit given")(cmd, args)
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
	return ArgsAtLeast(1, "no machine given")(cmd, args)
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
	annotate(cmd, groupKey, "true")
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		return UnknownCommand(cmd, args)
	}
	return cmd
}

// IsGroup reports whether a command only holds others.
func IsGroup(cmd *cobra.Command) bool { return !cmd.Runnable() || cmd.Annotations[groupKey] != "" }

// AcceptIgnoredFlag accepts a systemctl flag that asks for what clusterctl always does anyway.
func AcceptIgnoredFlag(cmd *cobra.Command, name, short string) {
	if cmd.Flags().Lookup(name) == nil {
		cmd.Flags().BoolP(name, short, false, "has no effect: this is always the case")
		cmd.Flags().Lookup(name).Hidden = true
	}
}

// AddMessageFlag adds --message, the reason for a change.
func AddMessageFlag(cmd *cobra.Command) *string {
	return cmd.Flags().StringP("message", "m", "", "reason for the change, stored with it")
}

// Traits are properties that several commands share.
type Traits uint8

const (
	// TakesReason adds -m for the audit log, to a command that has no other place for a reason.
	TakesReason Traits = 1 << iota
	// TakesRevision adds --if-revision, to a command that changes units with one request.
	TakesRevision
	// Relays connects the user with another program, so its output is never escaped.
	Relays
	// PrintsData is not escaped either, unless it goes to a terminal.
	PrintsData
	// CleansUp must undo or remove something when it is interrupted.
	CleansUp
)

const (
	traitsKey = "traits"
	groupKey  = "group"
)

func annotate(cmd *cobra.Command, key, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = value
}

// With gives traits to a command that is otherwise complete, and returns it.
func With(traits Traits, cmd *cobra.Command) *cobra.Command {
	if traits&TakesReason != 0 {
		why, run := cmd.Flags().StringP("message", "m", "", "reason for the change, written to the journal"), cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			cmd.SetContext(api.WithReason(cmd.Context(), *why))
			return run(cmd, args)
		}
	}
	if traits&TakesRevision != 0 {
		since, run := cmd.Flags().Int64("if-revision", 0, "change nothing if a unit has changed after this revision, which list-unit-files --output=json shows"), cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("if-revision") && *since <= 0 {
				return UsageError("%s: --if-revision %d is not a revision; give one that list-unit-files --output=json shows", cmd.Name(), *since)
			}
			cmd.SetContext(api.WithSince(cmd.Context(), registry.Revision(*since)))
			return run(cmd, args)
		}
	}
	annotate(cmd, traitsKey, strconv.Itoa(int(traits)))
	return cmd
}

// Has reports whether a command, or one that it belongs to, has a trait.
func Has(cmd *cobra.Command, trait Traits) bool {
	traits, _ := strconv.Atoi(cmd.Annotations[traitsKey])
	return Traits(traits)&trait != 0 || cmd.HasParent() && Has(cmd.Parent(), trait)
}

// AddDryRun adds --dry-run to a command whose dry run exits with 0 if the real one would be accepted.
func AddDryRun(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("dry-run", false, "make the checks and print the plan, but change nothing")
}
