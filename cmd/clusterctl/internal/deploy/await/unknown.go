package await

import (
	"errors"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// AddStatusChangeFlag adds --allow-status-change.
func AddStatusChangeFlag(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("allow-status-change", false, "accept any response from the routes, such as 401 or 503 in place of 200")
}

// noteUnknown remembers why the watch of a unit can't tell whether it works. Nothing shows that afterwards.
func (w *waiter) noteUnknown(u api.Unit) {
	if !slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Watch != "" }) {
		return
	}
	delete(w.unknown, u.Name)
	for _, s := range u.States {
		if s.WatchUnknown != "" {
			w.unknown[u.Name] = s.WatchUnknown
		}
	}
}

// unknownErrors is for changes that are no release, and have not failed.
func (w *waiter) unknownErrors() error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(w.unknown)) {
		errs = append(errs, notKnown(w.verb, "it is", name, w.unknown[name]))
	}
	return errors.Join(errs...)
}

func notKnown(verb, change string, name unit.Name, why string) error {
	const format = "%s %s: %s deployed, but it is not known whether it works: %s; nothing was rolled back; see clusterctl status %[2]s"
	return cli.Failure(api.ExitUnconfirmed, format, verb, name, change, why)
}
