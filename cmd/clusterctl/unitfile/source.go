package unitfile

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/unitdir"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Source is one unit that submit, load or start is asked for.
type Source struct {
	Name  unit.Name
	Arg   string // as the user gave it
	dir   string // where local files are looked for
	path  bool   // the argument was a path: a file must be there
	Stdin bool   // it came from standard input
	Local []byte // the unit's local file, or its template's; nil when there is none
	File  string // its path
	// Origin tells which lines of local are from drop-ins.
	Origin unitdir.Origin
	// Contents are the contents of the files that come with local; stay is what can't come along.
	Contents map[unit.Hash][]byte
	Stay     []unit.Problem
	// flaws and warnings are about what only clusterctl sees: the files that local was made
	// from, and those that come with it. Each names its own file.
	flaws, warnings []unit.Problem
	// ignored are lines of env files that systemd ignores: errors, or warnings with --allow-unknown.
	ignored []unit.SyntaxError
	// InDirectory says that the user named the file's directory: units that another
	// unit starts are then not started.
	InDirectory bool
}

// Read reads one argument: a unit's name, or the path of a file.
func Read(verb, arg string) (Source, error) {
	d := Source{Arg: arg, dir: filepath.Dir(arg), path: strings.Contains(arg, "/")}
	if arg == "" {
		return d, cli.UsageError("%s: the name of a unit is empty; give one, such as web.service", verb)
	}
	name, err := cli.UnitOfFile(filepath.Base(arg))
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
	if d.path && oddlyCalled(arg) {
		return d, cli.UsageError("%s %s: not the name of a unit file; such names end in .service, .container or another type of unit", verb, arg)
	}
	if _, err := os.Readlink(arg); d.path && err == nil {
		return d, cli.UsageError("%s %s: %s; repair the link, or delete it", verb, arg, Absence(arg))
	}
	if d.path {
		return d, cli.UsageError("%s %s: %s%s; give the path of a unit file, or the unit's name, which has no /", verb, arg, Absence(arg), d.lookedFor())
	}
	return d, nil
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
	own, err := cli.UnitOfFile(filepath.Base(file))
	return err == nil && own == name
}

// separate takes a joined error apart.
func separate(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	return []error{err}
}

// Secrets are the names of those that the unit wants.
func (d Source) Secrets() []string { return status.SecretsIn(d.Name, d.Local) }
