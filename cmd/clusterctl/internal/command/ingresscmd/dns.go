package ingresscmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/ingress/records"
)

func newDNS(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dns",
		Short: "List the DNS records that lead visitors to the ingress",
		Long: `List the DNS records that lead visitors to the ingress: for each routed host name, the floating
addresses, or else those of the ingress machines that serve. Create them at your DNS provider.`,
		Example: "  clusterctl ingress dns\n  clusterctl ingress dns --output json",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, recordColumns, "name", "type", "address", "machine")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		state, err := rpc.Do(cmd.Context(), client, rpc.With(ingress.ShowCall, "probe", "yes"), api.None{})
		var list records.List
		if err == nil {
			list, err = recordsOf(cmd.Context(), client, state)
		}
		if err == nil {
			err = output.PrintList(p.Stdout, flags, recordColumns, list.Records, list)
		}
		if err != nil {
			return fmt.Errorf("ingress dns: %w", err)
		}
		if !state.Enabled {
			p.Note(notEnabled)
		}
		p.WarnEach(list.Warnings)
		return p.NoteStale(state.Stale)
	})
	return cmd
}

func recordColumns(bool) []output.Column[records.Record] {
	return []output.Column[records.Record]{
		{Name: "name", Cell: func(r records.Record) string { return r.Name }},
		{Name: "type", Cell: func(r records.Record) string { return r.Type }},
		{Name: "address", Cell: func(r records.Record) string { return r.Address.String() }},
		{Name: "machine", Cell: func(r records.Record) string { return cmp.Or(r.Machine, "(floating)") }},
	}
}

func recordsOf(ctx context.Context, client *api.Client, state ingress.State) (records.List, error) {
	routed, err := rpc.Do(ctx, client, ingress.ListCall, api.None{})
	var hosts []string
	for _, r := range routed.Routes {
		if !r.Host.IsTCP() {
			hosts = append(hosts, string(r.Host))
		}
	}
	return records.For(state, hosts), err
}

// adviseRecords writes to standard error, since scripts read the settings that enable prints.
func adviseRecords(ctx context.Context, p *cli.Program, client *api.Client, state ingress.State) {
	const shownMax = 12
	list, _ := recordsOf(ctx, client, state) // without the routes, the addresses are still right
	if len(list.Records) > 0 {
		fmt.Fprintln(p.Stderr, "Create these DNS records; clusterctl ingress dns lists them again:")
	}
	printRecords(p.Stderr, list.Records[:min(len(list.Records), shownMax)])
	if more := len(list.Records) - shownMax; more > 0 {
		fmt.Fprintf(p.Stderr, "  and %d more\n", more)
	}
	p.WarnEach(list.Warnings)
}

type recordsResult struct {
	cli.Facts
	Records []records.Record `json:"records"`
}

// PrintRecords prints the records of a cluster that has moved; nothing if it has no ingress.
func PrintRecords(ctx context.Context, p *cli.Program, client *api.Client) error {
	state, err := rpc.Do(ctx, client, rpc.With(ingress.ShowCall, "probe", "yes"), api.None{})
	state.Machines = slices.DeleteFunc(state.Machines, func(m ingress.Machine) bool { return m.State != api.StateAlive })
	var list records.List
	if err == nil && state.Enabled {
		list, err = recordsOf(ctx, client, state)
	}
	if err != nil {
		return fmt.Errorf("list the DNS records: %w", err)
	}
	p.Report.Set(recordsResult{Records: cli.List(list.Records)})
	if len(list.Records) > 0 {
		fmt.Fprintln(p.Stdout, "Change your DNS records to these, and delete the names' other A and AAAA records:")
	}
	printRecords(p.Stdout, list.Records)
	p.WarnEach(list.Warnings)
	return nil
}

func printRecords(w io.Writer, all []records.Record) {
	for _, r := range all {
		fmt.Fprintf(w, "  %s  %-4s  %s\n", r.Name, r.Type, r.Address)
	}
}
