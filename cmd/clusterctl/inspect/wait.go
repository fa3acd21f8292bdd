package inspect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

// conditions are what can be waited for, by what --for= says.
var conditions = map[string]func(api.Unit) bool{
	"active":   func(u api.Unit) bool { return deploy.ActiveState(u) == "active" },
	"inactive": func(u api.Unit) bool { return deploy.ActiveState(u) == "inactive" },
	"failed":   func(u api.Unit) bool { return deploy.ActiveState(u) == "failed" },
	"placed":   func(u api.Unit) bool { return len(u.States) > 0 && u.Pending == nil },
	"gone":     func(u api.Unit) bool { return !u.Known && len(u.States) == 0 },
	"healthy": func(u api.Unit) bool {
		return deploy.ActiveState(u) == "active" && !slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Health != "" && s.Health != "healthy" })
	},
}

// kubectls are kubectl's names for some of the conditions.
var kubectls = map[string]string{"delete": "gone", "condition=ready": "healthy", "condition=available": "healthy"}

func NewWait(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "wait UNIT...",
		Short: "Wait until units are active, healthy, gone or in another state",
		Long: `Wait until all units are in the state that --for names: active, healthy, inactive, failed,
placed (on a machine) or gone. A unit on several machines must be in that state on all of
them. A unit without a health check is healthy when it is active.`,
		Example: "  clusterctl wait --for=healthy --timeout 1m web\n  clusterctl wait --for=gone web",
		Args:    cli.UnitArgs,
	}
	wanted := cmd.Flags().String("for", "active", "the state to wait for")
	timeout := cmd.Flags().Duration("timeout", 0, "how long to wait, such as 30s; 0: no limit")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		word := strings.ToLower(*wanted)
		if ours, ok := kubectls[word]; ok {
			word = ours
		}
		so, ok := conditions[word]
		if !ok {
			return cli.UsageError("wait: --for=%s: write one of %s", *wanted, strings.Join(slices.Sorted(maps.Keys(conditions)), ", "))
		}
		if err := (&await.Flags{Timeout: *timeout}).Check("wait"); err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		units, err := cli.ResolveUnits(cmd.Context(), client, "wait", args)
		if word == "gone" && api.ExitCode(err) == api.ExitUnknown {
			return nil
		}
		if err != nil {
			return err
		}
		ctx := cmd.Context()
		if *timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, *timeout)
			defer cancel()
		}
		open := map[unit.Name]api.Unit{}
		for _, u := range units {
			open[u.Name] = u
		}
		err = awaitState(ctx, client, open, so)
		if cmd.Context().Err() == nil && errors.Is(err, context.DeadlineExceeded) {
			var left []string
			for _, name := range slices.Sorted(maps.Keys(open)) {
				left = append(left, fmt.Sprintf("%s (%s)", name, deploy.ActiveState(open[name])))
			}
			return cli.Failure(api.ExitTimeout, "wait: not %s after %v: %s", word, *timeout, strings.Join(left, ", "))
		}
		if err != nil {
			return fmt.Errorf("wait: %w", err)
		}
		return nil
	}
	return cmd
}

// awaitState returns once all units were seen as they should be. Those that weren't stay in open.
// A unit that is destroyed meanwhile is an error, unless that is what is waited for.
func awaitState(ctx context.Context, client *api.Client, open map[unit.Name]api.Unit, so func(api.Unit) bool) error {
	seen := map[unit.Name]bool{} // a control machine may know of a new unit a moment later than another
	return cli.Reconnecting(ctx, func() (heard bool, err error) {
		for u, err := range client.Watch(ctx, slices.Sorted(maps.Keys(open))...) {
			if err != nil {
				return heard, err
			}
			heard = true
			if _, waits := open[u.Name]; waits {
				open[u.Name] = u
			}
			if so(u) {
				delete(open, u.Name)
			} else if seen[u.Name] && conditions["gone"](u) {
				return true, cli.Failure(api.ExitUnknown, "%s was destroyed meanwhile", u.Name)
			}
			seen[u.Name] = seen[u.Name] || u.Known
			if len(open) == 0 {
				return true, nil
			}
		}
		return heard, nil
	})
}
