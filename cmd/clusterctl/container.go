package main

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	docker "github.com/clusterd/clusterd/unit/run"
)

// unitOfFile is the unit that a file of that name makes: web.container makes
// web.service.
func unitOfFile(base string) (unit.Name, error) { return unitdir.UnitOf(base) }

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

// isFileOf says whether a file is the unit's own, not its template's.
func isFileOf(file string, name unit.Name) bool {
	own, err := unitOfFile(filepath.Base(file))
	return err == nil && own == name
}

// separate takes a joined error apart.
func separate(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return joined.Unwrap()
	}
	return []error{err}
}

// renderedText is what systemd gets for a unit file.
func renderedText(name unit.Name, src []byte) ([]byte, error) {
	l, err := container.Load(name, src)
	if err != nil {
		return nil, failure(api.ExitFailed, "%v", err)
	}
	return l.Text, nil
}

func newConvert(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "convert -- docker run [FLAG...] IMAGE [COMMAND...]",
		Short: "Turn a docker run or podman run command line into a unit",
		Long: `Turn a docker run or podman run command line into a unit with a [Container] section, and
print it. The command line may be given as words or as one argument in quotes. Notes on
standard error say what was left out. Nothing is sent to the cluster.`,
		Example: `  clusterctl convert -- docker run -d --name web --net host nginx > web.container
  clusterctl convert 'docker run -d --restart always --name web --net host nginx'`,
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return usageError("convert: no command line given; use it as: %s", cmd.UseLine())
		}
		return nil
	}
	cmd.Flags().SetInterspersed(false)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		text, notes, err := container.Convert(args)
		fmt.Fprint(p.stdout, text)
		p.notes(notes)
		if err != nil {
			return failure(api.ExitUsage, "%v", err)
		}
		return nil
	}
	return cmd
}

// addContainerFlags adds the flags of docker run and keeps what they say in given, in
// docker's words. The help lists those that are useful in a unit; the others are left
// out of the unit, or refused, with a short reason.
func addContainerFlags(flags *pflag.FlagSet, given *[]string) {
	for i := range docker.Flags {
		f := &docker.Flags[i]
		for _, name := range []string{f.Name, f.Also} {
			if name == "" || flags.Lookup(name) != nil || f.Name == "rootfs" || f.Name == "explain" {
				continue
			}
			short := ""
			if f.Short != 0 && f.Short != 'h' && flags.ShorthandLookup(string(f.Short)) == nil { // -h is help
				short = string(f.Short)
			}
			added := flags.VarPF(&collect{f, given}, name, short, f.About)
			added.Hidden = f.About == "" || f.Left != "" || name == f.Also
			if f.Value == "" {
				added.NoOptDefVal = "true"
			}
		}
	}
}

func newRun(p *program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "run --name UNIT [FLAG...] IMAGE [COMMAND...]",
		Short: "Make a unit that runs a command in a container, and start it",
		Long: `Make a unit that runs a command in a container, show it, start it, and wait until it
runs. After that it is a unit like any other: clusterctl cat, stop, start, destroy.

Flags before the image are docker's. What follows the image belongs to the command.`,
		Example: `  clusterctl run --name hello busybox sh -c "while true; do echo Hello; sleep 1; done"
  clusterctl run --name web --network host --restart always --memory 512m nginx
  clusterctl run --name web --dry-run nginx > web.container`,
	}
	flags := cmd.Flags()
	flags.SetInterspersed(false)
	name := flags.String("name", "", "what the unit is called; .service may be left out")
	dry := flags.Bool("dry-run", false, "print the unit, warn if the cluster would refuse it, and change nothing")
	replace := flags.Bool("replace", false, "let it take the place of the unit of this name")
	allow := addAllowUnknown(cmd)
	why := addWhy(cmd)
	flags.Lookup("message").Usage += "; -m with a size, such as 512m, is docker's --memory"
	wait := addWaitFlags(cmd)
	var given []string
	addContainerFlags(flags, &given)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := docker.ParseSize(*why); err == nil && *why != "" {
			given, *why = append(given, "--memory="+*why), ""
		}
		n, text, notes, err := p.newUnit(cmd, *name, given, args)
		if err != nil {
			return err
		}
		fmt.Fprint(p.stdout, text)
		hash := unit.HashOf([]byte(text))
		request := api.Apply{Why: *why, AllowUnknown: *allow, Files: map[unit.Hash][]byte{hash: []byte(text)}, Changes: []api.Change{{Name: n, File: hash, Replace: *replace, Target: "launched"}}}
		if *dry {
			p.notes(notes) // else they come back from the API
			return p.dryRunContainer(cmd.Context(), request, runCheckPatience)
		}
		if err := wait.check("run"); err != nil {
			return err
		}
		client, err := p.client()
		if err != nil {
			return err
		}
		defer client.Close()
		if err := checkNameFree(cmd.Context(), client, request.Changes[0]); err != nil {
			return err
		}
		return p.apply(cmd.Context(), client, "start", request, []unit.Name{n}, nil, wait)
	}
	return cmd
}

