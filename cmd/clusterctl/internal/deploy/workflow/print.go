package workflow

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
)

// print prints the steps that do something, and the totals.
func (a *attempt) print() {
	out := bufio.NewWriter(a.p.Stdout)
	a.env.Compose.PrintDecisions(a.p, out)
	printRestartNote(out, a.env, a.plan)
	for _, b := range a.builds.due {
		names := strings.Join(append([]string{b.Tag}, b.Aliases...), ", ")
		fmt.Fprintf(out, "%-9s %s (%s, for %s, with %s)\n", "build", b.Path, names, b.architecture, b.Builder)
	}
	for _, t := range a.pulls.pulled {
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
		if explanation := a.builds.explain(s); explanation != "" {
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

// noteUnplanned prints the cluster's notes, except those that the plan has shown already.
func (a *attempt) noteUnplanned(applied api.Applied) {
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
		locate := func(note string) string { return a.env.LocateLine(note, sources) }
		applied.Notes = cli.Unique(output.Map(applied.Notes, locate), strings.Clone)
	}
	update.NoteApplied(a.p, applied, nil)
}

// printRestartNote names a difference from docker that all services have, when one is created.
func printRestartNote(out io.Writer, env *unitfile.Environment, plan deploy.Plan) {
	c := &env.Compose
	creates := slices.ContainsFunc(plan, func(s deploy.Step) bool { return s.Action == deploy.Create })
	if creates && c.IsFound() && c.Request.OneOff == nil {
		fmt.Fprintf(out, "%-9s %s\n", "note", "files written outside volumes are lost when a service is updated or moves")
	}
}
