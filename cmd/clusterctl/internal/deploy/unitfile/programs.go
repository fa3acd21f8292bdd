package unitfile

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/program"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// ProgramsOf returns the programs that travel with some units.
func ProgramsOf(all []Source) (programs []*program.Program) {
	for _, d := range all {
		programs = append(programs, d.programs...)
	}
	return programs
}

// packPrograms reads the programs and working directories that the unit names, and returns their lines
// for its list of files. A program inside a directory travels with that directory.
func (d *Source) packPrograms(root fs.FS, named []container.BundledFile) (files []bundle.File) {
	programs := slices.DeleteFunc(slices.Clone(named), func(n container.BundledFile) bool { return !n.Use.IsProgram() })
	depth := func(n container.BundledFile) int { return len(strings.TrimPrefix(n.Path, ".")) }
	slices.SortStableFunc(programs, func(a, b container.BundledFile) int { return depth(a) - depth(b) })
	for _, n := range programs {
		if err := d.packProgram(root, n, named); err != nil {
			what, fix := suggest.Split(err)
			problem := unit.SyntaxError{Line: n.Line, What: what, Fix: fix}
			d.Unbundled = append(d.Unbundled, unit.Problem{SyntaxError: problem})
		}
	}
	for _, p := range d.programs {
		files = append(files, p.File)
	}
	return files
}

func (d *Source) packProgram(root fs.FS, n container.BundledFile, named []container.BundledFile) error {
	at := slices.IndexFunc(d.programs, func(p *program.Program) bool { return p.Contains(n.Path) })
	arch, err := architectureOf(root, n, at >= 0)
	if err != nil {
		return hintAtDirectory(root, n, named, err)
	}
	for _, other := range d.programs {
		if arch != bundle.AnyArch && other.Arch != bundle.AnyArch && arch != other.Arch {
			return suggest.Fix(fmt.Sprintf("./%s is built for %s, but ./%s for %s", n.Path, arch, other.Path, other.Arch),
				"build them for the same architecture")
		}
	}
	if at >= 0 {
		if arch != bundle.AnyArch {
			d.programs[at].Arch = arch
		}
		return nil
	}
	var before program.Size
	if len(d.programs) > 0 {
		before = d.programs[len(d.programs)-1].Size
	}
	var kept deployment
	if n.Path == "." {
		kept = findDeployment(root, named)
	}
	p, err := program.Pack(d.files, n.Path, before, kept.paths)
	if err != nil {
		return err
	}
	p.Arch = arch
	d.programs = append(d.programs, p)
	d.warnOfProgram(n, p, kept)
	return nil
}

// architectureOf checks that a path is what its line needs. isInside says that it is in a directory that
// travels, where a link may lead to a program of the machine, as in a Python environment.
func architectureOf(root fs.FS, n container.BundledFile, isInside bool) (string, error) {
	info, err := fs.Stat(root, n.Path)
	if n.Use == container.WorkingDirectory {
		if err == nil && !info.IsDir() {
			return "", suggest.Fix(fmt.Sprintf("./%s is not a directory", n.Path), "name the directory that has the service's files")
		}
		return bundle.AnyArch, nil // Pack reports an error
	}
	if _, notLink := fs.ReadLink(root, n.Path); isInside && err != nil && notLink == nil {
		return bundle.AnyArch, nil
	}
	return program.Architecture(root, n.Path)
}

// hintAtDirectory explains the error for a program that was named from the working directory.
func hintAtDirectory(root fs.FS, n container.BundledFile, named []container.BundledFile, err error) error {
	if _, missing := fs.Lstat(root, n.Path); !errors.Is(missing, fs.ErrNotExist) {
		return err
	}
	for _, dir := range named {
		inside := dir.Path + "/" + n.Path
		if _, missing := fs.Lstat(root, inside); dir.Use == container.WorkingDirectory && missing == nil {
			return suggest.Fix(fmt.Sprintf("./%s doesn't exist: a program's path begins at the unit file, not in WorkingDirectory=", n.Path),
				"write ./"+inside)
		}
	}
	return err
}

func (d *Source) warnOfProgram(n container.BundledFile, p *program.Program, kept deployment) {
	warn := func(what, fix string) { d.warn(d.locate(unit.SyntaxError{Line: n.Line, What: what, Fix: fix})) }
	if len(p.LeftOut) > 0 {
		warn("left out, as files of version control or of an editor: "+phrase.SomeOf(p.LeftOut), "rename one that the service needs")
	}
	if unused := kept.unused(); len(unused) > 0 {
		warn("left out, since every user of the machines could read them: "+phrase.SomeOf(unused),
			"give the service one that it needs with EnvironmentFile= or LoadCredential=")
	}
	isOfLibrary := func(file string) bool { return strings.Contains(file, "/node_modules/") }
	if sent := slices.DeleteFunc(slices.Clone(p.EnvFiles), isOfLibrary); len(sent) > 0 {
		warn("every user of the machines can read "+phrase.SomeOf(sent),
			"if that has passwords, move it next to the unit file, and name it in EnvironmentFile=")
	}
}
