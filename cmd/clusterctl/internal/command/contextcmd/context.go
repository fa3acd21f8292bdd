package contextcmd

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/contexts"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
)

// NewContext builds the command context.
func NewContext(p *cli.Program) *cobra.Command {
	cmd := newList(p)
	cmd.Use, cmd.Aliases, cmd.Short = "context", nil, "List the clusters that this computer knows, and choose one"
	cmd.Long = `A context is a cluster's name on this computer, with the way to reach it. Commands use the
chosen one, unless --context or CLUSTERCTL_CONTEXT names another. See clusterctl help security.`
	cmd.Example = "  clusterctl context"
	cmd.SuggestionsMinimumDistance = 2
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return cli.UnknownCommand(cmd, args)
		}
		return nil
	}
	cmd.AddCommand(newList(p), newAdd(p), newUse(p), newRemove(p), newForget(p))
	return cmd
}

// Complete completes the name of a context.
func Complete(p *cli.Program) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		names, _ := p.Contexts().Names() // a shell has no place for errors
		return append(names, contexts.Default), cobra.ShellCompDirectiveNoFileComp
	}
}

type row struct {
	Name      string   `json:"name"`
	Current   bool     `json:"current"`
	Cluster   string   `json:"cluster,omitempty"`
	Endpoints []string `json:"endpoints"` // in the order in which they are tried
}

func columns(bool) []output.Column[row] {
	return []output.Column[row]{
		{Name: "name", Cell: func(r row) string { return r.Name }},
		{Name: "current", Cell: func(r row) string { return map[bool]string{true: "yes"}[r.Current] }},
		{Name: "cluster", Cell: func(r row) string { return r.Cluster }},
		{Name: "endpoints", Cell: func(r row) string { return strings.Join(r.Endpoints, ",") }},
	}
}

func newList(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List the contexts, with their endpoints in the order in which they are tried",
		Example: "  clusterctl context list",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	table := output.AddTableFlags(cmd, columns, "name", "current", "endpoints")
	cmd.RunE = func(*cobra.Command, []string) error {
		rows, unreadable := list(p)
		if len(rows) == 0 && unreadable == nil {
			p.Note("no cluster is known here; create one with clusterctl machine add, or name one with clusterctl context add")
		}
		return errors.Join(cli.PrintList(p, table, columns, rows, rows, 0), unreadable)
	}
	return cmd
}

// list returns the contexts that can be read, and the errors of the others.
func list(p *cli.Program) ([]row, error) {
	rows, store := []row{}, p.Contexts()
	current, currentErr := p.ContextName()
	names, namesErr := store.Names()
	errs := []error{currentErr, namesErr}
	add := func(name string, c contexts.Context, isStored bool, err error) {
		errs = append(errs, cli.ContextError("read context "+name, err))
		var m contexts.Memory
		if isStored {
			m = store.Recall(c)
		}
		if order := c.Order(m); err == nil && len(order) > 0 {
			rows = append(rows, row{name, name == current, m.Cluster, order})
		}
	}
	c, isStored, err := p.DefaultContext()
	add(contexts.Default, c, isStored, err)
	for _, name := range names {
		c, err := store.Get(name)
		add(name, c, true, err)
	}
	return rows, errors.Join(errs...)
}

func newAdd(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "add NAME",
		Short: "Save an existing cluster under a name",
		Long: `Connects as any command does, with --endpoint, --cert, --key and --ca or with --config, and saves
these settings as a context. One control machine is enough: clusterctl learns the others.`,
		Example: `  clusterctl context add production --endpoint ssh://root@m1
  clusterctl context add production    # the cluster that commands use now`,
		Args: cli.CheckArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := contexts.CheckName(args[0]); err != nil {
				return cli.ContextError("add context", err)
			}
			c, found, err := p.Context()
			if err != nil {
				return err
			}
			if !found || p.IsSaved() {
				return cli.UsageError("add context %s: name a control machine, such as --endpoint ssh://root@m1", args[0])
			}
			for _, file := range []*string{&c.Cert, &c.Key, &c.CA} {
				if absolute, err := filepath.Abs(*file); err == nil && *file != "" {
					*file = absolute
				}
			}
			client, err := p.Client()
			if err != nil {
				return err
			}
			server, err := client.Version(cmd.Context())
			if err != nil {
				return err
			}
			c.Name, c.Cluster = args[0], server.Cluster
			if err := p.AddContext(c); err != nil {
				return err
			}
			p.Report.Changed(cli.Change{Kind: "context", Name: c.Name, Action: "create"})
			return nil
		},
	}
}

func newUse(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:               "use NAME",
		Short:             "Choose the cluster for later commands",
		Long:              `The name "default" stands for the configuration file, or else this machine's own cluster.`,
		Example:           "  clusterctl context use production",
		Args:              cli.CheckArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: Complete(p),
		RunE: func(_ *cobra.Command, args []string) error {
			if err := p.Contexts().Use(args[0]); err != nil {
				return cli.ContextError("choose context", err)
			}
			p.Report.Changed(cli.Change{Kind: "context", Name: args[0], Action: "use"})
			if inUse, _ := p.ContextName(); inUse != args[0] {
				p.Warn("the environment overrides this choice; unset CLUSTERCTL_CONTEXT, CLUSTERCTL_ENDPOINT, CLUSTERCTL_CONFIG and CLUSTERD_LAB")
			}
			return nil
		},
	}
}

func newRemove(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:               "remove NAME",
		Aliases:           []string{"rm"},
		Short:             "Remove a context from this computer; the cluster is not changed",
		Example:           "  clusterctl context remove production",
		Args:              cli.CheckArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: Complete(p),
		RunE: func(_ *cobra.Command, args []string) error {
			if args[0] == contexts.Default {
				return cli.UsageError("remove context: default stands for your own configuration file, which clusterctl never changes; see clusterctl help security")
			}
			current, _ := p.Contexts().Current()
			if err := p.Contexts().Remove(args[0]); err != nil {
				return cli.ContextError("remove context", err)
			}
			p.Report.Changed(cli.Change{Kind: "context", Name: args[0], Action: "remove"})
			if current == args[0] {
				p.Note("commands now use the default; to choose another context: clusterctl context use NAME")
			}
			return nil
		},
	}
}

func newForget(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     "forget",
		Short:   "Forget the machines that were learned, and begin again at the configured endpoints",
		Example: "  clusterctl context forget",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			c, found, err := p.Context()
			if err != nil {
				return err
			}
			if !found {
				return cli.UsageError("forget machines: no cluster is chosen; clusterctl context lists them")
			}
			if err := p.Contexts().Forget(c); err != nil {
				return cli.ContextError("forget machines", err)
			}
			p.Report.Changed(cli.Change{Kind: "context", Name: c.Name, Action: "forget"})
			return nil
		},
	}
}
