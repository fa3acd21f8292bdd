package unitcmd

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/provision"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit"
)

// NewApply builds the command apply.
func NewApply(p *cli.Program) *cobra.Command { return newApply(p, nil) }

func newApply(p *cli.Program, selection *Selection) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply DIRECTORY|FILE|-...",
		Short: "Make the cluster match a directory of unit files, or a compose file",
		Long: `Make the cluster match a directory of unit files. New units are started, changed
ones restarted, and those whose file is gone are destroyed. First the command shows
what it would do, and asks.

All changes of an application are one release: units change in the order of After=, and if one
fails, all get back what they had. The cluster finishes a release by itself. A later one
waits for its turn. See clusterctl help releases.

Units remember the application they belong to. Its name is that of the directory, or the one
that --set gives. Units of another application are refused. Unless --set names the application, so
is a directory that shares no unit with it, and any change from another git repository or
directory than the application came from. Single unit files destroy nothing, unless --set is
given.

With --as, the directory runs as a separate copy, such as staging: its units, volumes,
networks and secrets get that name as a prefix. Further directories are overlays, which
are read on top of the first. With --lifetime, the cluster purges a new copy with its data
when it has not been applied for that long. See clusterctl help sets.

A unit that a timer, socket or path among the files starts is not started directly, and
neither is one in OnFailure= or OnSuccess= of a file, unless it has WantedBy=. A template
is only submitted, unless it has Instances=.

A compose file, or a directory with a compose.yaml and no units, is an application that is named
after its project: services that it lacks are destroyed. A file of another name is refused
for that application, unless --set names it. See clusterctl help compose.

The image of a .build file is built here, with docker, podman or buildah, and pushed into
the application, unless the cluster has it from the same files. Units get the latest push of
their images, and with --pull the images that their tags stand for now.

With -, files come from standard input, each after a line such as "# web.service", as
systemctl cat writes them.`,
		Example: `  clusterctl apply ./shop
  clusterctl apply compose.yaml
  clusterctl apply --dry-run ./shop     exits 8 when there would be changes
  clusterctl apply --yes -m "release 7" ./shop
  clusterctl apply --as shop-staging --image web=registry.example/shop:1.4.2 ./shop ./staging
  clusterctl apply --as pr-42 --lifetime 72h ./shop`,
	}
	flags := cmd.Flags()
	set := flags.String("set", "", "name of the application (default: the directory's name)")
	env := unitfile.AddEnvironment(cmd)
	yes := flags.BoolP("yes", "y", false, "don't ask")
	dry := flags.Bool("dry-run", false, "show what would be done, and change nothing")
	rebuild := flags.Bool("rebuild", false, "build the images of .build files, even if their files are unchanged")
	pull := flags.Bool("pull", false, "look up the tags of images, and update the units whose tags have moved")
	noPrecheck := flags.Bool("no-precheck", false, "run a migration even if later units seem to lack their images or capacity")
	jobTimeout := flags.Duration("job-timeout", api.JobTimeout, "how long a job that other units come after may run")
	noSnapshot := flags.Bool("allow-no-snapshot", false, "begin the release even if a snapshot of its volumes fails")
	lifetime := flags.String("lifetime", "", "with --as: purge the application this long after its last apply, such as 72h or 7d; none: never")
	interrupt := await.AddInterruptFlag(cmd)
	statusChange := await.AddStatusChangeFlag(cmd)
	allow := unitfile.AddAllowUnknown(cmd)
	why := cli.AddMessageFlag(cmd)
	stdin := unitfile.AddName(cmd)
	wait := await.AddFlags(cmd)
	cmd.Args = cli.ArgsAtLeast(1, "no directory given")
	cmd.RunE = wait.Checked("apply", func(cmd *cobra.Command, args []string) error {
		if err := unitfile.CheckName("apply", *stdin, args); err != nil {
			return err
		}
		target, err := chooseSet(p, cmd, env, selection, *set, args)
		if err != nil {
			return err
		}
		asked, err := parseLifetime(cmd, *lifetime, env.As)
		if err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		a := application{p: p, client: client, env: env, selection: selection, images: env.Images, request: api.Apply{AllowUnknown: *allow, Why: *why}}
		a.jobTimeout, a.rebuild, a.needsSnapshot = *jobTimeout, *rebuild, !*noSnapshot
		a.pull, a.noPrecheck = *pull, *noPrecheck
		a.interrupt = *interrupt
		a.request.AllowStatusChange = *statusChange
		a.lifetime.asked = asked
		a.isSetNamed = *set != ""
		return a.run(cmd.Context(), target, applyOptions{args: args, stdin: *stdin, yes: *yes, dry: *dry, wait: wait})
	})
	return cmd
}

