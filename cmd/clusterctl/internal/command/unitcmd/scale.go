package unitcmd

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewScale builds the command scale.
func NewScale(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "scale TEMPLATE [NUMBER]",
		Short: "Run the instances 1 to NUMBER of a template, and no higher ones",
		Long: `Run the instances 1 to NUMBER of a template, and destroy those with a higher number.
New instances get the template's present text; existing instances keep their text.
Instances whose name is not a number are left alone. Without NUMBER, print how many
should run.`,
		Example: "  clusterctl scale web@ 5\n  clusterctl scale web@ 2 --dry-run",
		Args:    cli.ArgsBetween(1, 2, takes("it takes a template and a number")),
	}
	wait := await.AddFlags(cmd)
	why := cli.AddMessageFlag(cmd)
	dry := cmd.Flags().Bool("dry-run", false, "show what would be started and destroyed, and change nothing")
	cmd.RunE = wait.Checked("scale", func(cmd *cobra.Command, args []string) error {
		template, to, err := scaleArgs(args)
		if err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		s, err := scalingOf(cmd.Context(), client, template)
		if err != nil {
			return err
		}
		if len(args) == 1 {
			p.Report.Set(scaleResult{Instances: s.running()})
			fmt.Fprintln(p.Stdout, s.running())
			return nil
		}
		return scale(cmd.Context(), p, client, s, to, *why, *dry, wait)
	})
	return cmd
}

// scaleResult is the report of scale without a number.
type scaleResult struct {
	cli.Facts
	Instances int `json:"instances"`
}

func scaleArgs(args []string) (template unit.Name, to int, err error) {
	if name, number, isDockers := strings.Cut(args[0], "="); isDockers {
		const format = "scale %s: for a template, write clusterctl scale %s@ %s; for a compose service, clusterctl compose scale %[1]s"
		return "", 0, cli.UsageError(format, args[0], strings.TrimSuffix(name, "@"), number)
	}
	template, err = cli.ParseName(args[0])
	switch {
	case err != nil:
		return "", 0, fmt.Errorf("scale: %w", err)
	case !template.IsTemplate():
		fix := "name one, such as web@, or for a compose service use clusterctl compose scale SERVICE=NUMBER"
		if of, ok := template.Template(); ok {
			fix = "it is an instance of " + string(of)
		}
		return "", 0, cli.UsageError("scale %s: that is not a template; %s", template, fix)
	case len(args) == 1:
		return template, 0, nil
	}
	if to, err = strconv.Atoi(args[1]); err != nil || to < 0 || to > deploy.InstancesMax {
		return "", 0, cli.UsageError("scale %s: %q is not a number of instances; give a whole number from 0 to %d", template, args[1], deploy.InstancesMax)
	}
	return template, to, nil
}

// scaling is a template with its instances.
type scaling struct {
	template api.Unit
	numbered map[int]api.Unit
	others   []unit.Name // whose instance is not a number
}

func scalingOf(ctx context.Context, client *api.Client, template unit.Name) (*scaling, error) {
	list, err := client.Units(ctx, cli.QuoteGlob(template), cli.QuoteGlob(template.InstanceOf("?*")))
	if err != nil {
		return nil, fmt.Errorf("scale: %w", err)
	}
	s := &scaling{numbered: map[int]api.Unit{}}
	for _, u := range list.Units {
		switch n, ok := instanceNumber(u.Name); {
		case !u.Known:
		case u.Name == template:
			s.template = u
		case ok:
			s.numbered[n] = u
		case u.Target != "gone":
			s.others = append(s.others, u.Name)
		}
	}
	if !s.template.Known || s.template.Target == "gone" {
		return nil, api.NoSuchUnit.Errorf("scale %s: not in the cluster store; submit it first: clusterctl submit PATH/%s", template, template)
	}
	return s, nil
}

// instanceNumber is the number that an instance's name is; false if scale would
// not give that name.
func instanceNumber(name unit.Name) (int, bool) {
	text, _ := name.Instance()
	n, err := strconv.Atoi(text)
	return n, err == nil && n > 0 && strconv.Itoa(n) == text
}

