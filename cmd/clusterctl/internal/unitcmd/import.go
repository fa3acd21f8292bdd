package unitcmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/fleetv1"
)

// NewImport builds the command import.
func NewImport(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "import ENDPOINT|FILE|-",
		Short: "Import the units of a fleet cluster, with their states",
		Long: `Import the units of a fleet cluster, with their states: inactive, loaded or launched.
ENDPOINT is the address of fleetd's API. The old cluster is only read.

Its units keep running there, so they run twice until you stop the old cluster. If the
machines are in both clusters, write the units to a file with --save, stop fleet, and
import the file.`,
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
		units, err := fleetUnits(cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("import: %w", err)
		}
		if *save != "" {
			return saveUnits(cmd.Context(), p, *save, units)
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
		if isFleetEndpoint(args[0]) && slices.ContainsFunc(units, isLaunched) {
			p.Warn("the old cluster keeps running its units, so they run twice until you stop it; " +
				"to import them without a start, add --inactive")
		}
		if *dry {
			return plan(cmd.Context(), p, client, "import", request)
		}
		return importUnits(cmd.Context(), p, client, request, wait)
	})
	return cmd
}

func isFleetEndpoint(source string) bool { return strings.Contains(source, "://") }

func isLaunched(u fleetv1.Unit) bool { return u.DesiredState == api.TargetLaunched }

// fleetUnits reads the units of a fleet from where its API answers, or from a file.
func fleetUnits(ctx context.Context, from string) ([]fleetv1.Unit, error) {
	if isFleetEndpoint(from) {
		return fleetv1.Fetch(ctx, from)
	}
	var file io.Reader = os.Stdin
	if from != "-" {
		opened, err := os.Open(from)
		if err != nil {
			return nil, cli.UsageError("%v; give a file, or the address of fleetd's API, such as http://10.0.0.1:49153", err)
		}
		defer opened.Close()
		file = opened
	}
	units, err := fleetv1.ReadUnits(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	return units, nil
}

// saveUnits writes units to a new file. An existing file may be all that is left of the old
// cluster.
func saveUnits(ctx context.Context, p *cli.Program, path string, units []fleetv1.Unit) error {
	out := p.Stdout
	if cli.IsSpecialFile(path) {
		out = p.Stderr // the file may be standard output
	} else if _, err := os.Stat(path); err == nil {
		return cli.UsageError("import: --save %s: the file exists; name a new one", path)
	}
	if len(units) == 0 {
		return cli.Failure(api.ExitFailed, "import: the fleet has no units; nothing was written to %s", path)
	}
	err := p.WriteFile(ctx, path, func(file *os.File) error { return output.PrintJSON(file, fleetv1.UnitPage{Units: units}) })
	if err != nil {
		return fmt.Errorf("import: --save %s: %w", path, err)
	}
	names := output.Map(units, func(u fleetv1.Unit) string { return string(u.Name) })
	p.Report.Set(savedResult{File: path, Units: names})
	fmt.Fprintf(out, "%s written to %s; to import them: clusterctl import %[2]s\n", output.Plural(len(units), "unit", "units"), path)
	return nil
}

// importUnits submits all units at once, since they may need each other, and waits until each
// has reached its target.
func importUnits(ctx context.Context, p *cli.Program, client *api.Client, request api.Apply, wait *await.Flags) error {
	if len(request.Changes) == 0 {
		p.Report.Unchanged()
		fmt.Fprintln(p.Stdout, "The fleet has no units")
		return nil
	}
	applied, err := client.Apply(ctx, request)
	if err != nil {
		return fmt.Errorf("import: %w", explainVersionSkew(ctx, client, err))
	}
	noteApplied(p, applied, nil)
	var goals []deploy.Goal
	for i, change := range request.Changes {
		p.Report.Changed(cli.Change{Kind: "unit", Name: string(change.Name), Action: "import"})
		g := deploy.Goal{Verb: deploy.VerbLoad, Name: change.Name, Generation: applied.Units[i].Generation}
		switch {
		case change.Target == api.TargetInactive:
			fmt.Fprintf(p.Stdout, "Unit %s %s\n", change.Name, change.Target)
			continue
		case change.Target == api.TargetLaunched:
			g.Verb = deploy.VerbStart
		}
		goals = append(goals, g)
	}
	return wait.Wait(ctx, p, client, "import", goals...)
}
