package unitcmd

import (
	"context"
	"fmt"
	"io"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/fleetv1"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// NewImport builds the command import.
func NewImport(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import ENDPOINT|FILE|-",
		Short: "Import the units of a fleet cluster, with their states",
		Long: `Import the units of a fleet cluster, with their states: inactive, loaded or launched.
ENDPOINT is the address of fleetd's API. The old cluster is only read.

No unit runs twice: those that the old cluster still runs are imported inactive, and the
command prints how to start them. If the machines are in both clusters, write the units
to a file with --save, stop fleet, and import the file.`,
		Example: `  clusterctl import --dry-run http://10.0.0.1:49153
  clusterctl import http://10.0.0.1:49153
  clusterctl import --save units.json unix:///var/run/fleet.sock`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.UsageError("import: it takes one endpoint or file, not %d", len(args))
			}
			return cli.ArgsAtLeast(1, "no endpoint or file given")(cmd, args)
		},
	}
	flags := cmd.Flags()
	save := flags.String("save", "", "write the units to this file, and change nothing")
	inactive := flags.Bool("inactive", false, "submit all units, and start none")
	replace := flags.Bool("replace", false, "replace existing units that have the same names")
	dry := addPlan(cmd)
	why := cli.AddMessageFlag(cmd)
	wait := await.AddFlags(cmd)
	cmd.RunE = wait.Checked("import", func(cmd *cobra.Command, args []string) error {
		units, source, err := fleetUnits(cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("import: %w", err)
		}
		if *save != "" {
			return saveUnits(cmd.Context(), p, *save, fleetv1.Saved{Units: units, Source: source})
		}
		for i := range units {
			if *inactive {
				units[i].DesiredState = api.TargetInactive
			}
		}
		request, err := fleetv1.Import(units, *replace)
		if err != nil {
			return fmt.Errorf("import: %w", err)
		}
		request.Why = *why
		client, err := p.Client()
		if err != nil {
			return err
		}
		var waiting []string
		if !*inactive {
			waiting = holdBack(request.Changes, stillLaunched(cmd.Context(), args[0], source, units))
		}
		if *dry {
			noteHeldBack(p, waiting)
			return update.ShowPlan(cmd.Context(), p, client, "import", request)
		}
		return importUnits(cmd.Context(), p, client, request, wait, waiting)
	})
	return cmd
}

func isFleetEndpoint(source string) bool { return strings.Contains(source, "://") }

// sourceWait is how long the fleet of a saved file may take to say what it runs.
const sourceWait = 10 * time.Second

// stillLaunched returns the units that the old cluster runs, or may start at any time. For a file it
// asks the file's source. A fleet that does not answer has been stopped, as the manual says.
func stillLaunched(ctx context.Context, from, source string, units []fleetv1.Unit) map[unit.Name]bool {
	if source == "" {
		return nil
	}
	if !isFleetEndpoint(from) {
		ctx, cancel := context.WithTimeout(ctx, sourceWait)
		defer cancel()
		now, err := fleetv1.Fetch(ctx, source)
		if api.ExitCode(err) == api.ExitNoAnswer {
			return nil
		}
		if err == nil { // after any other answer, the saved states count
			units = now
		}
	}
	launched := map[unit.Name]bool{}
	for _, u := range units {
		launched[unit.Name(u.Name)] = u.DesiredState == api.TargetLaunched || u.CurrentState == api.TargetLaunched
	}
	return launched
}

// holdBack keeps changes from starting units that run elsewhere, and returns those units. A change
// without a target leaves a new unit inactive, and doesn't stop one that was started here meanwhile.
func holdBack(changes []api.Change, runsElsewhere map[unit.Name]bool) (names []string) {
	for i, change := range changes {
		if change.Target == api.TargetLaunched && runsElsewhere[change.Name] {
			changes[i].Target = ""
			names = append(names, string(change.Name))
		}
	}
	return names
}

