package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// takeRevisions adds --if-revision to the commands that change units with one request.
func takeRevisions(root *cobra.Command) {
	guarded := []string{"submit", "load", "start", "stop", "restart", "try-restart", "unload", "destroy", "scale", "rollback"}
	for _, cmd := range root.Commands() {
		if !slices.Contains(guarded, cmd.Name()) {
			continue
		}
		since := cmd.Flags().Int64("if-revision", 0, "change nothing if a unit has changed after this revision, which list-unit-files --output=json tells")
		do := cmd.RunE
		cmd.RunE = func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("if-revision") && *since <= 0 {
				return cli.UsageError("%s: --if-revision %d is not a revision; give one that list-unit-files --output=json tells", cmd.Name(), *since)
			}
			cmd.SetContext(api.WithSince(cmd.Context(), registry.Revision(*since)))
			return do(cmd, args)
		}
	}
}
