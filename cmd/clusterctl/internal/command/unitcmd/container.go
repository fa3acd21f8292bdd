package unitcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/update"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	docker "github.com/clusterd/clusterd/unit/run"
)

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

// NewRun builds the command run.
func NewRun(p *cli.Program) *cobra.Command {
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
	name := flags.String("name", "", "name of the unit; .service may be left out")
	dry := flags.Bool("dry-run", false, "print the unit, warn if the cluster would refuse it, and change nothing")
	replace := flags.Bool("replace", false, "replace an existing unit of this name")
	allow := unitfile.AddAllowUnknown(cmd)
	why := cli.AddMessageFlag(cmd)
	flags.Lookup("message").Usage += "; -m with a size, such as 512m, is docker's --memory"
	wait := await.AddFlags(cmd)
	var given []string
	addContainerFlags(flags, &given)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := docker.ParseSize(*why); err == nil && *why != "" {
			given, *why = append(given, "--memory="+*why), ""
		}
		n, text, notes, err := newUnit(p, cmd, *name, given, args)
		if err != nil {
			return err
		}
		p.Report.Set(runResult{Unit: n, Text: text})
		fmt.Fprint(p.Stdout, text)
		hash := unit.HashOf([]byte(text))
		request := api.Apply{Why: *why, AllowUnknown: *allow, Files: map[unit.Hash][]byte{hash: []byte(text)}, Changes: []api.Change{{Name: n, File: hash, Replace: *replace, Target: "launched"}}}
		if *dry {
			p.Report.Changed(cli.Change{Kind: "unit", Name: string(n), Action: "start"})
			p.NoteAll(notes) // else they come back from the API
			return dryRunContainer(cmd.Context(), p, request, runCheckTimeout)
		}
		if err := wait.Check("run"); err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		if err := checkNameFree(cmd.Context(), client, request.Changes[0]); err != nil {
			return err
		}
		return update.Apply(cmd.Context(), p, client, "start", request, []unit.Name{n}, nil, wait)
	}
	return cmd
}

// checkNameFree refuses a change of run that would replace a unit without --replace.
func checkNameFree(ctx context.Context, client *api.Client, change api.Change) error {
	found, err := cli.Lookup(ctx, client, []unit.Name{change.Name})
	if err != nil {
		return fmt.Errorf("run: %w", err)
	}
	if u := found[change.Name]; u.Known && u.Target != "gone" && u.Hash != change.File && !change.Replace {
		return cli.Failure(api.ExitFailed, "run %s: a unit of this name exists; choose another name, or replace it with --replace; to see it: clusterctl cat %[1]s", change.Name)
	}
	return nil
}

// runCheckTimeout is how long run --dry-run waits for the cluster's checks.
const runCheckTimeout = 3 * time.Second

// dryRunContainer makes the cluster's checks of what run would send. The unit is also printed
// to be saved as a file, so neither a refusal nor a cluster that can't be asked is an error.
func dryRunContainer(ctx context.Context, p *cli.Program, request api.Apply, timeout time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client, err := p.Client()
	connected := err == nil
	if connected {
		if err = checkNameFree(limited, client, request.Changes[0]); err == nil {
			_, err = update.DryRun(limited, client, "run", request)
		}
	}
	switch exit := api.ExitCode(err); {
	case err == nil, ctx.Err() != nil:
		return err
	case !connected, limited.Err() != nil, exit == api.ExitNoAnswer, exit == api.ExitRefused:
		p.Note("clusterctl: note: no cluster has checked the unit: %v", err)
	default:
		p.Note("clusterctl: warning: the cluster would refuse the unit: %v", err)
	}
	return nil
}

// newUnit makes the unit that run is asked for.
func newUnit(p *cli.Program, cmd *cobra.Command, name string, flags, args []string) (n unit.Name, text string, notes []string, err error) {
	if name == "" {
		return "", "", nil, cli.UsageError("run: the unit has no name; give one with --name, as in: clusterctl run --name web nginx")
	}
	if len(args) == 0 {
		return "", "", nil, cli.UsageError("run: no image given; usage: %s", cmd.UseLine())
	}
	n, err = unitdir.UnitOf(name)
	switch {
	case err != nil:
		return "", "", nil, cli.UsageError("run: %v", err)
	case n.Type() != "service" || n.IsTemplate():
		return "", "", nil, cli.UsageError("run: %s can't be the name of a container's unit; give a name such as web", n)
	}
	for i, f := range flags {
		if variable, ok := strings.CutPrefix(f, "--env="); ok && !strings.Contains(variable, "=") {
			flags[i] += "=" + p.Getenv(variable) // as docker: the caller's
		}
	}
	if text, notes, err = container.New(n, args[0], args[1:], flags...); err != nil {
		fmt.Fprint(p.Stderr, text)
		return "", "", nil, cli.UsageError("run: %v", err)
	}
	return n, text, notes, nil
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
