package unitcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/appcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// NewRollback builds the command rollback. withData carries out --data.
func NewRollback(p *cli.Program, withData func(context.Context, appcmd.DataRollback) error) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "rollback UNIT... [VERSION]",
		SuggestFor: []string{"undo", "revert"},
		Short:      "Roll units back to an earlier version",
		Long: `Roll a unit back to an earlier version, with its files, secrets and images. Without a
number it is the previous version; clusterctl history shows the numbers.
If you name several units, each gets its previous version. A second rollback goes further back.

The command shows the differences, and stores the result as a new version. A unit that
runs is changed as with start --replace. It keeps its present access rules, confirm=, Copies= and
Backup=, and gets no lower DataMax=, unless --unprotect names them.

With --set, the whole application goes back to a release that proved good: the one whose number
you give, or the previous one. Jobs are neither run nor undone. With --data, volumes that have
Copies= go back, too, to their snapshots from the end of that release.

` + versionNames,
		Example: `  clusterctl rollback web
  clusterctl rollback web 3 -m "4 leaks memory"
  clusterctl rollback web@ 'web@*'
  clusterctl rollback --set shop
  clusterctl rollback --set shop 3`,
		Args: cli.UnitArgs,
	}
	wait := await.AddFlags(cmd)
	why := cli.AddMessageFlag(cmd)
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask before --data restores volumes")
	data := cmd.Flags().Bool("data", false, "with --set, also restore the application's volumes, after a question")
	dry := cmd.Flags().Bool("dry-run", false, "show the differences, and change nothing; exit 8 if there are any")
	cmd.RunE = wait.Checked(cmd.Name(), p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if *data {
			return cli.UsageError("rollback: --data needs --set; for single volumes, use clusterctl volume restore")
		}
		asked, err := toRollBack(cmd.Context(), client, args)
		if err != nil {
			return err
		}
		kept := newKeptTexts(client)
		request, texts, err := rollbackTarget(cmd.Context(), p, client, asked, kept)
		if err != nil {
			return err
		}
		if err := warnOfTemplates(cmd.Context(), p, client, texts); err != nil {
			return err
		}
		unitreport.PlanOf(p).Unchanged += len(asked) - len(request.Changes)
		request.Why = *why
		if *dry {
			return planRollback(cmd.Context(), p, client, request, kept)
		}
		return rollBack(cmd.Context(), p, client, request, kept, texts, wait)
	}))
	interrupt := await.AddInterruptFlag(cmd)
	cmd.Flag("interrupt").Usage = "with --set: also end the running jobs of a release under way"
	appcmd.AddFlag(p, cmd, "roll all units of this application back to an earlier release", 1, func(client *api.Client, set string, numbers []uint64) error {
		change := appcmd.Change{Program: p, Client: client, Set: set, Why: *why, DryRun: *dry, Wait: wait, Yes: *yes}
		change.Interrupt = *interrupt
		if *data {
			if cmd.Flags().Changed("no-block") {
				return cli.UsageError("rollback: --data must wait for the units to stop; leave --no-block out")
			}
			change.Data = withData
		}
		return change.Rollback(cmd.Context(), numbers)
	})
	return cmd
}

// toRollBack reads the arguments: units and patterns, or one unit and a version.
func toRollBack(ctx context.Context, client *api.Client, args []string) ([]versioned, error) {
	last := args[len(args)-1]
	number, err := strconv.ParseUint(last, 10, 63)
	if err != nil || len(args) == 1 {
		return severalToRollBack(ctx, client, args)
	}
	if found, err := cli.Lookup(ctx, client, []unit.Name{unit.Name(last + ".service")}); err != nil {
		return nil, fmt.Errorf("rollback: %w", err)
	} else if len(found) > 0 {
		return nil, cli.UsageError("rollback %s: this can mean a version or the unit %s.service; write %s.service or %s@%s", last, last, last, fullName(args[0]), last)
	}
	if len(args) > 2 || cli.IsGlob(args[0]) {
		return nil, cli.UsageError("rollback: version %d can only be given for one unit; leave the number out to roll each unit back to its previous version", number)
	}
	all, err := versions(ctx, client, "rollback", args[:1])
	if err != nil {
		return nil, err
	}
	if all[0].number != 0 {
		return nil, cli.UsageError("rollback %s %s: two versions are named; give one", args[0], last)
	}
	if number == 0 {
		return nil, cli.UsageError("rollback %s 0: versions are counted from 1; see clusterctl history %s", args[0], args[0])
	}
	all[0].number = number
	return all, nil
}

// fullName is an argument with the suffix of its unit, when it is a name.
func fullName(arg string) string {
	if name, err := unitdir.UnitOf(arg); err == nil {
		return string(name)
	}
	return arg
}

