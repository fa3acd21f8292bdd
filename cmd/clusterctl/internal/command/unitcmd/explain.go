package unitcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewExplain builds the command explain.
func NewExplain(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain UNIT|FILE...",
		Short: "Explain where units are placed or why not, and what would help",
		Long: `Explain why a unit is on its machine. If it is not placed, print the reason for each
machine, and the smallest change that would let the unit run.

A unit that should not run now is explained as if you started it. So are a new instance of
a template, and a file that was not submitted (write its path with a /). Exit code 6 says
that the unit fits nowhere.`,
		Example: `  clusterctl explain web
  clusterctl explain --all web
  clusterctl explain ./new.service`,
		Args: cli.UnitArgs,
	}
	all := cmd.Flags().Bool("all", false, "print one line per machine instead of one per reason")
	format := cmd.Flags().StringP("output", "o", "text", "text or json")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *format != "text" && *format != "json" {
			return cli.UsageError("explain: --output=%s is unknown; use text or json", *format)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		questions, err := explainRequests(cmd.Context(), p, client, args)
		if err != nil {
			return err
		}
		var answers []api.Explanation
		for _, q := range questions {
			e, err := client.Explain(cmd.Context(), q)
			if err != nil {
				return err
			}
			answers = append(answers, e)
		}
		if err := printExplanations(p, answers, *all, *format); err != nil {
			return err
		}
		if *format == "text" {
			printRestores(cmd.Context(), p, client, questions)
		}
		if slices.ContainsFunc(answers, func(e api.Explanation) bool { return e.Pending }) {
			return cli.ExitStatus(api.ExitUnplaced)
		}
		return nil
	}
	return cmd
}

// printRestores adds what placement doesn't know: that units wait for data which a backup has.
func printRestores(ctx context.Context, p *cli.Program, client *api.Client, questions []api.ExplainRequest) {
	list, _ := client.DataProblems(ctx, "") // status reports them, too
	for _, problem := range list.Copies {
		asked := slices.ContainsFunc(questions, func(q api.ExplainRequest) bool { return slices.Contains(problem.Units, q.Unit) })
		if asked && (problem.Kind == api.ProblemRestore || problem.Kind == api.ProblemHeld) {
			p.PrintProblem(attention.OfCopies(problem))
		}
	}
}

// explainRequests turns arguments into questions: paths are files that may not
// be submitted yet, all else is what the cluster knows.
func explainRequests(ctx context.Context, p *cli.Program, client *api.Client, args []string) ([]api.ExplainRequest, error) {
	var questions []api.ExplainRequest
	for _, arg := range args {
		if strings.Contains(arg, "/") {
			d, err := unitfile.Read("explain", arg)
			if err != nil {
				return nil, err
			}
			if err := unit.Errors(unitfile.ProblemsOf(d, true)); err != nil { // it would never be placed
				return nil, cli.Failure(api.ExitUsage, "%v", err)
			}
			if err := unit.Errors(unitfile.ProblemsOf(d, false)); err != nil && !unitfile.IsForNewer(ctx, client, d) {
				p.Note("clusterctl: note: start accepts this file only with --allow-unknown:\n%v", err)
			}
			if d.Name.IsTemplate() {
				return nil, cli.UsageError("explain %s: a template can't run; name an instance, such as ./%s", d.Name, d.Name.InstanceOf("1"))
			}
			questions = append(questions, api.ExplainRequest{Unit: d.Name, File: d.Text})
			continue
		}
		if q, err := newInstance(ctx, client, arg); err != nil {
			return nil, err
		} else if q.Unit != "" {
			questions = append(questions, q)
			continue
		}
		units, err := cli.ResolveUnits(ctx, client, "explain", []string{arg})
		if err != nil {
			return nil, err
		}
		for _, u := range units {
			questions = append(questions, api.ExplainRequest{Unit: u.Name})
		}
	}
	return questions, nil
}

// newInstance asks about an instance that the cluster has only the template of;
// a result without a Unit means that the argument is something else.
func newInstance(ctx context.Context, client *api.Client, arg string) (api.ExplainRequest, error) {
	var q api.ExplainRequest
	name, err := unit.ParseName(arg)
	template, ok := name.Template()
	if err != nil || cli.IsGlob(arg) || !ok || name == template {
		return q, nil
	}
	found, err := cli.Lookup(ctx, client, []unit.Name{name, template})
	if err != nil {
		return q, fmt.Errorf("explain %s: %w", name, err)
	}
	if t, ok := found[template]; !ok || found[name].Known {
		return q, nil
	} else if q.File, err = client.File(ctx, t.Hash); err != nil {
		return q, fmt.Errorf("explain %s: %w", name, err)
	}
	q.Unit = name
	return q, nil
}

func printExplanations(p *cli.Program, all []api.Explanation, each bool, format string) error {
	if format == "json" {
		return output.PrintJSON(p.Stdout, all)
	}
	for i, e := range all {
		if i > 0 {
			fmt.Fprintln(p.Stdout)
		}
		if _, err := fmt.Fprint(p.Stdout, explained(e, each)); err != nil {
			return fmt.Errorf("explain: %w", err)
		}
	}
	return nil
}

