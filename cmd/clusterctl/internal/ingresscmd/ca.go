package ingresscmd

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func newCA(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "ca",
		Short: "Print the root of the cluster's own authority for HTTPS",
		Long: `Print the root certificate of the cluster's own authority for HTTPS, in PEM.

It signs the certificates of routes while the ingress has no ACME server. It is made on first use,
and is not the authority that admits machines and people. A client that trusts it accepts the
cluster's certificates for any host name.`,
		Example: "  clusterctl ingress ca >ingress-ca.pem",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
			authority, err := ingress.AuthorityCall.Do(cmd.Context(), client, api.None{})
			if err != nil {
				return fmt.Errorf("ingress ca: %w", err)
			}
			fmt.Fprint(p.Stdout, authority.PEM)
			return nil
		}),
	}
}

func newRetry(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "retry [HOST...]",
		Short: "Repeat failed certificate orders now",
		Long: `Repeat the failed certificate orders of some hosts, or of all, without waiting for their next attempt.
Use it after you have corrected a DNS record or a firewall. Each attempt counts against the ACME
server's rate limits. clusterctl routes shows the result.`,
		Example: "  clusterctl ingress retry\n  clusterctl ingress retry shop.example.org",
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			var names ingress.HostNames
			for _, arg := range args {
				host, err := route.ParseHost(arg)
				if err != nil {
					return cli.UsageError("ingress retry %s: %v", arg, err)
				}
				names.Hosts = append(names.Hosts, host)
			}
			retried, err := ingress.RetryCall.Do(cmd.Context(), client, names)
			if err != nil {
				return fmt.Errorf("ingress retry: %w", err)
			}
			for _, host := range retried.Hosts {
				fmt.Fprintf(p.Stdout, "Ordering the certificate of %s again\n", host)
			}
			if len(retried.Hosts) == 0 {
				p.Note("clusterctl: note: no order has failed; see clusterctl routes")
			}
			return nil
		}),
	}
}
