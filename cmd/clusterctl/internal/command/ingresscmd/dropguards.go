package ingresscmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

func newDropGuards(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "drop-guards ROUTE...",
		Short: "Give up access rules that a restore or a rollback has undone",
		Long: `Give up access rules that a restore or a rollback has undone.

Neither of them opens a route by itself; clusterctl routes names the routes that this concerns.
After this command, a route has only the access rules of its units' files, and may be public.`,
		Example: "  clusterctl ingress drop-guards shop.example.org/admin",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			dropped, err := rpc.Do(cmd.Context(), client, ingress.DropAccessRulesCall, ingress.RouteNames{Routes: args})
			if err != nil {
				return fmt.Errorf("ingress drop-guards: %w", err)
			}
			for _, name := range dropped.Routes {
				p.Report.Changed(cli.Change{Kind: "route", Name: name, Action: "drop-guards"})
				fmt.Fprintf(p.Stdout, "Route %s now has only the access rules of its units\n", name)
			}
			if n := len(args) - len(dropped.Routes); n > 0 {
				p.Note("clusterctl: note: nothing was kept for %d of the routes; see clusterctl routes", n)
			}
			return nil
		}),
	}
}