func severalToRollBack(ctx context.Context, client *api.Client, args []string) ([]versioned, error) {
	var all []versioned
	for _, arg := range args {
		var some []versioned
		var err error
		if cli.IsGlob(arg) || strings.Contains(arg, "/") {
			var units []api.Unit
			units, err = cli.ResolveUnits(ctx, client, "rollback", []string{arg})
			some = output.Map(units, func(u api.Unit) versioned { return versioned{name: u.Name} })
		} else {
			some, err = versions(ctx, client, "rollback", []string{arg})
		}
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return cli.Unique(all, func(v versioned) unit.Name { return v.name }), nil
}

// rollbackTarget shows what comes back, and returns the changes that do it. Units with nothing
// to go back to are reported; when one was named alone, that is an error. texts are the
// units that get a different text, and not only a different image or secret.
func rollbackTarget(
	ctx context.Context, p *cli.Program, client *api.Client, asked []versioned, kept keptTexts,
) (request api.Apply, texts []unit.Name, err error) {
	shown := map[string]bool{} // instances of a template have the same to show
	for _, a := range asked {
		h, err := history(ctx, client, "rollback", a.name)
		if err != nil {
			return request, nil, err
		}
		present := h.Versions[0]
		to, ok := kept.previous(ctx, a.name, h)
		switch {
		case a.number != 0:
			if to, err = findVersion("rollback", h, a.number); err != nil {
				return request, nil, err
			}
			if sameVersion(to, present) {
				fmt.Fprintf(p.Stdout, "Unit %s is as in version %d already\n", a.name, to.Number)
				continue
			}
		case len(h.Versions) > 1 && h.Versions[1].Failed != "": // or "apply || rollback" would go one version too far
			fmt.Fprintf(p.Stdout, "Unit %s runs version %d: version %d was rolled back already\n", a.name, present.Number, h.Versions[1].Number)
			p.Note("clusterctl: note: %s stays as it is; to go further back, name a version: see clusterctl history %[1]s", a.name)
			continue
		case !ok && len(asked) == 1 && slices.ContainsFunc(h.Versions, isRejected):
			return request, nil, cli.Failure(api.ExitFailed, "rollback %s: no earlier version is kept, except those that a rollback has left; to return to one, give its number; see clusterctl history %[1]s", a.name)
		case !ok && len(asked) == 1:
			return request, nil, cli.Failure(api.ExitFailed, "rollback %s: no earlier version is kept; see clusterctl history %s", a.name, a.name)
		case !ok:
			p.Note("clusterctl: note: %s stays as it is: no earlier version is kept", a.name)
			continue
		}
		changes, err := kept.showRollback(ctx, p, versionOf{a.name, present}, versionOf{a.name, to}, shown)
		if err != nil {
			return request, nil, err
		}
		if !changes {
			continue
		}
		if to.Hash != present.Hash {
			texts = append(texts, a.name)
		}
		request.Changes = append(request.Changes, backTo(versionOf{a.name, to}))
	}
	return request, texts, nil
}

func isRejected(v api.UnitVersion) bool { return v.Rejected }

// describeVersion says which version it is, in the words of its author.
func describeVersion(ctx context.Context, v api.UnitVersion) string {
	text := fmt.Sprint(v.Number)
	if !v.Since.IsZero() {
		text += " of " + output.ReadersTime(ctx, v.Since, time.DateTime)
	}
	if v.Who != "" {
		text += " by " + v.Who
	}
	if v.Why != "" {
		text += ": " + v.Why
	}
	return text
}

// planRollback ends a dry run, whose differences are printed already.
func planRollback(ctx context.Context, p *cli.Program, client *api.Client, request api.Apply, kept keptTexts) error {
	if len(request.Changes) == 0 {
		return nil
	}
	if err := update.ShowDryRun(ctx, p, client, "rollback", request); err != nil {
		return err
	}
	err := update.ReportDryRun(ctx, p, client, "rollback", kept.inEffect(request))
	return cmp.Or(err, error(cli.ExitStatus(api.ExitChanges)))
}

// rollBack carries the changes out, and waits for units that run.
func rollBack(
	ctx context.Context, p *cli.Program, client *api.Client,
	request api.Apply, kept keptTexts, texts []unit.Name, wait *await.Flags,
) error {
	if len(request.Changes) == 0 {
		unitreport.ConcludeUnchanged(p)
		return nil
	}
	u, err := update.New(ctx, p, client, "rollback", kept.inEffect(request), wait)
	if err != nil {
		return err
	}
	u.Accepted = func(applied api.Applied) []deploy.Goal { return rollbackGoals(p, applied, texts) }
	return u.Send(ctx, request)
}

// rollbackGoals prints the answer to a rollback, and returns what to wait for.
func rollbackGoals(p *cli.Program, applied api.Applied, texts []unit.Name) (goals []deploy.Goal) {
	update.NoteApplied(p, applied, nil)
	for _, u := range applied.Units {
		if u.Set != "" && slices.Contains(texts, u.Name) {
			p.Note("clusterctl: note: %s belongs to the application %s: the next clusterctl apply of that directory undoes this rollback; change the file there, too", u.Name, u.Set)
		}
		switch u.Target {
		case "launched":
			goals = append(goals, deploy.Goal{Verb: deploy.VerbStart, Typed: "rollback", Name: u.Name, Generation: u.Generation})
		case "loaded":
			goals = append(goals, deploy.Goal{Verb: deploy.VerbLoad, Typed: "rollback", Name: u.Name, Generation: u.Generation})
		default:
			fmt.Fprintf(p.Stdout, "Unit %s %s\n", u.Name, u.Target)
		}
	}
	return goals
}
