package unitfile

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/rename"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/run"
)

// Environment is how one copy of a directory differs from its files: --as with its overlay
// directories, and --image. The zero Environment changes nothing.
type Environment struct {
	As      string
	Images  map[string]string // by unit, as the user named it; set by Check
	Needs   compose.Needs     // what the units need besides their files; set by List
	LeftOut []string          // the DNS names of the units that this copy omits; set by List
	Compose Compose

	images []string
	units  []string // the arguments after the compose files
	layers unitdir.Layers
}

// AddEnvironment adds --as and --image.
func AddEnvironment(cmd *cobra.Command) *Environment {
	e := &Environment{}
	cmd.Flags().StringVar(&e.As, "as", "", "name of a separate copy, which prefixes its units, volumes, networks and secrets; further directories are overlays")
	cmd.Flags().StringArrayVar(&e.images, "image", nil, "UNIT=IMAGE: replace that unit's image, in every unit that has the same one; can be repeated")
	e.Compose.AddFlags(cmd)
	return e
}

// Check reads the flags, and finds the compose files or the overlays among the arguments. set is
// the value of --set.
func (e *Environment) Check(p *cli.Program, cmd *cobra.Command, set string, args []string) error {
	verb := cmd.Name()
	for _, given := range e.images {
		name, image, _ := strings.Cut(given, "=")
		if name == "" || image == "" {
			return cli.UsageError("%s: --image %q lacks the unit or the image; write for example --image web=registry.example/shop:1.4.2", verb, given)
		}
		if _, err := run.ParseImage(image); err != nil {
			return cli.UsageError("%s: --image %q: %v", verb, given, err)
		}
		if other, twice := e.Images[name]; twice && other != image {
			return cli.UsageError("%s: --image gives %s two images, %s and %s; keep one of them", verb, name, other, image)
		}
		if e.Images == nil {
			e.Images = map[string]string{}
		}
		e.Images[name] = image
	}
	if err := scope.Check(e.As); err != nil && cmd.Flags().Changed("as") { // an empty variable in a script must not deploy production
		return cli.UsageError("%s: --as=%q can't be a name: %v; write one such as shop-staging", verb, e.As, err)
	}
	args, e.units = compose.SplitUnits(args)
	if e.units != nil && e.As != "" {
		return cli.UsageError("%s: with --as, the units of %s would still name the original's services and volumes; leave them out, or write them as services of the compose file", verb, e.units[0])
	}
	if err := e.Compose.Find(p, verb, args, set, e.As); err != nil || e.Compose.IsFound() || e.As == "" || !slices.ContainsFunc(args, unitdir.IsDirectory) {
		return err
	}
	for _, arg := range args {
		if _, err := os.Stat(arg); err != nil && arg != "-" {
			return cli.UsageError("%s %s: %s; give the path of a directory", verb, arg, whyMissing(arg))
		} else if !unitdir.IsDirectory(arg) {
			return cli.UsageError("%s: %s is not a directory; with --as, give one directory and its overlay directories, or only files", verb, arg)
		}
	}
	if len(args) > 1 {
		e.layers = args
	}
	return nil
}

// List is [ListDirectories], with the overlays.
func (e *Environment) List(p *cli.Program, verb string, args []string, member func(unit.Name) bool) (all []Argument, listing unitdir.Listing, err error) {
	if e.Compose.IsFound() {
		sources, err := e.Compose.Sources()
		for i := range sources {
			all = append(all, Argument{source: &sources[i]})
		}
		e.Needs, e.LeftOut = e.Compose.Project.Needs, e.Compose.Project.LeftOut
		if err != nil || e.units == nil {
			return all, listing, err
		}
		units, listing, err := ListDirectories(p, verb, e.units, member)
		return append(all, units...), listing, err
	}
	if renamed := member; e.As != "" && member != nil {
		member = func(name unit.Name) bool { return renamed(unit.Name(scope.Name(e.As, string(name)))) }
	}
	if e.layers == nil {
		return ListDirectories(p, verb, args, member)
	}
	listing, err = e.layers.List(member)
	if noteSkipped(p, listing); err != nil {
		return nil, listing, cli.UsageError("%s %v", verb, err)
	}
	e.LeftOut = listing.LeftOut
	for _, dir := range e.layers {
		for _, file := range listing.Files[dir] {
			all = append(all, Argument{Arg: file, InDirectory: true, layers: e.layers})
		}
	}
	if len(all) == 0 {
		return nil, listing, cli.UsageError("%s: the overlays mask every unit of %s; to remove the application, use clusterctl destroy", verb, args[0])
	}
	return all, listing, nil
}

// ShortName is what a unit of the set is called in its directory.
func (e *Environment) ShortName(name unit.Name) unit.Name {
	if e.As == "" {
		return name
	}
	return unit.Name(strings.TrimPrefix(string(name), scope.Name(e.As, "")))
}

// Change returns the units with their new images and names, and with their references tied; see [Tie].
func (e *Environment) Change(verb string, sources []Source) ([]Source, error) {
	sources = Tie(sources)
	as, images := e.As, e.Images
	if e.Compose.IsFound() { // its units have their names already
		as, images = "", e.Compose.byUnit(e.Images)
	}
	if as == "" && len(images) == 0 {
		return sources, nil
	}
	var errs []error
	files := make([]rename.File, len(sources))
	for i, d := range sources {
		if _, err := unit.Parse(string(d.Name), d.Text); err != nil || len(d.Origin.Broken) > 0 {
			errs = append(errs, Check(d, true))
		}
		files[i] = rename.File{Name: d.Name, Text: d.Text, Contents: d.Contents}
	}
	if err := cli.JoinDistinct(errs); err != nil {
		return nil, err
	}
	files, err := rename.Images(images, files)
	if err != nil {
		return nil, cli.UsageError("%s: %v", verb, err)
	}
	if as != "" {
		var problems []rename.Problem
		files, problems = rename.As(e.As, files)
		for _, problem := range problems {
			located := sources[problem.Index].locate(problem.SyntaxError)
			errs = append(errs, cli.Failure(api.ExitUsage, "%v", &located))
		}
	}
	changed := slices.Clone(sources)
	for i, f := range files {
		changed[i].Name, changed[i].Text, changed[i].as = f.Name, f.Text, as
	}
	return changed, cli.JoinDistinct(errs)
}

// Locate names the user's files in an error of the cluster that begins with a unit and a line.
func (e *Environment) Locate(err error, sources map[unit.Name]Source) error {
	problem, ok := errors.AsType[*api.Problem](err)
	if !ok || problem.Exit != api.ExitUsage && problem.Exit != api.ExitRefused {
		return err
	}
	lines := strings.Split(problem.Message, "\n")
	for i, line := range lines {
		lines[i] = e.LocateLine(line, sources)
	}
	located := *problem
	if located.Message = strings.Join(cli.Unique(lines, strings.Clone), "\n"); located.Message == problem.Message {
		return err
	}
	return &located
}

// LocateLine is Locate for one line, such as a note.
func (e *Environment) LocateLine(line string, sources map[unit.Name]Source) string {
	name, rest, _ := strings.Cut(line, ":")
	d, known := sources[unit.Name(name)]
	if template, isInstance := unit.Name(name).Template(); !known && isInstance {
		d, known = sources[template]
	}
	// Without a line, only a renamed unit needs its file's name.
	if !known || e.As == "" && d.made == nil && strings.IndexAny(rest, "0123456789") != 0 {
		return line
	}
	return d.LocateMessage(rest)
}
