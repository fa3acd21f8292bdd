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

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitfile"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

func NewApply(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply DIRECTORY|FILE|-...",
		Short: "Make the cluster equal to a directory of unit files",
		Long: `Make the cluster equal to a directory of unit files. New units are started, changed
ones restarted, and those whose file is gone are destroyed. First the command shows
what it would do, and asks.

Units remember the set they belong to. Its name is that of the directory, or the one
that --set gives. Units of another set are refused. So is a directory that shares no
unit with the set of its name, unless --set names it. Single files destroy nothing,
unless --set is given.

A unit that a timer, socket or path among the files starts is left to that one, and so
is one in OnFailure= or OnSuccess= of a file, unless it has WantedBy=. Templates are only
submitted.

With -, files come from standard input, each after a line such as "# web.service", as
systemctl cat writes them.`,
		Example: `  clusterctl apply ./shop
  clusterctl apply --dry-run ./shop     exits 8 when there would be changes
  clusterctl apply --yes -m "release 7" ./shop`,
	}
	flags := cmd.Flags()
	set := flags.String("set", "", "what the set is called (default: the directory's name)")
	yes := flags.BoolP("yes", "y", false, "don't ask")
	dry := flags.Bool("dry-run", false, "say what would be done, and change nothing")
	allow := unitfile.AddAllowUnknown(cmd)
	why := cli.AddMessageFlag(cmd)
	stdin := unitfile.AddName(cmd)
	wait := await.AddFlags(cmd)
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cli.UsageError("apply: no directory given; use it as: %s", cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := wait.Check("apply"); err != nil {
			return err
		}
		if err := unitfile.CheckName("apply", *stdin, args); err != nil {
			return err
		}
		name, err := setName(*set, args)
		if err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		defer client.Close()
		steps, request, err := reconcile(cmd.Context(), p, client, name, *set != "", args, *stdin, *allow)
		if err != nil {
			return err
		}
		request.Why = *why
		if done, err := confirmPlan(cmd.Context(), p, client, steps, request, *yes, *dry); done || err != nil {
			return err
		}
		return applyAndWait(cmd.Context(), p, client, steps, request, wait)
	}
	return cmd
}

// setName returns the set that the units of a directory belong to; empty if only
// files are given.
func setName(given string, args []string) (string, error) {
	const setMax = 100
	if given != "" {
		if strings.ContainsFunc(given, func(c rune) bool { return c <= ' ' || c == 0x7f }) || len(given) > setMax {
			return "", cli.UsageError("apply: --set=%q can't be a name; write one word, %d letters at most", given, setMax)
		}
		return given, nil
	}
	var name string
	for _, arg := range args {
		if info, err := os.Stat(arg); err != nil || !info.IsDir() {
			continue
		}
		dir, err := filepath.Abs(arg)
		if err != nil {
			return "", cli.UsageError("apply %s: %v", arg, err)
		}
		base := filepath.Base(dir)
		if name != "" && name != base {
			return "", cli.UsageError("apply: %s and %s are two directories; apply them one by one, or give both one set: --set NAME", name, base)
		}
		if name = base; strings.ContainsAny(name, " \t\n") || name == "/" {
			return "", cli.UsageError("apply %s: its units are kept as a set, which can't be called %q; give them another name: --set NAME", arg, name)
		}
	}
	return name, nil
}

