package ingresscmd

import (
	"cmp"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/network/floating"
)

const notEnabled = "clusterctl: note: the ingress is not enabled; see clusterctl ingress enable --help"

// NewIngress builds the command ingress.
func NewIngress(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:   "ingress",
		Short: "Enable and inspect the cluster's HTTPS proxy",
		Long: `Enable and inspect the cluster's HTTPS proxy.

It serves the units that have Route= in [X-Cluster], and clusterctl routes lists them.`,
		Example: "  clusterctl ingress show",
	})
	cmd.AddCommand(cli.With(cli.TakesReason, newEnable(p)), cli.With(cli.TakesReason, newDisable(p)), newShow(p), newCA(p), cli.With(cli.TakesReason, newRetry(p)))
	cmd.AddCommand(cli.With(cli.TakesReason, newDropGuards(p)), newDNS(p))
	cmd.AddCommand(cli.With(cli.TakesReason, newDeclare(p)), cli.With(cli.TakesReason, newUndeclare(p)), newDeclarations(p))
	return cmd
}

func newShow(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "show",
		Aliases: []string{"status"},
		Short:   "Show the ingress machines and the settings",
		Long:    "Show the ingress machines, what is wrong with their proxies, and the settings.",
		Example: "  clusterctl ingress show\n  clusterctl ingress show --output json",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, machineColumns, "machine", "state", "proxy")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		state, err := rpc.Do(cmd.Context(), client, rpc.With(ingress.ShowCall, "probe", "yes"), api.None{})
		if err != nil {
			return fmt.Errorf("ingress show: %w", err)
		}
		if err := output.PrintList(p.Stdout, flags, machineColumns, state.Machines, state); err != nil {
			return err
		}
		if !state.Enabled {
			p.Note(notEnabled)
		} else if (flags.Output == "table" || flags.Output == "wide") && !cmd.Flags().Changed("fields") {
			fmt.Fprintln(p.Stdout)
			printSettings(p.Stdout, state.Settings)
			if len(state.Settings.Addresses) > 0 {
				fmt.Fprintln(p.Stdout, "Held by:", holderOf(state))
			}
		}
		p.WarnEach(state.Warnings)
		return p.NoteStale(state.Stale)
	})
	return cmd
}

func hostsOf(state ingress.State) string {
	return phrase.SomeOf(output.Map(state.Machines, func(m ingress.Machine) string { return output.HostOf(m.MachineName) }))
}

func holderOf(state ingress.State) string {
	if state.Holder.Machine == "" {
		return "no machine; see clusterctl status"
	}
	if state.Unconfirmed {
		return output.HostOf(state.Holder) + ", but the provider has not confirmed that"
	}
	return output.HostOf(state.Holder)
}

func machineColumns(bool) []output.Column[ingress.Machine] {
	return []output.Column[ingress.Machine]{
		{Name: "machine", Cell: func(m ingress.Machine) string { return output.HostOf(m.MachineName) }},
		{Name: "state", Cell: func(m ingress.Machine) string { return m.State }},
		{Name: "proxy", Cell: func(m ingress.Machine) string {
			if m.Serving {
				return "serving"
			}
			return m.Problem
		}},
	}
}

func printSettings(w io.Writer, s ingress.Settings) {
	list := func(all []netip.Prefix) string { return strings.Join(output.Map(all, netip.Prefix.String), ", ") }
	local := func(port uint16) string { return fmt.Sprint("127.0.0.1:", port) }
	provider := cmp.Or(s.Provider, &floating.Provider{})
	dns01 := cmp.Or(s.DNS01, &ingress.DNS01{})
	domains := output.Map(dns01.Domains, func(domain route.Host) string { return string(domain) })
	for _, line := range [][2]string{
		{"Certificates", cmp.Or(s.ACME.Directory, "the cluster's own authority; clusterctl ingress ca --domains=DOMAIN prints its root")},
		{"Contact", s.ACME.Email},
		{"DNS provider", string(dns01.Provider)},
		{"DNS secret", dns01.Secret},
		{"DNS domains", strings.Join(domains, ", ")},
		{"Selected by", s.Metadata},
		{"Resolved inside", strings.Join(s.ResolveInside, ", ")},
		{"Addresses", list(s.Addresses)},
		{"Address link", provider.Link},
		{"Address command", provider.Command},
		{"Address secret", provider.Secret},
		{"Local ports", strings.Join(output.Map(s.LocalPorts, local), ", ")},
		{"Trusted proxies", list(s.TrustedProxies)},
	} {
		if line[1] != "" {
			fmt.Fprintf(w, "%s: %s\n", line[0], strings.Map(phrase.Printable, line[1]))
		}
	}
}
