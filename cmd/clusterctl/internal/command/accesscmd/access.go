package accesscmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/expiry"
)

const operatorLong = `

A viewer reads everything but secrets, and changes nothing. An operator also changes units,
their secrets and volumes, and cordons and drains machines. An admin also decides which machines
and people belong to the cluster, and takes backups. A deployer runs confined containers in its
applications, and sees no other units.

A unit may run any program as any user. So an operator has root access to the machines.

Make certificates on a control machine: clusterd operator NAME --role viewer.`

// NewOperator builds the command operator.
func NewOperator(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "operator",
		Aliases: []string{"operators"},
		Short:   "List the people who may use the cluster, and revoke their access",
		Long:    "List the people who may use the cluster remotely, and revoke their access." + operatorLong,
		Example: "  clusterctl operator revoke ada -m \"laptop lost\"",
	})
	cmd.AddCommand(newOperatorList(p), cli.With(cli.TakesReason, newOperatorRevoke(p)))
	return cmd
}

func operatorColumns(full bool) []output.Column[api.Operator] {
	layout := time.DateOnly
	if full {
		layout = time.DateTime
	}
	day := func(t time.Time) string { return cmp.Or(output.LocalTime(t, layout), "-") }
	return []output.Column[api.Operator]{
		{Name: "name", Cell: func(o api.Operator) string { return o.Name }},
		{Name: "role", Cell: func(o api.Operator) string { return o.Role }},
		{Name: "state", Cell: func(o api.Operator) string { return o.State }},
		{Name: "issued", Cell: func(o api.Operator) string { return day(o.Issued) }},
		{Name: "expires", Cell: func(o api.Operator) string { return day(o.Expires) }},
		{Name: "made-by", Cell: func(o api.Operator) string { return o.MadeBy }},
		{Name: "why", Cell: func(o api.Operator) string {
			if expiry.HasEndedEarly(o, time.Now()) {
				return "the cluster's keys were replaced"
			}
			if o.State != api.OperatorRevoked {
				return ""
			}
			text := "revoked " + day(o.Revoked)
			if o.RevokedBy != "" {
				text += " by " + o.RevokedBy
			}
			if o.RevokedWhy != "" {
				text += ": " + o.RevokedWhy
			}
			return text
		}},
		{Name: "serial", Cell: func(o api.Operator) string { return o.Serial }},
		{Name: "sets", Cell: func(o api.Operator) string { return strings.Join(o.Sets, ",") }},
	}
}

func newOperatorList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the certificates of people, with their roles",
		Long: `List the certificates of people, with their roles, including expired ones. A certificate without
a role is listed once it is used. SERIAL is shown on a terminal, and with
--output wide. Notes name the sudo rules of 0.5's machine add, and this computer's backups of upgrades.`,
		Example: "  clusterctl operator list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, operatorColumns, "name", "role", "state", "issued", "expires", "made-by", "why", "sets")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := client.Operators(cmd.Context())
		if err != nil {
			return fmt.Errorf("operator list: %w", err)
		}
		shown := flags
		rows := list.Operators
		if output.IsTerminal(p.Stdout) {
			shown, rows = withSerials(cmd, *flags, rows)
		}
		if err := cli.PrintList(p, shown, operatorColumns, rows, list.Operators, list.Stale); err != nil {
			return err
		}
		noteOtherWays(cmd.Context(), p, client)
		return nil
	})
	return cmd
}

func newOperatorRevoke(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "revoke NAME...",
		Aliases: []string{"rm", "remove"},
		Short:   "Revoke the access of people immediately",
		Long: `Revoke the access of people immediately, also on open connections: every certificate made for these
names until now is refused by all machines. A new one may be made for the same name later.
Join tokens that these people made become invalid, too. An admin who has taken a backup has the
cluster's keys.

With --serial, only that certificate is refused, and the person's others stay valid.`,
		Example: `  clusterctl operator revoke ada -m "laptop lost"
  clusterctl operator revoke ci --serial 5f3a9c01 -m renewed`,
		Args: cli.ArgsAtLeast(1, "no name given"),
	}
	serial := cmd.Flags().String("serial", "", "revoke only the certificate with this serial number, or this prefix of it")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if cmd.Flags().Changed("serial") {
			return revokeSerial(cmd.Context(), p, client, args, *serial)
		}
		for _, name := range args {
			done, err := client.RevokeOperator(cmd.Context(), name)
			if err != nil {
				return fmt.Errorf("operator revoke %s: %w", name, err)
			}
			p.Report.Changed(cli.Change{Kind: "operator", Name: name, Action: "revoke"})
			fmt.Fprintf(p.Stdout, "Operator %s revoked\n", name)
			if done.Ended == 0 {
				p.Note("clusterctl: note: no valid certificate of %s is known; if there is one, it is refused from now on; see clusterctl operator list", name)
			}
		}
		return nil
	})
	return cmd
}

// NewToken builds the command token.
func NewToken(p *cli.Program) *cobra.Command {
	cmd := cli.AsGroup(&cobra.Command{
		Use:     "token",
		Short:   "Make tokens that let machines join",
		Example: "  clusterctl token create",
	})
	create := &cobra.Command{
		Use:     "create",
		Short:   "Print a token that lets one machine join, or renew its expired certificate",
		Example: "  clusterctl token create",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	ttl := create.Flags().Duration("ttl", time.Hour, "how long the token can be used")
	forWorker := create.Flags().Bool("worker", false, "admit a machine that never becomes a control machine, and never replaces another")
	create.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		call := rpc.Of(api.CreateTokenCall)
		if *forWorker {
			call = machinecalls.WorkerTokenCall
		}
		reply, err := rpc.Do(cmd.Context(), client, call, api.TokenRequest{TTL: *ttl})
		if err != nil {
			return fmt.Errorf("token create: %w", err)
		}
		p.Report.Changed(cli.Change{Kind: "token", Action: "create"})
		p.Answer(tokenResult{TokenReply: reply, Worker: *forWorker})
		fmt.Fprintln(p.Stdout, reply.Token)
		p.Note("valid for one machine until %s; on that machine, run: clusterd join TOKEN", reply.Expires.Local().Format(time.DateTime))
		if *forWorker {
			p.Note("a worker keeps the host name with which it joins, and gets metadata only from clusterctl machine set")
		}
		return nil
	})
	cmd.AddCommand(cli.With(cli.TakesReason, create))
	return cmd
}

type tokenResult struct {
	cli.Facts
	api.TokenReply
	Worker bool `json:"worker"`
}
