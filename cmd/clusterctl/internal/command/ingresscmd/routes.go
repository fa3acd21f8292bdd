package ingresscmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewRoutes builds the command routes.
func NewRoutes(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "routes",
		Short: "List the routes of the ingress with their instances, certificates and traffic",
		Long: `List the routes that units name with Route=, their instances and their certificates.

READY counts the instances that get new requests, and all instances. Notes on standard error say
why an instance gets none, why a route is not served, and why a certificate is missing or not
renewed. A deployer sees the routes of its own applications.

REQUESTS, ERRORS, and the latencies P50 and P95 cover the last five minutes, through all ingress
machines. Errors are server errors, and clients that gave up after 2 s or more. A TCP route counts
connections. While a proxy does not answer, a count is a lower bound, such as 120+, or unknown.

PORT and GUARDS are shown on a terminal, or with --fields. --full adds the values of the access
rules. Likewise, CONFIRM has the confirm= in force, which may be inherited; +get stands for
confirm-get=yes.`,
		Example: "  clusterctl routes\n  clusterctl routes --output json",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, rowColumns, "name", "unit", "ready", "certificate", "expires")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := rpc.Do(cmd.Context(), client, ingress.ListCall, api.None{})
		if err != nil {
			return fmt.Errorf("routes: %w", err)
		}
		if output.IsTerminal(p.Stdout) && !cmd.Flags().Changed("fields") {
			flags.Fields = slices.Insert(slices.Clone(flags.Fields), 2, "port", "guards")
			if slices.ContainsFunc(list.Routes, func(r ingress.RouteState) bool { return r.Confirm }) {
				flags.Fields = slices.Insert(flags.Fields, 4, "confirm")
			}
		}
		rows, gap := askTraffic(cmd.Context(), client, list)
		if showsTraffic(rows, output.IsTerminal(p.Stdout)) && !cmd.Flags().Changed("fields") {
			flags.Fields = slices.Concat(flags.Fields, trafficFields)
		}
		if err := output.PrintList(p.Stdout, flags, rowColumns, rows, rows); err != nil {
			return err
		}
		if !list.Enabled {
			p.Note("clusterctl: note: the ingress is not enabled; see clusterctl ingress enable --help")
		} else if flags.Output == "table" || flags.Output == "wide" {
			for _, note := range append(routeNotes(list.Routes), list.Warnings...) {
				p.Note("%s", strings.Map(phrase.Printable, note))
			}
			if gap != "" && (flags.Output == "wide" || slices.ContainsFunc(flags.Fields, isTrafficField)) {
				p.Note("clusterctl: note: %s", strings.Map(phrase.Printable, gap))
			}
		}
		return p.NoteStale(list.Stale)
	})
	return cmd
}

func routeColumns(full bool) []output.Column[ingress.RouteState] {
	return []output.Column[ingress.RouteState]{
		{Name: "name", Cell: func(r ingress.RouteState) string { return r.Name }},
		{Name: "unit", Cell: func(r ingress.RouteState) string {
			if full {
				return phrase.Join(r.Units, ",")
			}
			return unitsOf(r)
		}},
		{Name: "set", Cell: func(r ingress.RouteState) string { return r.Set }},
		{Name: "ready", Cell: func(r ingress.RouteState) string {
			if r.Redirect != "" && !r.Unserved {
				return "" // it needs no instance
			}
			return fmt.Sprintf("%d/%d", r.Ready, r.Total)
		}},
		{Name: "certificate", Cell: func(r ingress.RouteState) string {
			if r.Host.IsTCP() {
				return ""
			}
			if r.Certificate.Pending {
				return cmp.Or(r.Certificate.Issuer, "pending")
			}
			return cmp.Or(r.Certificate.Issuer, "none")
		}},
		{Name: "expires", Cell: func(r ingress.RouteState) string { return output.LocalTime(r.Certificate.Expires, time.DateOnly) }},
		{Name: "problem", Cell: func(r ingress.RouteState) string { return cmp.Or(r.Problem, r.Certificate.Problem) }},
		{Name: "port", Cell: ingress.RouteState.Destination},
		{Name: "guards", Cell: func(r ingress.RouteState) string {
			if full {
				return cmp.Or(r.Guards, "public")
			}
			return cmp.Or(kindsOf(r.Guards), "public")
		}},
		{Name: "confirm", Cell: ingress.RouteState.Confirmation},
	}
}

// kindsOf names guards without their values.
func kindsOf(guards string) string {
	lacks := func(kind string) bool { return !strings.Contains(" "+guards, " "+kind+"=") }
	return strings.Join(slices.DeleteFunc([]string{"allow", "password", "auth"}, lacks), ",")
}

// unitsOf names several instances by their template.
func unitsOf(r ingress.RouteState) string {
	names := slices.Clone(r.Units)
	for i, name := range names {
		if template, isInstance := name.Template(); isInstance && len(names) > 1 {
			names[i] = template
		}
	}
	return phrase.Join(slices.Compact(names), ",")
}

// routeNotes gives each reason once, though routes share hosts and instances.
func routeNotes(routes []ingress.RouteState) (notes []string) {
	given := map[string]bool{}
	add := func(note string) {
		if !given[note] {
			notes, given[note] = append(notes, note), true
		}
	}
	for _, r := range routes {
		if r.Problem != "" {
			add(r.Name + ": " + r.Problem)
		}
		if r.Pause != "" {
			add(r.Name + ": takes no writes: " + r.Pause)
		}
		for _, warning := range r.Warnings {
			add(r.Name + ": " + warning)
		}
		for _, in := range r.Instances {
			if !in.Ready && r.Problem == "" {
				add(fmt.Sprintf("%s on %s gets no requests: %s", in.Unit, output.HostOf(in.MachineName), in.Why))
			}
		}
		if r.Certificate.Problem != "" {
			add(fmt.Sprintf("%s: certificate: %s", r.Host, r.Certificate.Problem))
		}
	}
	return notes
}