// namedMost is how many machines one line names.
const namedMost = 5

// explained is an explanation for people.
func explained(e api.Explanation, each bool) string {
	var b strings.Builder
	fmt.Fprintln(&b, verdict(e))
	if len(e.With) > 0 {
		fmt.Fprintf(&b, "It has to be on one machine with %s\n", phrase.FirstOf(e.With, namedMost))
	}
	b.WriteString(explainedQuorum(e.Quorum))
	if e.Waits != "" && e.Quorum != nil { // a member also waits for its restart
		fmt.Fprintf(&b, "Pending: %s\n", e.Waits)
	} else if e.Waits != "" {
		fmt.Fprintf(&b, "Not moved yet: %s\n", e.Waits)
	}
	for _, a := range e.Unhealthy {
		fmt.Fprintf(&b, "Unhealthy on %s: %s\n", output.HostOf(a.MachineName), a.Why)
	}
	tab := tabwriter.NewWriter(&b, 0, 8, 2, ' ', 0)
	if each {
		fmt.Fprintln(tab, "  MACHINE\tRULE\tWHY")
		for _, m := range e.Machines {
			if len(m.Reasons) == 0 {
				fmt.Fprintf(tab, "  %s\t-\tit fits\n", output.HostOf(m.MachineName))
			}
			for _, r := range m.Reasons {
				fmt.Fprintf(tab, "  %s\t%s\t%s\n", output.HostOf(m.MachineName), r.Rule, r.Detail)
			}
		}
	} else if groups := GroupReasons(e.Machines); len(groups) > 0 {
		fmt.Fprintln(tab, "  RULE\tMACHINES\tWHY")
		for _, g := range groups {
			fmt.Fprintf(tab, "  %s\t%s\t%s\n", g.Rule, named(g.Machines), g.Detail)
		}
	}
	tab.Flush()
	switch {
	case e.Change != "":
		fmt.Fprintf(&b, "What would help: %s\n", e.Change)
	case e.Pending && len(e.Machines) > 0:
		fmt.Fprintln(&b, "No single change would help; use --all to see the reasons for each machine")
	}
	return b.String()
}

// verdict is an explanation's first line. Scripts read it, so its wording stays.
func verdict(e api.Explanation) string {
	fits := 0
	var elsewhere []string
	for _, m := range e.Machines {
		if len(m.Reasons) > 0 {
			continue
		}
		fits++
		if !slices.Contains(e.On, m.MachineName) {
			elsewhere = append(elsewhere, output.HostOf(m.MachineName))
		}
	}
	of := output.Plural(len(e.Machines), "machine", "machines")
	on := output.Map(e.On, output.HostOf)
	as := "is"
	if !e.Wanted {
		as = "would be"
	}
	switch {
	case len(e.Machines) == 0:
		return fmt.Sprintf("%s %s without a place: no machine is registered", e.Unit, as)
	case e.Overlay:
		return fmt.Sprintf("%s is an overlay network, and goes where its members are; it fits %d of %s", e.Unit, fits, of)
	case e.Pending && len(on) > 0:
		return fmt.Sprintf("%s %s on %s, but should move, or also run elsewhere; it fits %d of %s", e.Unit, as, named(on), fits, of)
	case e.Pending:
		return fmt.Sprintf("%s %s without a place: it fits %d of %s", e.Unit, as, fits, of)
	case len(on) > 0 && len(elsewhere) == 0:
		return fmt.Sprintf("%s is on %s, and fits no other of %s", e.Unit, named(on), of)
	case len(on) > 0:
		return fmt.Sprintf("%s is on %s; it would fit %s, too", e.Unit, named(on), named(elsewhere))
	case e.Wanted:
		return fmt.Sprintf("%s is about to be placed; it fits %d of %s: %s", e.Unit, fits, of, named(elsewhere))
	}
	return fmt.Sprintf("%s would fit %d of %s: %s", e.Unit, fits, of, named(elsewhere))
}

// ReasonGroup is one reason and the machines it holds for.
type ReasonGroup struct {
	api.Reason
	Machines []string
}

// GroupReasons lists reasons, the one that holds for most machines first.
func GroupReasons(machines []api.MachineReasons) []ReasonGroup {
	var groups []ReasonGroup
	at := map[api.Reason]int{}
	for _, m := range machines {
		for _, r := range m.Reasons {
			i, seen := at[r]
			if !seen {
				i = len(groups)
				at[r] = i
				groups = append(groups, ReasonGroup{Reason: r})
			}
			groups[i].Machines = append(groups[i].Machines, output.HostOf(m.MachineName))
		}
	}
	slices.SortStableFunc(groups, func(a, b ReasonGroup) int { return -cmp.Compare(len(a.Machines), len(b.Machines)) })
	return groups
}

// named lists machines, a few of them by name.
func named(machines []string) string { return phrase.FirstOf(machines, namedMost) }