type applyOptions struct {
	args      []string
	stdin     string
	yes, dry  bool
	wait      *await.Flags
	replanned bool
}

// run plans, asks, builds and sends. It begins once more if a build has outdated the plan.
func (a *application) run(ctx context.Context, target deploy.Set, o applyOptions) (err error) {
	again := *a
	a.request.Files = map[unit.Hash][]byte{}
	if a.env.Compose.IsFound() {
		if target, err = a.readProject(ctx); err != nil {
			return err
		}
	}
	if err := a.readSet(ctx, target.Name); err != nil {
		return err
	}
	a.convertForPrevious()
	if err := a.prepare(ctx, target, o.args, o.stdin); err != nil {
		return err
	}
	if err := a.planLifetime(ctx); err != nil {
		return err
	}
	a.reportPlan(target.Name)
	if err := a.checkTakeover(ctx, target, o.args); err != nil {
		return err
	}
	upload, err := program.Plan(ctx, a.p, a.client, a.programs, o.dry)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	if done, err := a.confirm(ctx, o.yes, o.dry); done || err != nil {
		return a.locate(err)
	}
	if err := a.sendLifetime(ctx); err != nil {
		return err
	}
	if err := upload.Send(ctx); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	defer upload.AwaitCopies(ctx)
	if err := a.build(ctx); err != nil {
		return err
	}
	if err := a.recordPulls(ctx, target.Name); err != nil {
		return err
	}
	switch why, err := a.whyReplan(ctx); {
	case err != nil:
		return err
	case why != "" && !o.replanned:
		a.p.Note("clusterctl: note: %s, so the plan is made again", why)
		again.rebuild, again.pushed, o.replanned = false, a.pushed, true
		return again.run(ctx, target, o)
	}
	if err := a.provide(ctx); err != nil {
		return err
	}
	if err := a.declareData(ctx); err != nil {
		return err
	}
	a.recordPrepared()
	a.recordRepair(ctx)
	return a.locate(a.sendWhileCopying(ctx, o.wait))
}

// setName returns the set that the units of a directory belong to; empty if only
// files are given.
func setName(given string, args []string) (string, error) {
	if given != "" {
		if api.CheckSetName(given) != nil || len(given) > api.SetNameMax {
			return "", cli.UsageError("apply: --set=%q can't be a name; write one word, %d letters at most", given, api.SetNameMax)
		}
		return given, nil
	}
	var name string
	for _, arg := range args {
		if !unitdir.IsDirectory(arg) {
			continue
		}
		dir, err := filepath.Abs(arg)
		if err != nil {
			return "", cli.UsageError("apply %s: %v", arg, err)
		}
		base := filepath.Base(dir)
		if name != "" && name != base {
			return "", cli.UsageError("apply: %s and %s are two directories; apply them one by one, put both into one application with --set NAME, or read the second as an overlay with --as NAME", name, base)
		}
		if name = base; api.CheckSetName(name) != nil || name == "/" {
			return "", cli.UsageError("apply %s: its units are kept as an application, which can't be called %q; give them another name: --set NAME", arg, name)
		}
	}
	return name, nil
}