// running counts the numbered instances that are to run.
func (s *scaling) running() int {
	n := 0
	for _, u := range s.numbered {
		if u.Target == "launched" {
			n++
		}
	}
	return n
}

// changes are what scaling to a number takes: what to start, in order, then what
// to destroy, the highest first.
func (s *scaling) changes(to int) (start, destroy []unit.Name) {
	for n := 1; n <= to; n++ {
		if s.numbered[n].Target != "launched" {
			start = append(start, s.template.Name.InstanceOf(strconv.Itoa(n)))
		}
	}
	for _, n := range slices.Backward(slices.Sorted(maps.Keys(s.numbered))) {
		if u := s.numbered[n]; n > to && u.Target != "gone" {
			destroy = append(destroy, u.Name)
		}
	}
	return start, destroy
}

func scale(ctx context.Context, p *cli.Program, client *api.Client, s *scaling, to int, why string, dry bool, wait *await.Flags) error {
	start, destroy := s.changes(to)
	s.note(p, to)
	unitreport.PlanOf(p).Unchanged += to - len(start)
	if len(start)+len(destroy) == 0 {
		fmt.Fprintf(p.Stdout, "Unit %s has %s already\n", s.template.Name, output.Plural(to, "instance", "instances"))
		if !dry {
			unitreport.ConcludeUnchanged(p)
		}
		return nil
	}
	request := api.Apply{Why: why}
	var goals []deploy.Goal
	for _, name := range start {
		request.Changes = append(request.Changes, api.Change{Name: name, Target: "launched"})
		goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Name: name})
	}
	for _, name := range destroy {
		request.Changes = append(request.Changes, api.Change{Name: name, Target: "gone"})
		goals = append(goals, deploy.Goal{Verb: deploy.VerbDestroy, Name: name})
	}
	if dry {
		return planScale(ctx, p, client, "scale "+string(s.template.Name), request, start, destroy)
	}
	u, err := update.New(ctx, p, client, "scale", request, wait)
	if err != nil {
		return err
	}
	u.Subject = string(s.template.Name)
	u.Accepted = func(applied api.Applied) []deploy.Goal {
		update.NoteApplied(p, applied, nil)
		for i := range goals {
			goals[i].Generation = applied.Units[i].Generation
		}
		return goals
	}
	return u.Send(ctx, request)
}

// planScale says what scaling would do, and which new instances would find no machine.
func planScale(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply, start, destroy []unit.Name) error {
	if err := update.ShowDryRun(ctx, p, client, verb, request); err != nil {
		return err
	}
	if err := update.ReportDryRun(ctx, p, client, verb, request); err != nil {
		return err
	}
	scenario := api.Scenario{Remove: destroy}
	for _, name := range start {
		fmt.Fprintf(p.Stdout, "Unit %s would be started\n", name)
		scenario.Add = append(scenario.Add, api.Addition{Unit: name})
	}
	for _, name := range destroy {
		fmt.Fprintf(p.Stdout, "Unit %s would be destroyed\n", name)
	}
	if len(start) == 0 {
		return nil
	}
	prospect, err := client.Simulate(ctx, scenario)
	if err != nil {
		p.Note("clusterctl: note: it is not known whether the instances would find machines: %v", err)
		return nil
	}
	unitreport.PlanOf(p).AddProspect(prospect)
	whatif.Print(p, api.Prospect{Pending: prospect.Pending}, nil, "")
	return whatif.Error(prospect, start...)
}

// note says what scaling leaves as it is.
func (s *scaling) note(p *cli.Program, to int) {
	if len(s.others) > 0 {
		p.Note("clusterctl: note: skipped, since their instance name is not a number: %s", phrase.SomeOf(s.others))
	}
	old := 0
	var stay []api.Unit
	for n, u := range s.numbered {
		if n > to || u.Target == "gone" {
			continue
		}
		if stay = append(stay, u); !u.Behind && u.Hash != s.template.Hash {
			old++
		}
	}
	update.NoteOutdated(p, stay, len(stay) == len(s.numbered)+len(s.others))
	if old > 0 {
		p.Note("clusterctl: note: %s an older text than %s has now; to update them: clusterctl start --replace, with their names in the directory of its file",
			output.Plural(old, "instance keeps", "instances keep"), s.template.Name)
	}
}