// reconcile compares files with the cluster. named says that the user named the set.
func reconcile(ctx context.Context, p *cli.Program, client *api.Client, set string, named bool, args []string, stdin string, allowUnknown bool) ([]applyStep, api.Apply, error) {
	request := api.Apply{Files: map[unit.Hash][]byte{}, AllowUnknown: allowUnknown}
	membersOf := sync.OnceValues(func() ([]api.Unit, error) { return membersOfSet(ctx, client, set) })
	paths, listing, err := unitfile.ListDirectories(p, "apply", args, func(name unit.Name) bool {
		members, _ := membersOf() // the error is returned below
		return slices.ContainsFunc(members, func(u api.Unit) bool { return u.Name == name && u.Target != "gone" })
	})
	if err != nil {
		return nil, request, err
	}
	files, err := filesToApply(paths, stdin)
	if err != nil {
		return nil, request, err
	}
	unitfile.WarnOfFiles(p, files, allowUnknown)
	if files, err = withInstances(files); err != nil {
		return nil, request, err
	}
	names := make([]unit.Name, len(files))
	for i, d := range files {
		names[i] = d.Name
	}
	known, err := cli.Lookup(ctx, client, names)
	if err != nil {
		return nil, request, fmt.Errorf("apply: %w", err)
	}
	follow, err := followers(ctx, client, set, files, known)
	if err != nil {
		return nil, request, fmt.Errorf("apply: %w", err)
	}
	given := namesIn(files)
	files = append(files, follow...)
	members, err := membersOf()
	if err == nil && !named {
		err = checkNamesake(set, given, members)
	}
	if err != nil {
		return nil, request, err
	}
	texts, err := textsOf(ctx, client, files, known)
	if err != nil {
		return nil, request, fmt.Errorf("apply: %w", err)
	}
	steps, err := planSet(set, files, known, texts, members)
	if err != nil {
		return nil, request, err
	}
	for _, s := range steps {
		if s.what != "removed" {
			continue
		}
		if err := listing.CheckRemoval(s.name); err != nil {
			return nil, request, cli.UsageError("apply: nothing was changed: %v", err)
		}
	}
	addUnset(ctx, client, steps)
	if err = complete(ctx, p, client, steps, &request, known, texts); err == nil {
		foreseeMoves(ctx, client, steps, request.Files)
	}
	return steps, request, err
}

// membersOfSet returns the units of a set; none if the set has no name.
func membersOfSet(ctx context.Context, client *api.Client, set string) ([]api.Unit, error) {
	if set == "" {
		return nil, nil
	}
	list, err := client.UnitsOfSet(ctx, set)
	if err != nil {
		return nil, fmt.Errorf("apply: %w", err)
	}
	return list.Units, nil
}

// textsOf reads the texts of units that have a different text than their files.
func textsOf(ctx context.Context, client *api.Client, files []unitfile.Source, known map[unit.Name]api.Unit) (map[unit.Hash][]byte, error) {
	texts := map[unit.Hash][]byte{}
	for _, d := range files {
		u := known[d.Name]
		if _, read := texts[u.Hash]; read || !u.Known || u.Target == "gone" || u.Hash == "" || u.Hash == d.Hash() {
			continue
		}
		text, err := client.File(ctx, u.Hash)
		if err != nil {
			return nil, err
		}
		texts[u.Hash] = text
	}
	return texts, nil
}

// complete adds the steps' changes to the request, and adds to the steps how the
// texts differ. That is shown once for instances of a template that change in the
// same way.
func complete(ctx context.Context, p *cli.Program, client *api.Client, steps []applyStep, request *api.Apply, known map[unit.Name]api.Unit, texts map[unit.Hash][]byte) error {
	var errs cli.DistinctErrors
	checked := map[*unitfile.ParsedText]bool{}
	shown := map[[2]unit.Hash]bool{}
	for i, s := range steps {
		if d := s.from; s.change.File != "" {
			// A template and its first instance stand for the others. The cluster checks each.
			if !checked[d.Text] {
				checked[d.Text] = !d.Name.IsTemplate()
				errs.Add(unitfile.Check(*d, request.AllowUnknown))
				d.Send(request.Files)
			}
			pair := [2]unit.Hash{known[s.name].Hash, s.change.File}
			if s.what == "changed" && !shown[pair] {
				shown[pair] = true
				steps[i].detail = output.Differences(ctx, client, texts[known[s.name].Hash], d.Local, d.Contents)
			}
		}
		if s.change.Name != "" {
			request.Changes = append(request.Changes, s.change)
		}
	}
	return errs.Joined()
}

// filesToApply reads the files, each unit's once. stdin is the name of the one on
// standard input, if it was given.
func filesToApply(paths []unitfile.Argument, stdin string) ([]unitfile.Source, error) {
	var files []unitfile.Source
	madeBy := map[unit.Name]string{}
	for _, path := range paths {
		var found []unitfile.Source
		var err error
		if path.Arg == "-" {
			found, err = unitfile.ReadStream("apply", stdin, os.Stdin)
		} else {
			found = make([]unitfile.Source, 1)
			found[0], err = unitfile.Read("apply", path.Arg)
			if err == nil && found[0].Local == nil {
				err = cli.UsageError("apply %s: %s; give the path of a directory or of a unit file", path.Arg, unitfile.Absence(path.Arg))
			}
		}
		if err != nil {
			return nil, err
		}
		for _, d := range found {
			if other, twice := madeBy[d.Name]; twice {
				return nil, cli.UsageError("apply: %s and %s both make %s; keep one of them", other, d.File, d.Name)
			}
			madeBy[d.Name] = d.File
			d.Parse()
			files = append(files, d)
		}
	}
	return files, nil
}