// filesToApply reads the files, each unit's once. stdin is the name of the one on
// standard input, if it was given.
func filesToApply(paths []unitfile.Argument, stdin string) ([]unitfile.Source, error) {
	var files []unitfile.Source
	madeBy := map[unit.Name]string{}
	for _, path := range paths {
		found, err := path.ReadFiles("apply", stdin, "a directory or of a unit file")
		if err != nil {
			return nil, err
		}
		for _, d := range found {
			if other, twice := madeBy[d.Name]; twice {
				return nil, cli.UsageError("apply: %s and %s both make %s; keep one of them", other, d.File, d.Name)
			}
			madeBy[d.Name] = d.File
			files = append(files, d)
		}
	}
	return files, nil
}

// application is one run of apply: it reads what package deploy needs for its plan, shows
// the plan, and sends it.
type application struct {
	p          *cli.Program
	client     *api.Client
	env        *unitfile.Environment
	images     map[string]string // of --image, by unit
	sources    map[*deploy.Text]unitfile.Source
	plan       deploy.Plan
	diffs      map[unit.Name]string // how a changed unit's text differs
	request    api.Apply
	provision  provision.Plan
	selection  *Selection             // nil: the files replace the whole set
	kept       []api.Unit             // the members that it leaves as they are
	units      map[unit.Name]api.Unit // of the files, as the plan has found them
	programs   []*program.Program     // that travel with the files
	members    []api.Unit             // of the set, before the plan
	surplus    []deploy.Surplus
	noPrecheck bool
	repair     monitorcalls.Repair
	lifetime   lifetimePlan
	releaser
	pulling
	building
	declaring
}

// prepare reads the files and the cluster, and makes the plan and its request.
func (a *application) prepare(ctx context.Context, set deploy.Set, args []string, stdin string) error {
	members := sync.OnceValues(func() (list api.Units, err error) {
		if set.Name == "" || a.env.Compose.Request.OneOff != nil { // nothing is removed
			return list, nil
		}
		return a.client.UnitsOfSet(ctx, set.Name)
	})
	paths, listing, err := a.env.List(a.p, "apply", args, func(name unit.Name) bool {
		list, _ := members() // the error is returned below
		return slices.ContainsFunc(list.Units, func(u api.Unit) bool { return u.Name == name && u.Target != api.TargetGone })
	})
	if err != nil {
		return err
	}
	sources, err := filesToApply(paths, stdin)
	if err != nil {
		return err
	}
	sources, builds, err := unitfile.TakeBuilds(sources)
	if err != nil {
		return err
	}
	if sources, err = a.env.Change("apply", sources); err != nil {
		return err
	}
	a.askImagesOf(set.Name, builds)
	if sources, err = a.coverImageVolumes(ctx, sources); err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	if err := unit.Errors(slices.Concat(unitfile.OverlayProblems(sources)...)); err != nil { // of unchanged members, too
		return cli.Failure(api.ExitUsage, "%v", err)
	}
	unitfile.WarnOfFiles(a.p, sources, a.request.AllowUnknown)
	a.programs = unitfile.ProgramsOf(sources)
	a.sources = map[*deploy.Text]unitfile.Source{}
	for _, d := range sources {
		f := d.PlanFile()
		set.Files, a.sources[f.Text] = append(set.Files, f), d
	}
	if set.Files, err = deploy.WithInstances(set.Files); err != nil {
		return err
	}
	cluster, err := readCluster(ctx, a.client, set.Files, members)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	a.units = cluster.Units
	isGone := func(u api.Unit) bool { return u.Target == api.TargetGone }
	a.members = slices.DeleteFunc(slices.Clone(cluster.Members), isGone)
	a.surplus = cluster.Surplus(set)
	if err := a.planBuilds(ctx, builds, set, cluster); err != nil {
		return err
	}
	if err := a.planPulls(ctx, set, cluster); err != nil {
		return err
	}
	if err := a.planProvision(ctx, set, cluster); err != nil {
		return err
	}
	if err := a.makePlan(set, cluster, args); err != nil {
		return err
	}
	for _, s := range a.plan {
		if s.Action != deploy.Remove {
			continue
		}
		if err := listing.CheckRemoval(a.env.ShortName(s.Name)); err != nil {
			return cli.UsageError("apply: nothing was changed: %v", err)
		}
	}
	if err := a.fillRequest(ctx, cluster); err != nil {
		return err
	}
	a.repair = a.planRepair(cluster)
	a.foresee(ctx)
	a.findLosses(cluster.Members)
	a.foreseeEffects(ctx, cluster.Texts)
	return a.planSeeds(ctx, cluster)
}

