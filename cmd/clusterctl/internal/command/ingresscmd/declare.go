package ingresscmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress/declare"
)

const appliesLater = "clusterctl: note: deployed projects keep their routes and access rules until you apply them again; clusterctl routes shows what they have now"

func newDeclare(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "declare KIND [NAME] MEANING...",
		Short: "Say what a middleware, entry point or snippet in compose labels means",
		Long: `Say what a middleware, entry point or snippet in compose labels means, for all projects.

The kinds middleware, entrypoint, tls-options, snippet and label take a name, and then options of
Route=, or harmless if it keeps no caller out. domain gives SERVICE.DOMAIN to routers without a rule.
publish on-request keeps back the routes of labels until their service asks; publish always doesn't.

A project gets the change with its next apply. Only admins may do this. See clusterctl help labels.`,
		Example: "  clusterctl ingress declare middleware lan@file allow=192.168.0.0/16\n  clusterctl ingress declare publish on-request",
		Args:    cli.ArgsAtLeast(1, "no kind given"),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			d, err := declarationOf(args)
			if err != nil {
				return cli.UsageError("ingress declare: %v", err)
			} else if d.Meaning == "" {
				return cli.UsageError("ingress declare %s: no meaning given; see clusterctl ingress declare --help", d.Subject())
			}
			previous, err := rpc.Do(cmd.Context(), client, declare.ChangeCall, d)
			if err != nil {
				return fmt.Errorf("ingress declare %s: %w", d.Subject(), err)
			}
			p.Report.Set(declarationResult{Declaration: d, Previous: previous.Meaning})
			fmt.Fprintf(p.Stdout, "Declared %s: %s\n", d.Subject(), d.Meaning)
			if previous.Meaning != d.Meaning {
				p.Report.Changed(cli.Change{Kind: "declaration", Name: d.Subject(), Action: "set"})
				describeChange(p, d, previous.Meaning)
			}
			warnOfSecret(cmd.Context(), p, client, d)
			return nil
		}),
	}
}

// warnOfSecret names a secret in password= that is missing, or that a deployer can change.
func warnOfSecret(ctx context.Context, p *cli.Program, client *api.Client, d declare.Declaration) {
	o, _ := declare.Options(d.Meaning) // some kinds have no options
	if o.Password == "" {
		return
	}
	list, err := client.Secrets(ctx)
	switch i := slices.IndexFunc(list.Secrets, func(s api.Secret) bool { return s.Name == o.Password }); {
	case err != nil:
		p.Note("clusterctl: warning: the secret %s was not checked: %v", o.Password, err)
	case i < 0:
		p.Note("clusterctl: warning: the secret %s is not set; set it before a project uses it: clusterctl secret set %[1]s FILE", o.Password)
	case list.Secrets[i].Set != "":
		p.Note("clusterctl: warning: the secret %s belongs to the application %s, whose deployers can choose its users; declare a secret that has no application", o.Password, list.Secrets[i].Set)
	}
}

func describeChange(p *cli.Program, d declare.Declaration, before string) {
	if before != "" {
		fmt.Fprintln(p.Stdout, "Before:", before)
	}
	p.Note(appliesLater)
	switch {
	case d.Kind == declare.Domain, d.Meaning == declare.Harmless, d.Meaning == declare.Always:
		p.Note("clusterctl: note: that apply may make routes public that are not published now, in any project; check its plan")
	case d.Meaning == declare.OnRequest:
		p.Note("clusterctl: note: that apply removes the routes of labels, unless their service has x-cluster: {Publish: true}")
	}
}

func declarationOf(args []string) (declare.Declaration, error) {
	d, rest := declare.Declaration{Kind: declare.Kind(args[0])}, args[1:]
	if d.Kind.HasName() && len(rest) > 0 {
		d.Name, rest = rest[0], rest[1:]
	}
	d.Meaning = strings.Join(rest, " ")
	return d.Canonical()
}

func newUndeclare(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "undeclare KIND [NAME]",
		Short:   "Remove a declaration",
		Long:    "Remove a declaration. A project gets the change with its next apply. Only admins may do this.",
		Example: "  clusterctl ingress undeclare middleware lan@file\n  clusterctl ingress undeclare publish",
		Args:    cli.ArgsAtLeast(1, "no kind given"),
		RunE: p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
			d, err := declarationOf(args)
			if err != nil {
				return cli.UsageError("ingress undeclare: %v", err)
			} else if d.Meaning != "" {
				return cli.UsageError("ingress undeclare %s: it takes no meaning; leave out %s", d.Subject(), d.Meaning)
			}
			previous, err := rpc.Do(cmd.Context(), client, declare.ChangeCall, d)
			if err != nil {
				return fmt.Errorf("ingress undeclare %s: %w", d.Subject(), err)
			}
			p.Report.Set(declarationResult{Declaration: d, Previous: previous.Meaning})
			if previous.Meaning == "" {
				return cli.Failure(api.ExitFailed, "ingress undeclare %s: it is not declared; see clusterctl ingress declarations", d.Subject())
			}
			p.Report.Changed(cli.Change{Kind: "declaration", Name: d.Subject(), Action: "remove"})
			fmt.Fprintf(p.Stdout, "Removed %s: %s\n", d.Subject(), previous.Meaning)
			p.Note(appliesLater)
			if d.Kind == declare.EntryPoint && previous.Meaning != declare.Harmless {
				p.Note("clusterctl: note: on a usual entry point, such as websecure, that apply takes the access rule from the routes; check its plan")
			}
			return nil
		}),
	}
}

func newDeclarations(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "declarations",
		Short:   "List what is declared for compose labels",
		Long:    "List what is declared for compose labels. convert and verify --offline read the JSON with --declarations.",
		Example: "  clusterctl ingress declarations\n  clusterctl ingress declarations --output json",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := output.AddTableFlags(cmd, declarationColumns, "kind", "name", "meaning")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := rpc.Do(cmd.Context(), client, declare.ListCall, api.None{})
		if err != nil {
			return fmt.Errorf("ingress declarations: %w", err)
		}
		return output.PrintList(p.Stdout, flags, declarationColumns, list.Declarations, list)
	})
	return cmd
}

func declarationColumns(bool) []output.Column[declare.Declaration] {
	return []output.Column[declare.Declaration]{
		{Name: "kind", Cell: func(d declare.Declaration) string { return string(d.Kind) }},
		{Name: "name", Cell: func(d declare.Declaration) string { return d.Name }},
		{Name: "meaning", Cell: func(d declare.Declaration) string { return d.Meaning }},
	}
}
