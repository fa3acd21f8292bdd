package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
)

func newErrors(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "errors [ID...]",
		Short: "List the kinds of errors, what they mean and what to do",
		Long: `List the kinds of errors, what they mean and what to do. On a terminal an error begins with its
ID in brackets; answers of the API have it as error.id. IDs stay as they are.`,
		Example: "  clusterctl errors no-machine-fits",
		RunE: func(_ *cobra.Command, args []string) error {
			kinds := api.Kinds()
			for _, arg := range args {
				if !slices.ContainsFunc(kinds, func(k api.Kind) bool { return string(k.ID) == arg }) {
					return cli.Failure(api.ExitUnknown, "errors: no error has the ID %s; see clusterctl errors", arg)
				}
			}
			for _, k := range kinds {
				if len(args) == 0 || slices.Contains(args, string(k.ID)) {
					fmt.Fprintf(p.Stdout, "%s, exit code %d: %s\n  next: %s\n", k.ID, k.Exit, k.Means, k.Do)
				}
			}
			return nil
		},
	}
}