// confirmPlan shows what would be done, and reports whether the command is done: there is
// nothing to do, or the user doesn't want it done.
func confirmPlan(ctx context.Context, p *cli.Program, client *api.Client, steps []applyStep, request api.Apply, yes, dry bool) (done bool, err error) {
	switch changes := showSteps(p, steps); {
	case !changes:
		return dry, nil // the result of an earlier start may still be to come
	case yes && !dry:
		return false, nil
	case !dry && !output.IsTerminal(os.Stdin):
		return false, cli.UsageError("apply: there is nobody to ask; see what it would do with --dry-run, then write --yes")
	}
	result, err := dryRun(ctx, p, client, "apply", request) // nobody is asked to agree to what would be refused
	if err != nil {
		return true, err
	}
	if dry {
		noteUnplanned(p, result)
		return true, cli.ExitStatus(api.ExitChanges)
	}
	return false, p.Confirm(ctx, "apply", "Do that?")
}

// noteUnplanned prints the cluster's notes, except those that the plan has shown already.
func noteUnplanned(p *cli.Program, applied api.Applied) {
	applied.Notes = slices.DeleteFunc(applied.Notes, func(n string) bool { return strings.Contains(n, ": it restarts along with ") })
	noteApplied(p, applied, nil)
}

// showSteps prints the plan, and reports whether it changes anything.
func showSteps(p *cli.Program, steps []applyStep) (changes bool) {
	out := bufio.NewWriter(p.Stdout)
	counts := map[string]int{}
	for _, s := range steps {
		if s.what == "" {
			counts[s.what]++
			continue
		}
		line := fmt.Sprintf("%-9s %s", s.what, s.name)
		if s.why != "" {
			line += " (" + s.why + ")"
		}
		if s.what == "restarts" {
			counts[""]++ // it isn't changed
		} else {
			counts[s.what]++
		}
		fmt.Fprintln(out, line)
		if s.detail != "" {
			fmt.Fprintf(out, "  %s\n", strings.ReplaceAll(strings.TrimSuffix(s.detail, "\n"), "\n", "\n  "))
		}
	}
	fmt.Fprintln(out, totals(counts))
	_ = out.Flush() // as with every other line that is printed, a closed pipe ends the program
	warnUnset(p, steps)
	return counts[""] != len(steps)
}

// warnUnset says, once for all instances of a template, which secrets aren't set.
func warnUnset(p *cli.Program, steps []applyStep) {
	said := map[string]bool{}
	for _, s := range steps {
		for _, text := range s.lacks {
			if !said[text] {
				p.Note("clusterctl: warning: %s", text)
			}
			said[text] = true
		}
	}
}

// totals counts what is done in one line.
func totals(counts map[string]int) string {
	var parts []string
	for _, what := range []string{"new", "changed", "started", "taken in", "removed"} {
		if n := counts[what]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, what))
		}
	}
	return strings.Join(append(parts, fmt.Sprintf("%d as before", counts[""])), ", ")
}

// applyAndWait sends the changes and waits until the cluster is as the files say.
func applyAndWait(ctx context.Context, p *cli.Program, client *api.Client, steps []applyStep, request api.Apply, wait *await.Flags) error {
	var applied api.Applied
	if len(request.Changes) > 0 {
		var err error
		if applied, err = client.Apply(ctx, request); err != nil {
			return fmt.Errorf("apply: %w", explainVersionSkew(ctx, client, CutOff(ctx, client, request, err)))
		}
		noteUnplanned(p, applied)
	}
	var goals []deploy.Goal
	for _, s := range steps {
		if s.change.Name == "" && s.awaited > 0 {
			goals = append(goals, deploy.Goal{Verb: "start", Applied: true, Name: s.name, Generation: s.awaited})
		}
	}
	for i, change := range request.Changes {
		g := deploy.Goal{Verb: "start", Applied: true, Name: change.Name}
		if i < len(applied.Units) {
			g.Generation = applied.Units[i].Generation
			if change.Target == "" && applied.Units[i].Target != "launched" {
				continue // it waits for something else
			}
		}
		if change.Target == "gone" {
			g.Verb = "destroy"
		}
		goals = append(goals, g)
	}
	if wait.NoBlock || len(goals) == 0 {
		return nil
	}
	return await.Wait(ctx, p, client, "apply", goals, wait.Timeout)
}
