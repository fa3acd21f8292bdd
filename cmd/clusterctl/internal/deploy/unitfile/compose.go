package unitfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing/fstest"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/container"
)

// Compose is the part of a command that reads compose files.
type Compose struct {
	// Project is nil unless the arguments are compose files.
	Project *compose.Project
	Request compose.Request
	// Only limits the project to some services; nil: it has all.
	Only map[string]bool

	declarationsFile string
}

// AddFlags adds --profile and --env-file.
func (c *Compose) AddFlags(cmd *cobra.Command) {
	cmd.Flags().StringArrayVar(&c.Request.Profiles, "profile", nil, "also run the services of this profile of a compose file; can be repeated")
	cmd.Flags().StringArrayVar(&c.Request.EnvFiles, "env-file", nil, "read a compose file's variables from this file instead of .env; can be repeated")
}

// IsFound says whether the arguments are compose files.
func (c *Compose) IsFound() bool { return len(c.Request.Files) > 0 }

// Find looks for compose files among the arguments. A set, or the name of a separate copy,
// replaces the project's own name.
func (c *Compose) Find(p *cli.Program, verb string, args []string, set, as string) error {
	if last := len(args) - 1; verb == "apply" && last > 0 && isWord(args[last]) && IsCompose(args[0]) {
		return cli.UsageError("apply: %s is no file, and apply deploys a whole project; for one service, use clusterctl compose up -d %[1]s", args[last])
	}
	found, err := compose.Find(args, set+as != "")
	if err != nil {
		return cli.UsageError("%s: %v", verb, err)
	}
	for _, note := range found.Notes {
		p.Note("clusterctl: note: %s", note)
	}
	if len(found.Files) == 0 && len(c.Request.Profiles)+len(c.Request.EnvFiles) > 0 {
		return cli.UsageError("%s: --profile and --env-file are for compose files, and none is read; take them out", verb)
	}
	c.Request.IsDirectory = !slices.ContainsFunc(args, compose.IsFile)
	if c.Request.Files, c.Request.Name, c.Request.Separate = found.Files, cmp.Or(as, set), as != ""; len(c.Request.EnvFiles) == 0 {
		c.Request.EnvFiles = found.EnvFiles
	}
	return nil
}

// Read converts the files that Find has found.
func (c *Compose) Read(ctx context.Context) (err error) {
	if c.declarationsFile != "" && c.Request.Declared == nil {
		if c.Request.Declared, err = readDeclarations(c.declarationsFile); err != nil {
			return cli.UsageError("read --declarations %s: %v", c.declarationsFile, err)
		}
	}
	c.Project, err = compose.Read(ctx, c.Request)
	if err == nil && c.Only != nil {
		c.Project.Limit(c.Only)
	}
	return err
}

// Report prints the project's warnings, and returns its errors.
func (c *Compose) Report(p *cli.Program) error {
	p.WarnEach(c.Project.Warnings)
	if len(c.Project.Errors) > 0 {
		return cli.Failure(api.ExitUsage, "%s", strings.Join(c.Project.Errors, "\n"))
	}
	return nil
}

// Sources returns the project's units, with the files that they bundle.
func (c *Compose) Sources() (sources []Source, err error) {
	files := fstest.MapFS{}
	for _, f := range c.Project.Files {
		files[f.Path] = &fstest.MapFile{Data: f.Content, Mode: f.Mode}
	}
	for i := range c.Project.Units {
		u := &c.Project.Units[i]
		d := Source{Arg: u.File, File: u.At(0).String(), Text: u.Text, InDirectory: true, made: &made{u, c.Request.Files[0], files}}
		if d.Name, err = unitdir.UnitOf(u.File); err == nil {
			err = d.withFiles()
		}
		if err != nil {
			return nil, cli.UsageError("%s: %v", d.File, err)
		}
		sources = append(sources, d)
	}
	return sources, nil
}

// made is the origin of a unit that a compose file has made.
type made struct {
	*compose.Unit
	composeFile string
	files       fs.FS
}

// fileName is the path of the unit's file, or the name that convert would give it.
func (d Source) fileName() string {
	if d.made != nil {
		return d.made.File
	}
	return d.File
}

// withoutKey takes the key of a unit from the beginning of a problem: the compose file's key is in its place.
func withoutKey(what string) string {
	key, rest, found := strings.Cut(what, "=")
	if !found || key == "" || key[0] < 'A' || key[0] > 'Z' || strings.ContainsAny(key, " ./") {
		return what
	}
	if rest = strings.TrimPrefix(rest, ": "); strings.HasPrefix(rest, " ") {
		return "it" + rest
	}
	return rest
}

// byUnit replaces the services among the keys by one of their units.
func (c *Compose) byUnit(byService map[string]string) map[string]string {
	all := map[string]string{}
	for key, value := range byService {
		if i := slices.IndexFunc(c.Project.Units, func(u compose.Unit) bool { return u.Service == key && strings.HasSuffix(u.File, container.Suffix) }); i >= 0 {
			key = c.Project.Units[i].File
		}
		all[key] = value
	}
	return all
}

// IsCompose says whether an argument is a compose file, or a directory that stands for one.
func IsCompose(arg string) bool {
	found, _ := compose.Find([]string{arg}, false)
	return len(found.Files) > 0 && (exists(arg) || !strings.Contains(arg, " "))
}

// refuseCompose is the error for a compose file in a command that takes single units.
func refuseCompose(verb, arg string) error {
	return cli.UsageError("%s %s: a compose project is deployed as a whole; use clusterctl apply %[2]s, or see its plan with --dry-run", verb, arg)
}

// isWord says that an argument can only be a name.
func isWord(arg string) bool { return arg != "-" && !strings.ContainsAny(arg, "./") && !exists(arg) }

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// PrintDecisions prints what has become of a project's paths, labels and variables.
func (c *Compose) PrintDecisions(p *cli.Program, out io.Writer) {
	if c.Project == nil {
		return
	}
	byKind := func(a, b compose.Decision) int { return cmp.Compare(a.Kind, b.Kind) }
	for _, d := range slices.SortedStableFunc(slices.Values(c.Project.Plan), byKind) {
		fmt.Fprintf(out, "%-9s %s\n", d.Kind, p.Project.AddToHints(d.Text))
	}
}
