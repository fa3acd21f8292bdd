package update

import (
	"context"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// ShowPlan says what a request would do to its units, and what would come of it.
func ShowPlan(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply) error {
	names := changedNames(request.Changes)
	if len(names) == 0 {
		unitreport.RecordChanges(p) // of an empty plan
		return nil
	}
	if err := ShowDryRun(ctx, p, client, verb, request); err != nil {
		return err
	}
	changes, err := readChanges(ctx, client, verb, request, true)
	if err != nil {
		return err
	}
	reportChanges(p, changes)
	unitreport.RecordChanges(p)
	var scenario api.Scenario
	var newest registry.Revision
	for _, c := range changes {
		u := c.before
		newest = max(newest, u.Revision)
		fmt.Fprint(p.Stdout, planned(u, c.Change, c.diff, c.restarts()))
		switch to := c.targetAfter(); {
		case to == "loaded" || to == "launched":
			scenario.Add = append(scenario.Add, api.Addition{Unit: c.Name, File: c.File})
		case deploy.Wanted(u):
			scenario.Remove = append(scenario.Remove, c.Name)
		}
	}
	if newest != 0 && output.IsTerminal(p.Stdout) {
		p.Note("to run it only if none of these units has changed since: --if-revision %d", newest)
	}
	if len(scenario.Add)+len(scenario.Remove) == 0 {
		return nil
	}
	list, err := client.MachinesUncounted(ctx)
	if err != nil && api.ExitCode(err) != api.ExitRefused { // a deployer is shown the machines' ids
		return fmt.Errorf("%s: %w", verb, err)
	}
	scenario.Files = textsIn(request.Files, scenario.Add)
	prospect, err := client.Simulate(ctx, scenario)
	if err != nil {
		return fmt.Errorf("%s: %w", verb, err)
	}
	unitreport.PlanOf(p).AddProspect(prospect)
	whatif.Print(p, prospect, list.Machines, "No unit would move")
	return whatif.Error(prospect, names...)
}

// targetAfter is the target that a unit would have after a change.
func targetAfter(c api.Change, u api.Unit) string {
	switch {
	case c.Target != "":
		return c.Target
	case u.Known && u.Target != "gone":
		return u.Target
	}
	return "inactive"
}

// planned says what a change does to a unit's text and target. If the change brings a
// new text, the difference is between the old and the new one; restarts says that the
// unit is running and must restart for it.
func planned(u api.Unit, c api.Change, differs string, restarts bool) string {
	is := u.Target
	to := targetAfter(c, u)
	known := u.Known && is != "gone"
	changed := known && c.File != "" && u.Hash != c.File
	staysLaunched := is == to && to == api.TargetLaunched
	var line string
	switch {
	case to == "gone":
		line = "would be destroyed"
	case !known:
		line = "is new, and would be " + to
	case changed && staysLaunched && restarts:
		line = "would have another text, and restart with it"
	case changed && is == to:
		line = "would have another text, and stay " + to
	case changed:
		line = fmt.Sprintf("would have another text, and be %s; it is %s", to, is)
	case c.NewImages:
		line = fmt.Sprintf("would get the latest push of %s, and be %s", strings.Join(u.OldImages, " and "), to)
	case c.Restart && deploy.Runs(u):
		line = "would be stopped and started again"
	case is == api.TargetLaunched && to == api.TargetLoaded:
		line = "would be stopped, and stay loaded on its machine"
	case is == to && !c.Restart:
		line = "is " + to + " already"
	default:
		line = fmt.Sprintf("would be %s; it is %s", to, is)
	}
	if changed {
		line += "\n" + output.Indented(differs)
	}
	return fmt.Sprintf("Unit %s %s\n", c.Name, line)
}

// textsIn returns the unit files that a simulation needs. The files beside them would only make
// the request large.
func textsIn(files map[unit.Hash][]byte, added []api.Addition) map[unit.Hash][]byte {
	texts := map[unit.Hash][]byte{}
	for _, add := range added {
		if text, sent := files[add.File]; sent {
			texts[add.File] = text
		}
	}
	return texts
}

// DryRun has the cluster make the checks that it would make of a request, and returns the
// notes and the error that the request would get.
func DryRun(ctx context.Context, client *api.Client, verb string, request api.Apply) (api.DryRun, error) {
	if len(request.Changes) == 0 {
		return api.DryRun{}, nil
	}
	result, err := client.DryRunApply(ctx, request)
	if err != nil {
		return api.DryRun{}, fmt.Errorf("%s: %w", verb, ExplainVersionSkew(ctx, client, err))
	}
	return result, nil
}

// ShowDryRun is [DryRun] for a command that prints the notes as they are.
func ShowDryRun(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply) error {
	result, err := DryRun(ctx, client, verb, request)
	if err == nil {
		unitreport.PlanOf(p).AddEffects(result)
	}
	result.Kept = nil // a rollback has shown that with its differences
	effects := unitreport.DataLines(result.Data) + unitreport.RouteLines(result.Routes)
	fmt.Fprint(p.Stdout, effects, p.ProtectionLines(result))
	NoteApplied(p, api.Applied{Notes: unitreport.OtherNotes(result.Notes, result)}, nil)
	return err
}

// ReportDryRun adds a request to the plan in the report, for a dry run that prints its plan by itself.
func ReportDryRun(ctx context.Context, p *cli.Program, client *api.Client, verb string, request api.Apply) error {
	if p.Report == nil {
		return nil
	}
	changes, err := readChanges(ctx, client, verb, request, true)
	if err != nil {
		return err
	}
	reportChanges(p, changes)
	unitreport.RecordChanges(p)
	return nil
}