// checkNameFree refuses a change of run that would replace a unit without --replace.
func checkNameFree(ctx context.Context, client *api.Client, change api.Change) error {
	found, err := lookup(ctx, client, []unit.Name{change.Name})
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	if u := found[change.Name]; u.Known && u.Target != "gone" && u.Hash != change.File && !change.Replace {
		return failure(api.ExitFailed, "run %s: a unit of this name exists; choose another name, or replace it with --replace; to look at it: clusterctl cat %[1]s", change.Name)
	}
	return nil
}

// runCheckPatience is how long run --dry-run waits for the cluster's checks.
const runCheckPatience = 3 * time.Second

// dryRunContainer makes the cluster's checks of what run would send. The unit is also printed
// to be saved as a file, so neither a refusal nor a cluster that can't be asked is an error.
func (p *program) dryRunContainer(ctx context.Context, request api.Apply, patience time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	client, err := p.client()
	connected := err == nil
	if connected {
		defer client.Close()
		if err = checkNameFree(limited, client, request.Changes[0]); err == nil {
			_, err = p.dryRun(limited, client, "run", request)
		}
	}
	switch exit := api.ExitCode(err); {
	case err == nil, ctx.Err() != nil:
		return err
	case !connected, limited.Err() != nil, exit == api.ExitNoAnswer, exit == api.ExitRefused:
		p.note("clusterctl: note: no cluster has checked the unit: %v", err)
	default:
		p.note("clusterctl: warning: the cluster would refuse the unit: %v", err)
	}
	return nil
}

// newUnit makes the unit that run is asked for.
func (p *program) newUnit(cmd *cobra.Command, name string, flags, args []string) (n unit.Name, text string, notes []string, err error) {
	if name == "" {
		return "", "", nil, usageError("run: the unit has no name; give one with --name, as in: clusterctl run --name web nginx")
	}
	if len(args) == 0 {
		return "", "", nil, usageError("run: no image given; use it as: %s", cmd.UseLine())
	}
	n, err = unitOfFile(name)
	switch {
	case err != nil:
		return "", "", nil, usageError("run: %v", err)
	case n.Type() != "service" || n.IsTemplate():
		return "", "", nil, usageError("run: %s can't be the name of a container's unit; give a name such as web", n)
	}
	for i, f := range flags {
		if variable, ok := strings.CutPrefix(f, "--env="); ok && !strings.Contains(variable, "=") {
			flags[i] += "=" + p.getenv(variable) // as docker: the caller's
		}
	}
	if text, notes, err = container.New(n, args[0], args[1:], flags...); err != nil {
		fmt.Fprint(p.stderr, text)
		return "", "", nil, usageError("run: %v", err)
	}
	return n, text, notes, nil
}

func (p *program) notes(notes []string) {
	for _, n := range notes {
		p.note("clusterctl: note: %s", n)
	}
}

// collect hands a flag over as it was given.
type collect struct {
	flag  *docker.Flag
	given *[]string
}

func (c *collect) String() string { return "" }
func (c *collect) Type() string   { return cmp.Or(c.flag.Value, "bool") }
func (c *collect) Set(value string) error {
	*c.given = append(*c.given, "--"+c.flag.Name+"="+value)
	return nil
}
