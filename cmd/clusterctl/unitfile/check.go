package unitfile

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

func AddAllowUnknown(cmd *cobra.Command) *bool {
	return cmd.Flags().Bool("allow-unknown", false, "accept sections, keys and lines of env files that systemd will ignore")
}

// ProblemsOf checks a local file by itself; problems are reported with the
// file's own path. The cluster's machines may know less than the newest
// systemd: that is for the API to find.
func ProblemsOf(d Source, allowUnknown bool) []unit.Problem {
	return problemsFor(d, unit.CheckOptions{AllowUnknown: allowUnknown})
}

// IsForNewer reports whether all problems of a file could be valid for a systemd newer
// than the newest known here, and the cluster has such a systemd: then that one
// decides.
func IsForNewer(ctx context.Context, client *api.Client, d Source) bool {
	if unit.Errors(problemsFor(d, unit.CheckOptions{Systemd: unit.Newest + 1})) != nil {
		return false
	}
	machines, err := client.MachinesUncounted(ctx)
	return err == nil && slices.ContainsFunc(machines.Machines, func(m api.Machine) bool {
		return registry.SystemdNumber(m.Facts[registry.FactSystemd]) > unit.Newest
	})
}

func problemsFor(d Source, o unit.CheckOptions) []unit.Problem {
	if len(d.Origin.Broken) > 0 {
		return d.Origin.Broken // the joined text means something else than its files
	}
	var problems []unit.Problem
	f, err := unit.Parse(string(d.Name), d.Local)
	if err != nil {
		problems = syntaxProblems(err)
	} else {
		problems = d.withStay(container.Check(d.checkedAs(f), f, o))
	}
	for i, problem := range problems {
		problems[i].SyntaxError = d.locate(problem.SyntaxError)
	}
	return slices.Concat(problems, d.fileProblems(o.AllowUnknown))
}

// fileProblems are the problems that only clusterctl sees, since it has the local files.
func (d Source) fileProblems(allowUnknown bool) []unit.Problem {
	problems := slices.Clone(d.flaws)
	for _, e := range d.ignored {
		if allowUnknown {
			e.What += ", so systemd ignores the line"
		} else {
			e.Fix += " (--allow-unknown accepts the line)"
		}
		problems = append(problems, unit.Problem{SyntaxError: e, Warning: allowUnknown})
	}
	return append(problems, d.warnings...)
}

// checkedAs is the name that tells what kind of unit a file is.
func (d Source) checkedAs(f *unit.File) unit.Name {
	if base := filepath.Base(d.Arg); container.IsQuadlet(base) {
		return unit.Name(base)
	} else if base = filepath.Base(d.File); container.IsQuadlet(base) && !container.Has(f) {
		return unit.Name(base)
	}
	return d.Name
}

// syntaxProblems takes an error of unit.Parse apart.
func syntaxProblems(err error) []unit.Problem {
	var problems []unit.Problem
	for _, e := range separate(err) {
		var s *unit.SyntaxError
		if errors.As(e, &s) {
			problems = append(problems, unit.Problem{SyntaxError: *s})
		}
	}
	return problems
}

// Check is the error for a local file that the cluster would refuse. Warnings
// come back from the API.
func Check(d Source, allowUnknown bool) error {
	err := unit.Errors(ProblemsOf(d, allowUnknown))
	if err == nil {
		return nil
	}
	if unit.Errors(ProblemsOf(d, true)) == nil {
		err = fmt.Errorf("%w\nto accept lines that systemd ignores: --allow-unknown", err)
	}
	return cli.Failure(api.ExitUsage, "%v", err)
}
