package ingresscmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
)

func newDisable(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "disable",
		Short: "Stop serving all routes",
		Long: `Stop serving all routes, free ports 80 and 443 and the floating addresses, and forget the settings.
Units keep running. The cluster store keeps the certificates for the next enable. Only admins may
do this.`,
		Example: "  clusterctl ingress disable",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	dry := cli.AddDryRun(cmd)
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		run := disable
		if *dry {
			run = planDisable
		}
		if err := run(cmd.Context(), p, client); err != nil {
			return fmt.Errorf("ingress disable: %w", err)
		}
		return nil
	})
	return cmd
}

func disable(ctx context.Context, p *cli.Program, client *api.Client) error {
	was, err := rpc.Do(ctx, client, ingress.ShowCall, api.None{})
	if err != nil {
		return err
	}
	if err := rpc.Send(ctx, client, ingress.DisableCall, api.None{}); err != nil {
		return err
	}
	reportDisabling(p, was)
	fmt.Fprintln(p.Stdout, "Ingress disabled")
	if was.Enabled {
		p.Note("clusterctl: note: the next enable does not have these settings, unless you give them again:")
		fmt.Fprintln(p.Stderr, "Machines:", hostsOf(was))
		printSettings(p.Stderr, was.Settings)
	}
	return nil
}

// planDisable names the routes and the settings that would end.
func planDisable(ctx context.Context, p *cli.Program, client *api.Client) error {
	was, err := rpc.Do(ctx, client, ingress.ShowCall, api.None{})
	if err != nil {
		return err
	}
	if was.Stale > 0 {
		return cli.Failure(api.ExitNoAnswer, "the cluster store does not answer; a majority of the control machines must be up")
	}
	reportDisabling(p, was)
	result := &routesResult{Routes: []string{}}
	p.Report.Set(result)
	if !was.Enabled {
		fmt.Fprintln(p.Stdout, "Ingress is disabled already")
		return nil
	}
	list, err := rpc.Do(ctx, client, ingress.ListCall, api.None{})
	if err != nil {
		return err
	}
	fmt.Fprintln(p.Stdout, "Ingress would be disabled on", hostsOf(was))
	for _, r := range list.Routes {
		result.Routes = append(result.Routes, r.Name)
		fmt.Fprintf(p.Stdout, "Route %s would no longer be served\n", r.Name)
	}
	fmt.Fprintln(p.Stdout, "These settings would be forgotten:")
	printSettings(p.Stdout, was.Settings)
	return nil
}

func reportDisabling(p *cli.Program, was ingress.State) {
	p.Report.Set(previousResult{Previous: was})
	if was.Enabled {
		p.Report.Changed(cli.Change{Kind: "ingress", Action: "disable"})
	}
}
