package unitcmd

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/unit"
)

// whatIf is what the flags of simulate say.
type whatIf struct {
	lose, cordon, uncordon, drain, add, remove []string
	output                                     string
}

// NewSimulate builds the command simulate.
func NewSimulate(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "simulate FLAG...",
		Short: "Show which units would move, or find no machine, if something happened",
		Long: `Show which units would move, or find no machine, if all of this happened at once.
Nothing is changed. The answer is what the cluster would decide. With --lose, it begins with
the units that would stop and not run again by themselves.

Each flag may be given several times, or be followed by several words. Braces such as
{1..50} and {a,b} are expanded, also if the shell doesn't do it. Exit code 6 says that a
unit would find no machine, or could not leave one, and has no such problem now.`,
		Example: `  clusterctl simulate --lose m2
  clusterctl simulate --add web@{1..50}.service --cordon rack=7
  clusterctl simulate --lose m2 m3 --remove 'web@*' --output json
  clusterctl simulate --drain m2 --snapshot friday.snapshot    on a saved state`,
	}
	var w whatIf
	flags := cmd.Flags()
	flags.StringArrayVar(&w.lose, "lose", nil, "machines that would be lost: a host name, an id prefix, or a requirement such as rack=7")
	flags.StringArrayVar(&w.cordon, "cordon", nil, "machines that would take no new units")
	flags.StringArrayVar(&w.uncordon, "uncordon", nil, "machines that would take new units again, and would not be drained")
	flags.StringArrayVar(&w.drain, "drain", nil, "machines that would take no new units, and whose units would move")
	flags.StringArrayVar(&w.add, "add", nil, "units that would run: units of the cluster, instances of its templates, or files")
	flags.StringArrayVar(&w.remove, "remove", nil, "units, or patterns, that would no longer run")
	flags.StringVarP(&w.output, "output", "o", "text", "text or json")
	// A shell expands --add web@{1..3} to one flag with a value, and two more words.
	lists := []string{"--lose", "--cordon", "--uncordon", "--drain", "--add", "--remove"}
	cmd.DisableFlagParsing = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cmd.DisableFlagParsing = false
		if err := cmd.ParseFlags(repeated(lists, args)); err != nil {
			return cmd.FlagErrorFunc()(cmd, err)
		}
		if help, err := flags.GetBool("help"); err == nil && help {
			return cmd.Help()
		}
		if rest := flags.Args(); len(rest) > 0 {
			return cli.UsageError("simulate: %q comes before any flag; name the change, such as --lose %s", rest[0], rest[0])
		}
		return simulate(cmd.Context(), p, w)
	}
	return cmd
}

// repeated gives each of several words after a flag a flag of its own.
func repeated(lists, args []string) []string {
	var out []string
	flag, has := "", false // the last one, and whether it has a value
	for _, arg := range args {
		name, _, inline := strings.Cut(arg, "=")
		switch {
		case strings.HasPrefix(arg, "-"):
			if flag = ""; slices.Contains(lists, name) {
				flag = name
			}
			has = inline
			out = append(out, arg)
		case flag != "" && has:
			out = append(out, flag, arg)
		default:
			has = true
			out = append(out, arg)
		}
	}
	return out
}

// bracesMax bounds how many words one with braces stands for.
const bracesMax = 100_000

// braces expands the braces of a word as shells do: {1..3} and {a,b}.
func braces(word string) ([]string, error) {
	before, rest, ok := strings.Cut(word, "{")
	inner, after, closed := strings.Cut(rest, "}")
	if !ok || !closed {
		return []string{word}, nil
	}
	var choices []string
	var from, to int
	if n, _ := fmt.Sscanf(inner+"\n", "%d..%d\n", &from, &to); n == 2 && inner == fmt.Sprintf("%d..%d", from, to) {
		if to < from || to-from >= bracesMax {
			return nil, cli.UsageError("%s: a range goes from a number to a higher one, with at most %d values", word, bracesMax)
		}
		for i := from; i <= to; i++ {
			choices = append(choices, fmt.Sprint(i))
		}
	} else if choices = strings.Split(inner, ","); len(choices) < 2 {
		return nil, cli.UsageError("%s: braces need a range or a list; write them as {1..50} or {a,b}", word)
	}
	tails, err := braces(after)
	if err != nil {
		return nil, err
	}
	if len(choices)*len(tails) > bracesMax {
		return nil, cli.UsageError("%s: that is more than %d words", word, bracesMax)
	}
	var words []string
	for _, c := range choices {
		for _, tail := range tails {
			words = append(words, before+c+tail)
		}
	}
	return words, nil
}

