package grantcmd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewGrant builds the command grant.
func NewGrant(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "grant --set SET",
		Aliases: []string{"grants"},
		Short:   "Give ports, volumes, secrets and hosts to an application, and limit its memory and CPU",
		Long: `Give ports, volumes, secrets, host names and floating addresses to an application, so that its
deployers may use them. Each belongs to one application at most. The application keeps what it has
already. Only admins may change grants.

--memory and --cpus limit the sum of MemoryMax= and of CPUQuota= over the application's placed
units, whoever applies them. A unit beyond the limit waits. Lowering a limit stops nothing.

The other flags say what its deployers may do with data, access rules and storage; see clusterctl
help grants.`,
		Example: `  clusterctl grant --set shop --port 8080 --port 9000-9010/udp
  clusterctl grant --set shop --volume pgdata --secret db-password
  clusterctl grant --set shop --host shop.example.org --address 192.0.2.53
  clusterctl grant --set shop --memory 4G --cpus 2`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return cli.UnknownCommand(cmd, args)
			}
			return nil
		},
		SuggestionsMinimumDistance: 2,
	}
	var asked appcalls.Grant
	addItemFlags(cmd, &asked.Set, &asked.GrantItems)
	addPolicyFlags(cmd, &asked.Policy)
	addLimitFlags(cmd, &asked.Policy)
	memory := cmd.Flags().String("memory", "", "limit for the memory of all its units together, such as 512M or 4G")
	cpus := cmd.Flags().String("cpus", "", "limit for the CPUs of all its units together, such as 0.5 or 2")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		var ok bool
		if asked.MemoryBytes, ok = unit.ParseBytes(*memory); !ok && cmd.Flags().Changed("memory") {
			return cli.UsageError("grant: --memory=%q is not an amount; write it as 512M or 4G; to remove the limit: clusterctl grant remove --set SET --memory", *memory)
		}
		if asked.CPUMillis, ok = unit.ParseCPUs(*cpus); !ok && cmd.Flags().Changed("cpus") {
			return cli.UsageError("grant: --cpus=%q is not a number of CPUs; write it as 0.5 or 2; to remove the limit: clusterctl grant remove --set SET --cpus", *cpus)
		}
		if err := checkFlags(cmd, asked.Policy); err != nil {
			return err
		}
		done, err := rpc.Do(cmd.Context(), client, appcalls.AddGrantCall, asked)
		if err != nil {
			return fmt.Errorf("grant: %w", err)
		}
		printResult(p, done)
		return nil
	})
	cmd.AddCommand(newList(p), cli.With(cli.TakesReason, newRemove(p)))
	return cmd
}

func addItemFlags(cmd *cobra.Command, set *string, items *appcalls.GrantItems) {
	flags := cmd.Flags()
	flags.StringVar(set, "set", "", "name of the application")
	flags.StringSliceVar(&items.Ports, "port", nil, "port or range of ports of the machines, such as 8080 or 9000-9010/udp; may be repeated")
	flags.StringSliceVar(&items.Volumes, "volume", nil, "named volume; may be repeated")
	flags.StringSliceVar(&items.Secrets, "secret", nil, "secret; may be repeated")
	flags.StringSliceVar(&items.Hosts, "host", nil, "host name for Route=, or *.example.org for all names below that; may be repeated")
	flags.StringSliceVar(&items.Addresses, "address", nil, "floating address for Address=, such as 192.0.2.53; may be repeated")
}

func checkFlags(cmd *cobra.Command, policy appcalls.Policy) error {
	flags := cmd.Flags()
	for _, name := range []string{"port", "volume", "secret", "host", "address"} {
		if values, _ := flags.GetStringSlice(name); flags.Changed(name) && len(values) == 0 {
			return cli.UsageError("%s--%s is empty; give a value, or leave the flag out", cli.ErrorPrefix(cmd), name)
		}
	}
	for _, name := range []string{"isolate", "no-control-machines", "may-unprotect"} {
		if on, _ := flags.GetBool(name); flags.Changed(name) && !on {
			return cli.UsageError("%s--%s=false has no effect; leave it out, or switch it off: clusterctl grant remove --set SET --%s", cli.ErrorPrefix(cmd), name, name)
		}
	}
	switch {
	case !flags.Changed("set"):
		return cli.UsageError("%sno application given; name one with --set, or see all grants: clusterctl grant list", cli.ErrorPrefix(cmd))
	case !slices.ContainsFunc([]string{"port", "volume", "secret", "host", "address", "memory", "cpus"}, flags.Changed) && policy.IsEmpty():
		return cli.UsageError("%snothing to change; give --port, --volume, --secret, --host, --address, --memory, --cpus or another flag of --help", cli.ErrorPrefix(cmd))
	}
	return nil
}

