package appcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
)

// NewListSets builds the command list-sets.
func NewListSets(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list-sets",
		Short: "List the applications that were applied, with their latest releases",
		Example: `  clusterctl list-sets
  clusterctl history --set shop`,
		Args: cli.CheckArgs(cobra.NoArgs),
	}
	table := output.AddTableFlags(cmd, setColumns, "set", "units", "release", "state", "since", "who", "why")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		list, err := api.SetsCall.Do(cmd.Context(), client, api.None{})
		if err != nil {
			return fmt.Errorf("list-sets: %w", err)
		}
		hasEnd := func(s api.Set) bool { return lifetimeCell(s) != "" }
		if output.IsTerminal(p.Stdout) && !cmd.Flags().Changed("fields") && slices.ContainsFunc(list.Sets, hasEnd) {
			table.Fields = slices.Insert(table.Fields, len(table.Fields)-1, "lifetime")
		}
		return cli.PrintList(p, table, setColumns, list.Sets, list.Sets, list.Stale)
	})
	return cmd
}

func setColumns(full bool) []output.Column[api.Set] {
	columns := []output.Column[api.Set]{
		{Name: "set", Cell: func(s api.Set) string { return s.Name }},
		{Name: "units", Cell: func(s api.Set) string {
			if s.OldSecrets > 0 {
				return fmt.Sprintf("%d (%d with an old secret)", s.Units, s.OldSecrets)
			}
			return strconv.Itoa(s.Units)
		}},
	}
	for _, c := range releaseColumns(full) {
		columns = append(columns, output.Column[api.Set]{Name: c.Name, Cell: func(s api.Set) string {
			if len(s.Releases) == 0 {
				return ""
			}
			return c.Cell(s.Latest())
		}})
	}
	return append(columns, output.Column[api.Set]{Name: "lifetime", Cell: lifetimeCell})
}

func releaseColumns(bool) []output.Column[api.Release] {
	return []output.Column[api.Release]{
		{Name: "release", Cell: func(r api.Release) string { return fmt.Sprint(r.Number) }},
		{Name: "state", Cell: func(r api.Release) string { return r.State }},
		{Name: "since", Cell: func(r api.Release) string { return output.LocalTime(r.Submitted, time.DateTime) }},
		{Name: "who", Cell: func(r api.Release) string { return r.Who }},
		{Name: "changed", Cell: changes},
		{Name: "why", Cell: func(r api.Release) string { return r.Why }},
		{Name: "failure", Cell: func(r api.Release) string {
			f := cmp.Or(r.Failure, r.Unknown, &api.ReleaseFailure{})
			return strings.TrimPrefix(string(f.Unit)+": "+f.Cause, ": ")
		}},
	}
}

// changes says how many units a release has changed, and which images it was given.
func changes(r api.Release) string {
	var parts []string
	if r.Waits() {
		parts = append(parts, "waits for its turn")
	} else if r.NotBegun {
		parts = append(parts, "never began")
	}
	for _, c := range []struct {
		count int
		word  string
	}{{r.Added, "new"}, {r.Changed, "changed"}, {r.Removed, "removed"}} {
		if c.count > 0 {
			parts = append(parts, fmt.Sprint(c.count, " ", c.word))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(r.Images)) {
		parts = append(parts, name+"="+r.Images[name])
	}
	return strings.Join(parts, ", ")
}

// History prints a set's releases. table is that of history, with the columns of a unit's versions.
func History(cmd *cobra.Command, p *cli.Program, client *api.Client, name string, table output.TableFlags) error {
	set, err := releasesOf(cmd.Context(), client, "history", name)
	if err != nil {
		return err
	}
	if !cmd.Flags().Changed("fields") {
		table.Fields = []string{"release", "state", "since", "who", "changed", "why"}
		hasCause := func(r api.Release) bool { return cmp.Or(r.Failure, r.Unknown) != nil }
		if slices.ContainsFunc(set.Releases, hasCause) && output.IsTerminal(p.Stdout) {
			defer p.Note("to see why a release failed: clusterctl history --set %s -o wide", name)
		}
	}
	return cli.PrintList(p, &table, releaseColumns, set.Releases, set, set.Stale)
}

// releasesOf asks for a set that has releases.
func releasesOf(ctx context.Context, client *api.Client, verb, name string) (api.Set, error) {
	set, err := api.SetCall.At(name).Do(ctx, client, api.None{})
	if err != nil {
		return set, fmt.Errorf("%s: %w", verb, err)
	}
	if len(set.Releases) == 0 {
		return set, cli.Failure(api.ExitUnknown, "%s --set %s: no release of that application is recorded; see clusterctl list-sets", verb, name)
	}
	return set, nil
}

// AddFlag adds --set to a command about units. With it, run is called in place of the command's own
// function, with up to numbersMax release numbers as its arguments.
func AddFlag(p *cli.Program, cmd *cobra.Command, usage string, numbersMax int, run func(client *api.Client, set string, numbers []uint64) error) {
	set, ownArgs, ownRun := cmd.Flags().String("set", "", usage), cmd.Args, cmd.RunE
	var numbers []uint64
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("set") {
			return ownArgs(cmd, args)
		}
		if cmd.Flags().Changed("if-revision") {
			return cli.UsageError("%s: --if-revision is for units; leave it out with --set", cmd.Name())
		}
		for i, arg := range args {
			n, err := strconv.ParseUint(arg, 10, 63)
			if err != nil || n == 0 || i >= numbersMax {
				takes := [...]string{"no arguments", "only the number of a release", "only the numbers of two releases"}[numbersMax]
				return cli.UsageError("%s %s: with --set the command takes %s; see clusterctl help %[1]s", cmd.Name(), arg, takes)
			}
			numbers = append(numbers, n)
		}
		return api.CheckSetName(*set)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("set") {
			return ownRun(cmd, args)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		return run(client, *set, numbers)
	}
}