func (w *whatIf) expand() error {
	for _, list := range []*[]string{&w.lose, &w.cordon, &w.uncordon, &w.drain, &w.add, &w.remove} {
		var all []string
		for _, word := range *list {
			words, err := braces(word)
			if err != nil {
				return fmt.Errorf("simulate: %w", err)
			}
			all = append(all, words...)
		}
		*list = all
	}
	switch {
	case len(w.lose)+len(w.cordon)+len(w.uncordon)+len(w.drain)+len(w.add)+len(w.remove) == 0:
		return cli.UsageError("simulate: no change is given; write one such as --lose m2; see clusterctl simulate --help")
	case w.output != "text" && w.output != "json":
		return cli.UsageError("simulate: --output=%s is unknown; use text or json", w.output)
	}
	return nil
}

func simulate(ctx context.Context, p *cli.Program, w whatIf) error {
	if err := w.expand(); err != nil {
		return err
	}
	client, err := p.Client()
	if err != nil {
		return err
	}
	list, err := client.MachinesUncounted(ctx)
	if err != nil {
		return fmt.Errorf("simulate: %w", err)
	}
	scenario, err := w.machines(list.Machines)
	if err != nil {
		return err
	}
	if len(w.add) > 0 {
		sources, err := deployments(ctx, p, client, "simulate", "launched", w.add, deployFlags{replace: true})
		if err != nil {
			return err
		}
		request, _, _, err := deployRequest(ctx, p, client, "simulate", "launched", sources, deployFlags{replace: true})
		if err != nil {
			return err
		}
		scenario.Files = request.Files
		scenario.Add = output.Map(request.Changes, func(c api.Change) api.Addition { return api.Addition{Unit: c.Name, File: c.File} })
	}
	if len(w.remove) > 0 {
		units, err := cli.ResolveUnits(ctx, client, "simulate", w.remove)
		if err != nil {
			return err
		}
		scenario.Remove = output.Map(units, func(u api.Unit) unit.Name { return u.Name })
	}
	prospect, err := client.Simulate(ctx, scenario)
	if err != nil {
		return fmt.Errorf("simulate: %w", err)
	}
	whatif.AddLags(ctx, client, &prospect)
	if err := w.print(ctx, p, client, list.Machines, scenario, prospect); err != nil {
		return fmt.Errorf("simulate: %w", err)
	}
	return whatif.Error(prospect)
}

// simulated is the output of simulate as JSON.
type simulated struct {
	Loss machinecalls.Loss `json:"loss,omitzero"`
	api.Prospect
}

func (w *whatIf) print(ctx context.Context, p *cli.Program, client *api.Client, machines []api.Machine, s api.Scenario, prospect api.Prospect) (err error) {
	var loss machinecalls.Loss
	if len(s.Lose) > 0 {
		if loss, err = whatif.AskLoss(ctx, client, s.Lose); err != nil {
			return err
		}
	}
	switch {
	case w.output == "json":
		return output.PrintJSON(p.Stdout, simulated{loss, prospect})
	case len(s.Lose) == 0:
		whatif.Print(p, prospect, machines, "No unit would move")
		return nil
	}
	hasOtherChanges := len(s.Settings)+len(s.Add)+len(s.Remove) > 0
	if hasOtherChanges {
		fmt.Fprintln(p.Stdout, "Without the other changes:")
	}
	whatif.PrintStops(p.Stdout, loss)
	if hasOtherChanges {
		fmt.Fprintln(p.Stdout, "With all changes:")
	}
	if err := whatif.PrintSites(ctx, p, client, loss, prospect); err != nil {
		return err
	}
	if loss.Frozen {
		fmt.Fprintln(p.Stdout, "Only after an operator has recovered the cluster:")
	}
	whatif.Print(p, prospect, machines, "No unit would move")
	return nil
}

// machines returns the part of the scenario that is about machines. If a
// machine is named for several things, all of them happen.
func (w *whatIf) machines(all []api.Machine) (api.Scenario, error) {
	s := api.Scenario{Settings: map[registry.MachineID]api.SettingsChange{}}
	for _, each := range []struct {
		words []string
		to    func(api.Machine)
	}{
		{w.lose, func(m api.Machine) { s.Lose = append(s.Lose, m.ID) }},
		{w.uncordon, func(m api.Machine) { s.Settings[m.ID] = api.SettingsChange{Cordon: new(false), Drain: new(false)} }},
		{w.cordon, func(m api.Machine) {
			s.Settings[m.ID] = api.SettingsChange{Cordon: new(true), Drain: s.Settings[m.ID].Drain}
		}},
		{w.drain, func(m api.Machine) {
			s.Settings[m.ID] = api.SettingsChange{Cordon: s.Settings[m.ID].Cordon, Drain: new(true)}
		}},
	} {
		machines, err := cli.ChooseMachines(all, "simulate", each.words)
		if err != nil {
			return s, err
		}
		for _, m := range machines {
			each.to(m)
		}
	}
	return s, nil
}