// foresee adds to the plan which units would move, or find no machine.
func (a *application) foresee(ctx context.Context) {
	if scenario := a.plan.Scenario(); len(scenario.Add) > 0 {
		a.provision.AddNetworks(&scenario)
		if prospect, err := a.client.Simulate(ctx, scenario); err == nil {
			a.plan.Foresee(&prospect)
		} else {
			a.plan.Foresee(nil)
		}
	}
}

// readCluster asks for what the cluster has of the files' units.
func readCluster(ctx context.Context, client *api.Client, files []deploy.File, members func() (api.Units, error)) (c deploy.Cluster, err error) {
	list, err := members()
	if err != nil {
		return c, err
	}
	c.Members, c.Texts = list.Units, map[unit.Hash][]byte{}
	names := output.Map(files, func(f deploy.File) unit.Name { return f.Name })
	if c.Units, err = lookUpBesides(ctx, client, names, c.Members); err != nil {
		return c, err
	}
	var globs []string
	for _, name := range names {
		if name.IsTemplate() && c.Units[name].Known {
			globs = append(globs, cli.QuoteGlob(name.InstanceOf("?*")))
		}
	}
	if len(globs) > 0 {
		list, err := client.Units(ctx, globs...)
		if err != nil {
			return c, err
		}
		c.Instances = list.Units
	}
	for _, hash := range c.Replaced(files) {
		if c.Texts[hash], err = client.File(ctx, hash); err != nil {
			return c, err
		}
	}
	return c, nil
}

// lookUpBesides is [cli.Lookup], but does not ask again for units that were just read. Of a set
// that exists, those are nearly all.
func lookUpBesides(ctx context.Context, client *api.Client, names []unit.Name, read []api.Unit) (map[unit.Name]api.Unit, error) {
	index := make(map[unit.Name]int, len(read))
	for i, u := range read {
		index[u.Name] = i
	}
	found, err := cli.Lookup(ctx, client, slices.DeleteFunc(slices.Clone(names), func(name unit.Name) bool {
		_, known := index[name]
		return known
	}))
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if i, known := index[name]; known {
			found[name] = read[i]
		}
	}
	return found, nil
}

// fillRequest checks the texts that are sent, adds them to the request, and notes how they
// differ. That is shown once for instances of a template that change in the same way.
func (a *application) fillRequest(ctx context.Context, cluster deploy.Cluster) error {
	var errs []error
	checked := map[*deploy.Text]bool{}
	shown := map[[2]unit.Hash]bool{}
	a.request.Changes, a.diffs = a.plan.Changes(), map[unit.Name]string{}
	for _, s := range a.plan {
		if s.Change.File == "" {
			continue
		}
		// A template and its first instance stand for the others. The cluster checks each.
		if !checked[s.Text] {
			checked[s.Text] = !s.Name.IsTemplate()
			errs = append(errs, unitfile.Check(a.source(s), a.request.AllowUnknown))
			a.source(s).Send(a.request.Files)
		}
		if pair := [2]unit.Hash{s.Before, s.Hash}; s.Action == deploy.Replace && !shown[pair] {
			shown[pair] = true
			a.diffs[s.Name] = output.UnitDiff(ctx, a.client, cluster.Texts[s.Before], s.Bytes, a.source(s).Contents)
		}
	}
	return cli.JoinDistinct(errs)
}

