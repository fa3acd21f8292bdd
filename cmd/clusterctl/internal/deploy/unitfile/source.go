package unitfile

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
)

// Source is one unit that submit, load or start is asked for.
type Source struct {
	Name  unit.Name
	Arg   string // as the user gave it
	dir   string // where local files are looked for
	path  bool   // the argument was a path: a file must be there
	Stdin bool   // it came from standard input
	Text  []byte // the unit's local file, or its template's; nil when there is none
	File  string // its path
	// Origin tells which lines of Text are from drop-ins.
	Origin unitdir.Origin
	// Contents are the contents of the files that come with Text; Unbundled is what can't come along.
	Contents  map[unit.Hash][]byte
	Unbundled []unit.Problem
	// flaws and warnings are about what only clusterctl sees: the files that Text was made
	// from, and those that come with it. Each names its own file.
	flaws, warnings []unit.Problem
	// ignored are lines of env files that systemd ignores: errors, or warnings with --allow-unknown.
	ignored []unit.SyntaxError
	// InDirectory says that the user named the file's directory: units that another
	// unit starts are then not started.
	InDirectory bool
	// Implied says that it is an instance that only Instances= in its template asks for.
	Implied bool

	programs []*program.Program // that travel with Text

	layers unitdir.Layers // that its file is in
	made   *made          // nil unless it comes from a compose file
	as     string         // the set whose prefix Name and Text have got; empty: none
}

// Read reads one argument: a unit's name, or the path of a file.
func Read(verb, arg string) (Source, error) { return readIn(nil, verb, arg) }

func readIn(layers unitdir.Layers, verb, arg string) (Source, error) {
	d := Source{layers: layers, Arg: arg, dir: filepath.Dir(arg), path: strings.Contains(arg, "/")}
	if arg == "" {
		return d, cli.UsageError("%s: the name of a unit is empty; give one, such as web.service", verb)
	}
	if compose.IsFile(arg) && exists(arg) {
		return d, refuseCompose(verb, arg)
	}
	name, err := unitdir.UnitOf(filepath.Base(arg))
	if err != nil {
		return d, cli.UsageError("%s: %v", verb, err)
	}
	d.Name = name
	for _, candidate := range filesOf(name, filepath.Base(arg)) {
		d.File = filepath.Join(d.dir, candidate)
		if err = d.read(); err == nil {
			return d, nil
		}
		if !errors.Is(err, fs.ErrNotExist) && (d.path || !directoryClosed()) {
			return d, cli.UsageError("%s %s: %v", verb, name, err)
		}
	}
	if d.path && hasInvalidName(arg) {
		return d, cli.UsageError("%s %s: not the name of a unit file; such names end in .service, .container or another type of unit", verb, arg)
	}
	if _, err := os.Readlink(arg); d.path && err == nil {
		return d, cli.UsageError("%s %s: %s; repair the link, or delete it", verb, arg, whyMissing(arg))
	}
	if d.path {
		return d, cli.UsageError("%s %s: %s%s; give the path of a unit file, or the unit's name, which has no /", verb, arg, whyMissing(arg), d.lookedFor())
	}
	return d, nil
}

// ReadFiles reads a file that must exist, with its overlays, or for - the files on standard input;
// stdin is the value of --name. The error for a missing file asks for the path of wanted.
func (a Argument) ReadFiles(verb, stdin, wanted string) ([]Source, error) {
	arg := a.Arg
	if a.source != nil {
		return []Source{*a.source}, nil
	}
	if arg == "-" {
		return ReadStream(verb, stdin, os.Stdin)
	}
	d, err := readIn(a.layers, verb, arg)
	if err == nil && d.Text == nil {
		err = cli.UsageError("%s %s: %s; give the path of %s", verb, arg, whyMissing(arg), wanted)
	}
	return []Source{d}, err
}

// directoryClosed says that the user may not look for files in the current directory, as
// after su in root's home. Unit names then refer to the registry's units.
func directoryClosed() bool {
	_, err := os.Stat(".")
	return errors.Is(err, fs.ErrPermission)
}

// lookedFor names the file that stood for an argument without a suffix.
func (d Source) lookedFor() string {
	if base := filepath.Base(d.Arg); base == string(d.Name) || container.IsQuadlet(base) {
		return ""
	}
	return " as " + filepath.Join(d.dir, string(d.Name))
}

// filesOf are the names of the files that may hold a unit, in order of
// preference; arg is what the user called it.
func filesOf(name unit.Name, arg string) []string {
	if container.IsQuadlet(arg) {
		prefix, instance, template := strings.Cut(arg, "@")
		if suffix := path.Ext(arg); template && instance != suffix {
			return []string{arg, prefix + "@" + suffix}
		}
		return []string{arg}
	}
	names := []unit.Name{name}
	if template, ok := name.Template(); ok {
		names = append(names, template)
	}
	var files []string
	for _, n := range names {
		stem, service := strings.CutSuffix(string(n), ".service")
		files = append(files, string(n))
		if service && !strings.HasSuffix(arg, ".service") {
			files = append(files, stem+container.Suffix)
		}
	}
	return files
}

// IsFileOf says whether a file is the unit's own, not its template's.
func IsFileOf(file string, name unit.Name) bool {
	own, err := unitdir.UnitOf(filepath.Base(file))
	return err == nil && own == name
}

// IsConverted says that the unit was just made from a compose file.
func (d Source) IsConverted() bool { return d.made != nil }

// Secrets are the names of those that the unit wants.
func (d Source) Secrets() []string { return status.SecretsIn(d.Name, d.Text) }

// AddAllowUnknown adds --allow-unknown.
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
	f, err := unit.Parse(string(d.Name), d.Text)
	if err != nil {
		problems = container.ProblemsOf(err)
	} else {
		problems = d.withUnbundled(container.Check(d.checkedAs(f), f, o))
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
	base := filepath.Base(d.Arg)
	if !container.IsQuadlet(base) {
		if base = filepath.Base(d.File); !container.IsQuadlet(base) || container.Has(f) {
			return d.Name
		}
	}
	if d.as != "" {
		base = scope.Name(d.as, base)
	}
	return unit.Name(base)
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

// PlanFile returns the file as package deploy takes it.
func (d Source) PlanFile() deploy.File {
	f := deploy.NewFile(d.Name, d.File, d.Text)
	f.Locate = d.Position
	return f
}