func noteHeldBack(p *cli.Program, names []string) {
	if len(names) > 0 {
		const format = "clusterctl: note: the old cluster still runs %s, so the import starts none of these; " +
			"stop them there, and then run: clusterctl start %s"
		p.Note(format, output.Plural(len(names), "unit", "units"), strings.Join(output.Map(names, phrase.ShellWord), " "))
	}
}

// fleetUnits reads the units of a fleet from where its API answers, or from a file. source is the
// address of that API; empty if the file doesn't say.
func fleetUnits(ctx context.Context, from string) (_ []fleetv1.Unit, source string, _ error) {
	if isFleetEndpoint(from) {
		units, err := fleetv1.Fetch(ctx, from)
		return units, withoutPassword(from), err
	}
	var file io.Reader = os.Stdin
	if from != "-" {
		opened, err := os.Open(from)
		if err != nil {
			return nil, "", cli.UsageError("%v; give a file, or the address of fleetd's API, such as http://10.0.0.1:49153", err)
		}
		defer opened.Close()
		file = opened
	}
	saved, err := fleetv1.ReadUnits(file)
	if err != nil {
		return nil, "", fmt.Errorf("%s: %w", from, err)
	}
	return saved.Units, saved.Source, nil
}

func withoutPassword(endpoint string) string {
	at, err := url.Parse(endpoint)
	if err != nil || at.User == nil {
		return endpoint
	}
	at.User = nil
	return at.String()
}

// saveUnits writes units to a new file. An existing file may be all that is left of the old
// cluster.
func saveUnits(ctx context.Context, p *cli.Program, path string, saved fleetv1.Saved) error {
	units := saved.Units
	out := p.Stdout
	if cli.IsSpecialFile(path) {
		out = p.Stderr // the file may be standard output
	} else if _, err := os.Stat(path); err == nil {
		return cli.UsageError("import: --save %s: the file exists; name a new one", path)
	}
	if len(units) == 0 {
		return cli.Failure(api.ExitFailed, "import: the fleet has no units; nothing was written to %s", path)
	}
	err := p.WriteFile(ctx, path, func(file *os.File) error { return output.PrintJSON(file, saved) })
	if err != nil {
		return fmt.Errorf("import: --save %s: %w", path, err)
	}
	names := output.Map(units, func(u fleetv1.Unit) string { return string(u.Name) })
	p.Report.Set(savedResult{File: path, Units: names})
	fmt.Fprintf(out, "%s written to %s; to import them: clusterctl import %[2]s\n", output.Plural(len(units), "unit", "units"), path)
	return nil
}

// importUnits submits all units at once, since they may need each other, and waits until each
// has reached its target. waiting are the units that the old cluster still runs.
func importUnits(
	ctx context.Context, p *cli.Program, client *api.Client, request api.Apply, wait *await.Flags, waiting []string,
) error {
	if len(request.Changes) == 0 {
		p.Report.Unchanged()
		fmt.Fprintln(p.Stdout, "The fleet has no units")
		return nil
	}
	applied, err := client.Apply(ctx, request)
	if err != nil {
		return fmt.Errorf("import: %w", update.ExplainVersionSkew(ctx, client, err))
	}
	update.NoteApplied(p, applied, nil)
	var goals []deploy.Goal
	for i, change := range request.Changes {
		p.Report.Changed(cli.Change{Kind: "unit", Name: string(change.Name), Action: "import"})
		g := deploy.Goal{Verb: deploy.VerbLoad, Name: change.Name, Generation: applied.Units[i].Generation}
		switch {
		case change.Target == api.TargetInactive, change.Target == "":
			fmt.Fprintf(p.Stdout, "Unit %s %s\n", change.Name, applied.Units[i].Target)
			continue
		case change.Target == api.TargetLaunched:
			g.Verb = deploy.VerbStart
		}
		goals = append(goals, g)
	}
	noteHeldBack(p, waiting)
	return wait.Wait(ctx, p, client, "import", goals...)
}