// source is the local file of a step's unit; for an instance, its template's.
func (a *application) source(s deploy.Step) unitfile.Source {
	d := a.sources[s.Text]
	d.Name = s.Name
	return d
}

// confirm shows the plan, and reports whether the command is done: there is nothing to
// do, or the user doesn't want it done.
func (a *application) confirm(ctx context.Context, yes, dry bool) (done bool, err error) {
	a.print()
	a.warnOfRemovals()
	a.warnOfSurplus()
	a.warnOfUnsetSecrets(ctx)
	a.warnOfRootlessChecks()
	a.p.WarnEach(a.plan.RequiredOneshots())
	a.noteRelease()
	a.warnOfIneffective(ctx)
	a.p.WarnEach(a.plan.Cycles())
	a.adviseOnQuorums(ctx)
	a.p.NoteAll(a.provision.Notes)
	if err := a.refuseLosses(); err != nil {
		return true, err
	}
	if err := a.checkArchitectures(ctx); err != nil {
		return true, err
	}
	if err := a.precheck(ctx); err != nil {
		return true, err
	}
	if err := a.agreeToLosses(ctx, yes, dry); err != nil {
		return true, err
	}
	showsLifetime := dry && a.lifetime.differs
	switch {
	case a.provision.HasWork() && yes && !dry: // what is provided would outlast a refusal
		_, err := a.check(ctx)
		return err != nil, err
	case !a.hasWork() && !a.provision.HasWork() && !showsLifetime:
		return dry, nil // the result of an earlier start may still be to come
	case yes && !dry:
		return false, nil
	case len(a.due) == 0 && !a.provision.HasWork() && a.joins(ctx) && (!dry || len(a.request.Changes) == 0):
		return dry, nil
	case !dry && !output.IsTerminal(os.Stdin):
		return false, cli.UsageError("apply: there is no terminal to ask for confirmation; check the plan with --dry-run, then add --yes")
	}
	result, err := a.check(ctx) // nobody is asked to agree to what would be refused
	if err != nil {
		return true, err
	}
	if dry {
		a.noteUnplanned(api.Applied{Notes: result.Notes})
		a.recordPrepared()
		unitreport.RecordChanges(a.p)
		return true, cli.ExitStatus(api.ExitChanges)
	}
	a.pin()
	return false, a.p.Confirm(ctx, "apply", "Do that?")
}

// print prints the steps that do something, and the totals.
func (a *application) print() {
	out := bufio.NewWriter(a.p.Stdout)
	a.env.Compose.PrintDecisions(a.p, out)
	a.printRestartNote(out)
	for _, b := range a.due {
		fmt.Fprintf(out, "%-9s %s (%s, for %s, with %s)\n", "build", b.Path, strings.Join(append([]string{b.Tag}, b.Aliases...), ", "), b.architecture, b.Builder)
	}
	for _, t := range a.pulled {
		fmt.Fprintf(out, "%-9s %s (%.19s)\n", "pull", t.Name, t.Digest)
	}
	a.lifetime.print(out)
	a.provision.Print(out)
	fmt.Fprint(out, a.plan.SecretLines(), unitreport.DataLines(a.dataEffects()))
	if a.checked != nil {
		fmt.Fprint(out, unitreport.RouteLines(a.checked.Routes), a.p.ProtectionLines(*a.checked))
	}
	counts := map[deploy.Action]int{}
	for _, s := range a.plan {
		counts[s.Action]++
		what := string(s.Action)
		if s.Effect == deploy.RestartsWith {
			what = "restarts"
		} else if s.Action == deploy.Keep {
			continue
		}
		fmt.Fprintf(out, "%-9s %s", what, s.Name)
		if explanation := a.explain(s); explanation != "" {
			fmt.Fprintf(out, " (%s)", explanation)
		}
		fmt.Fprintln(out)
		if diff := a.diffs[s.Name]; diff != "" {
			fmt.Fprintln(out, output.Indented(diff))
		}
		for _, name := range s.Secrets {
			if d, given := a.sources[s.Text]; !given || slices.Contains(d.Secrets(), name) { // its new text may not have it
				fmt.Fprintln(out, output.Indented("gets the current revision of the secret "+name))
			}
		}
		for _, image := range s.Images {
			fmt.Fprintln(out, output.Indented("gets the latest push or pull of the image "+image))
		}
	}
	for _, action := range []deploy.Action{deploy.Create, deploy.Replace, deploy.Start, deploy.Adopt, deploy.Remove} {
		if n := counts[action]; n > 0 {
			fmt.Fprintf(out, "%d %s, ", n, action)
		}
	}
	fmt.Fprintf(out, "%d as before\n", counts[deploy.Keep])
	_ = out.Flush() // as with every other line that is printed, a closed pipe ends the program
}

