package ingresscmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

func newCA(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "ca",
		Short: "Print the root of the cluster's own CA for HTTPS",
		Long: `Print the root certificate of the cluster's own CA for HTTPS, in PEM.

It signs the certificates of all routes while the ingress has no ACME server, and otherwise those
of private names and of certificate=cluster. It is made on first use, and is not the CA
that admits machines and people.

A client that trusts the root accepts the cluster's certificates for any host name. With --domains,
an admin makes a new root that is valid only for those domains and the names below them. Give it
to clients in place of the old root, which keeps working. A root for all names is printed
only with an empty --domains=.

The root's key follows from the cluster's keys, and stays when those are replaced. With --replace,
an admin then gives it a new key. Clients that have only the old root reject the sites at once.`,
		Example: "  clusterctl ingress ca --domains internal,example.org >ingress-ca.pem",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	domains := cmd.Flags().StringSlice("domains", nil, "make a new root for only these domains, such as internal,example.org; empty: for all")
	replace := cmd.Flags().Bool("replace", false, "give the root a new key, after clusterctl machine rotate-keys")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		before, err := rpc.Do(cmd.Context(), client, ingress.AuthorityCall, api.None{})
		authority := before
		if err == nil && *replace {
			authority, err = rpc.Do(cmd.Context(), client, ingress.ReplaceAuthorityCall, api.None{})
		}
		if err == nil && *replace && authority.PEM == before.PEM {
			p.Note("the root stays: its key follows from the cluster's present keys; to replace those: clusterctl machine rotate-keys")
		}
		if err == nil && cmd.Flags().Changed("domains") {
			authority, err = rpc.Do(cmd.Context(), client, ingress.LimitAuthorityCall, ingress.Domains{Domains: *domains})
		}
		isChosen := cmd.Flags().Changed("domains") || *replace
		if err == nil && !isChosen && len(authority.Domains) == 0 {
			err = api.Refused("the root is valid for any host name; an admin limits it with --domains example.org, or prints it as it is with --domains=")
		}
		if err != nil {
			return fmt.Errorf("ingress ca: %w", err)
		}
		p.Answer(authorityResult{Authority: authority})
		fmt.Fprint(p.Stdout, authority.PEM)
		if len(authority.Domains) > 0 {
			p.Note("this root is limited to %s", strings.Join(authority.Domains, ","))
		}
		if authority.PEM != before.PEM {
			p.Report.Changed(cli.Change{Kind: "ingress-authority", Action: "create"})
			p.Note("on clients that have an earlier root, replace it with this one")
		}
		return nil
	})
	return cmd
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
			retried, err := rpc.Do(cmd.Context(), client, ingress.RetryCall, names)
			if err != nil {
				return fmt.Errorf("ingress retry: %w", err)
			}
			for _, host := range retried.Hosts {
				p.Report.Changed(cli.Change{Kind: "certificate", Name: string(host), Action: "order"})
				fmt.Fprintf(p.Stdout, "Ordering the certificate of %s again\n", host)
			}
			if len(retried.Hosts) == 0 {
				p.Note("clusterctl: note: no order has failed; see clusterctl routes")
			}
			return nil
		}),
	}
}
