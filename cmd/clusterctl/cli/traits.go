package cli

import (
	"strconv"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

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

const traitsKey = "traits"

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
	cmd.Annotations = map[string]string{traitsKey: strconv.Itoa(int(traits))}
	return cmd
}

// Has reports whether a command, or one that it belongs to, has a trait.
func Has(cmd *cobra.Command, trait Traits) bool {
	traits, _ := strconv.Atoi(cmd.Annotations[traitsKey])
	return Traits(traits)&trait != 0 || cmd.HasParent() && Has(cmd.Parent(), trait)
}