// warnOfUnsetSecrets names the secrets that affected units need and nobody has set, once for
// all instances of a template. The cluster is asked only if the units name any.
func (a *application) warnOfUnsetSecrets(ctx context.Context) {
	has := sync.OnceValues(func() (provision.Inventory, error) { return a.lookUpProvided(ctx) })
	var warnings []string
	for _, s := range a.plan {
		if s.Text == nil || s.Action == deploy.Keep && s.Effect == deploy.NoEffect || len(a.source(s).Secrets()) == 0 {
			continue
		}
		n, err := has()
		if err != nil {
			return // this is only advice, and a viewer may not list secrets
		}
		warnings = append(warnings, n.UnsetSecrets(a.source(s))...)
	}
	a.p.WarnEach(warnings)
}

// noteUnplanned prints the cluster's notes, except those that the plan has shown already.
func (a *application) noteUnplanned(applied api.Applied) {
	shown := map[string]bool{}
	for _, s := range a.plan {
		if s.Effect == deploy.RestartsWith {
			shown[deploy.Dependent{Name: s.Name, With: s.With}.RestartNote()] = true
		}
	}
	applied.Notes = slices.DeleteFunc(applied.Notes, func(note string) bool { return shown[note] })
	if a.checked != nil {
		applied.Notes = unitreport.OtherNotes(applied.Notes, *a.checked)
	}
	if a.env.Compose.IsFound() {
		sources := a.sourcesByName()
		applied.Notes = cli.Unique(output.Map(applied.Notes, func(note string) string { return a.env.LocateLine(note, sources) }), strings.Clone)
	}
	update.NoteApplied(a.p, applied, nil)
}

// send sends the changes and waits until the cluster is as the files say.
func (a *application) send(ctx context.Context, wait *await.Flags) error {
	if a.set != nil && a.hasWork() {
		return a.release(ctx, wait)
	}
	u := a.update(wait)
	u.Watches = a.watchStarts()
	var suspects []deploy.Goal
	if len(a.request.Changes) == 0 {
		suspects, u.Watches = a.watchSuspects(time.Now())
	}
	u.Accepted = func(applied api.Applied) []deploy.Goal {
		if len(a.request.Changes) == 0 {
			return suspects
		}
		a.noteUnplanned(applied)
		return a.plan.Goals(applied)
	}
	return u.Send(ctx, a.request)
}

// update returns the update that carries out the plan.
func (a *application) update(wait *await.Flags) update.Update {
	u := update.Update{Program: a.p, Client: a.client, Verb: "apply", Wait: wait, Replaced: map[unit.Name]unit.Hash{}}
	u.Routed = a.routedUnits()
	u.Confirming = a.confirmingUnits()
	u.Secrets = a.provision.Changed
	for _, s := range a.plan {
		if s.Change.Replace {
			u.Replaced[s.Name] = s.Before
		}
	}
	return u
}