func newRemove(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "remove --set SET",
		Aliases: []string{"rm", "revoke"},
		Short:   "Take ports, volumes, secrets and hosts from an application, and remove its limits",
		Long: `Take ports, volumes, secrets, host names and floating addresses from an application, and remove
its limits. No unit is stopped, and no volume or secret is deleted. The units that still use them
are named.`,
		Example: "  clusterctl grant remove --set shop --port 8080\n  clusterctl grant remove --set shop --memory --cpus",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	var asked appcalls.GrantRemoval
	addItemFlags(cmd, &asked.Set, &asked.GrantItems)
	addPolicyFlags(cmd, &asked.Policy)
	addLimitRemovalFlags(cmd, &asked.Policy)
	cmd.Flags().BoolVar(&asked.MemoryLimit, "memory", false, "remove the memory limit")
	cmd.Flags().BoolVar(&asked.CPULimit, "cpus", false, "remove the CPU limit")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		if err := checkFlags(cmd, asked.Policy); err != nil {
			return err
		}
		done, err := rpc.Do(cmd.Context(), client, appcalls.RemoveGrantCall, asked)
		if err != nil {
			return fmt.Errorf("grant remove: %w", err)
		}
		printResult(p, done)
		return nil
	})
	return cmd
}

func describe(g appcalls.Grant) (parts []string) {
	for _, c := range columns(true)[1:] {
		if text := c.Cell(g); text != "" {
			parts = append(parts, c.Name+" "+text)
		}
	}
	return parts
}

// printResult says all that the set has now.
func printResult(p *cli.Program, done appcalls.GrantResult) {
	p.Report.Set(grantResult{Grant: done.Grant})
	if done.Changed {
		p.Report.Changed(cli.Change{Kind: "grant", Name: done.Grant.Set, Action: "change"})
	}
	verb := "now has"
	if !done.Changed {
		verb = "already has"
	}
	has := cmp.Or(strings.Join(describe(done.Grant), "; "), "no grants and no limits")
	fmt.Fprintf(p.Stdout, "Application %s %s %s\n", done.Grant.Set, verb, has)
	p.WarnEach(done.Warnings)
}

func columns(bool) []output.Column[appcalls.Grant] {
	limit := func(n uint64, text func(uint64) string) string {
		if n == 0 {
			return ""
		}
		return text(n)
	}
	return append([]output.Column[appcalls.Grant]{
		{Name: "set", Cell: func(g appcalls.Grant) string { return g.Set }},
		{Name: "ports", Cell: func(g appcalls.Grant) string { return strings.Join(g.Ports, ",") }},
		{Name: "volumes", Cell: func(g appcalls.Grant) string { return strings.Join(g.Volumes, ",") }},
		{Name: "secrets", Cell: func(g appcalls.Grant) string { return strings.Join(g.Secrets, ",") }},
		{Name: "memory", Cell: func(g appcalls.Grant) string { return limit(g.MemoryBytes, phrase.Size) }},
		{Name: "cpus", Cell: func(g appcalls.Grant) string { return limit(g.CPUMillis, appcalls.CPUsText) }},
		{Name: "hosts", Cell: func(g appcalls.Grant) string { return strings.Join(g.Hosts, ",") }},
		{Name: "addresses", Cell: func(g appcalls.Grant) string { return strings.Join(g.Addresses, ",") }},
	}, policyColumns()...)
}

func newList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the grants and limits of applications",
		Long:    "List the grants and limits of applications. A deployer sees those of its own applications.\n--output wide shows all settings, and the storage that each application uses.",
		Example: "  clusterctl grant list\n  clusterctl grant list --set shop --output json",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, columns, "set", "ports", "volumes", "secrets", "memory", "cpus", "hosts", "addresses")
	set := cmd.Flags().String("set", "", "list only this application")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := rpc.Do(cmd.Context(), client, appcalls.ListGrantsCall, api.None{})
		if err != nil {
			return fmt.Errorf("grant list: %w", err)
		}
		rows := slices.DeleteFunc(list.Grants, func(g appcalls.Grant) bool { return *set != "" && g.Set != *set })
		if output.IsTerminal(p.Stdout) && !cmd.Flags().Changed("fields") {
			flags.Fields = append(flags.Fields, policyFields(rows)...)
		}
		return cli.PrintList(p, flags, columns, rows, rows, list.Stale)
	})
	return cmd
}

// grantResult is all that a set has after the command.
type grantResult struct {
	cli.Facts
	Grant appcalls.Grant `json:"grant"`
}
