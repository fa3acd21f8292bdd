package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/registry/api"
)

func newErrors(p *program) *cobra.Command {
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
					return failure(api.ExitUnknown, "errors: no error has the ID %s; see clusterctl errors", arg)
				}
			}
			for _, k := range kinds {
				if len(args) == 0 || slices.Contains(args, string(k.ID)) {
					fmt.Fprintf(p.stdout, "%s, exit code %d: %s\n  next: %s\n", k.ID, k.Exit, k.Means, k.Do)
				}
			}
			return nil
		},
	}
}

// distinctErrors collects errors, each text once: instances of one template have the same
// things wrong with them.
type distinctErrors struct {
	seen map[string]bool
	all  []error
}

func (d *distinctErrors) add(err error) {
	if err == nil || d.seen[err.Error()] {
		return
	}
	if d.seen == nil {
		d.seen = map[string]bool{}
	}
	d.seen[err.Error()], d.all = true, append(d.all, err)
}

func (d *distinctErrors) joined() error { return errors.Join(d.all...) }
