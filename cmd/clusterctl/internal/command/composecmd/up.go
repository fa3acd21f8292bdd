package composecmd

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/workflow"
	"github.com/clusterd/clusterd/registry/api"
)

// waitSecondsMax is the longest --wait-timeout that fits into a time.Duration.
const waitSecondsMax = math.MaxInt64 / uint64(time.Second)

type upOptions struct {
	detach, wait, noDeps, build, recreate, removeOrphans, dryRun, noPrecheck bool

	interrupt *bool

	allowsStatusChange *bool
	pull, why          string
	waitSeconds        uint
	logs               logOptions
	scale              replicaCounts
}

func (c *command) newUp() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "up [SERVICE...]",
		Short: "Create, update and start services",
		Long: `Create, update and start services and those that they depend on, in one release. It works as
clusterctl apply --yes, but all other services stay as they are.

Without -d, it then prints their output until all have ended. Ctrl-C ends only that output.`,
		Example: "  clusterctl compose up -d\n  clusterctl compose up -d --no-deps web",
	}
	o, flags := &upOptions{}, cmd.Flags()
	flags.BoolVarP(&o.detach, "detach", "d", false, "return when the release has ended")
	flags.BoolVar(&o.wait, "wait", false, "as -d, and also wait until the services are healthy")
	flags.UintVar(&o.waitSeconds, "wait-timeout", 0, "how many seconds to wait; 0: no limit")
	flags.BoolVar(&o.noDeps, "no-deps", false, "leave the services that these depend on as they are")
	flags.BoolVar(&o.build, "build", false, "build images even if their files are unchanged")
	flags.StringVar(&o.pull, "pull", "policy", "always: take the images whose tags have moved; policy: as pull_policy says")
	flags.BoolVar(&o.recreate, "force-recreate", false, "also replace the containers that have not changed")
	flags.BoolVar(&o.removeOrphans, "remove-orphans", false, "remove the services that the files no longer have")
	flags.BoolVar(&o.dryRun, "dry-run", false, "print the plan, and exit with 8 if it has changes")
	flags.BoolVar(&o.noPrecheck, "no-precheck", false, "run a migration even if later services seem to lack their images or capacity")
	flags.StringVarP(&o.why, "message", "m", "", "reason for the change, stored with it")
	flags.Var(&o.scale, "scale", "run this many replicas, instead of the number in the file; can be repeated")
	o.interrupt = await.AddInterruptFlag(cmd)
	o.allowsStatusChange = await.AddStatusChangeFlag(cmd)
	o.logs.addFormatFlags(cmd, "")
	ignore(cmd, "yes,y quiet-pull quiet-build menu")
	lack(cmd, "abort-on-container-exit abort-on-container-failure exit-code-from=", "for a service's exit code, use clusterctl compose run --rm SERVICE")
	lack(cmd, "attach= no-attach= attach-dependencies", "use up -d, then clusterctl compose logs -f SERVICE")
	lack(cmd, "no-recreate no-start", "name the services to bring up, or use clusterctl compose start")
	lack(cmd, "always-recreate-deps", "name these services too")
	lack(cmd, "no-build", "an image is built only if the cluster lacks it, or its files have changed")
	lack(cmd, "renew-anon-volumes,V", "remove them with clusterctl volume rm while the service is stopped")
	lack(cmd, "watch,w", "run up again after a change")
	lackTimeout(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !slices.Contains([]string{"always", "policy", "missing"}, o.pull) {
			return cli.UsageError("compose up: --pull %s is not supported; write always, or set the service's pull_policy", o.pull)
		}
		if uint64(o.waitSeconds) > waitSecondsMax {
			return cli.UsageError("compose up: --wait-timeout %d is too long; give 0 for no limit", o.waitSeconds)
		}
		pr, err := c.open(cmd, args...)
		if err != nil {
			return err
		}
		return c.bringUp(cmd.Context(), pr, o)
	}
	return cmd
}

// deployment returns the flags as options of the workflow.
func (o *upOptions) deployment() workflow.Options {
	return workflow.Options{
		Why:               o.why,
		DryRun:            o.dryRun,
		Rebuild:           o.build,
		Pull:              o.pull == "always",
		NoPrecheck:        o.noPrecheck,
		AllowStatusChange: o.allowsStatusChange != nil && *o.allowsStatusChange,
		Interrupt:         o.interrupt != nil && *o.interrupt,
		Wait:              &await.Flags{Timeout: time.Duration(o.waitSeconds) * time.Second},
	}
}

func (c *command) bringUp(ctx context.Context, pr *project, o *upOptions) error {
	if err := pr.checkNames(o.scale.services()); err != nil {
		return err
	}
	pr.request.Scale = o.scale
	services, began := pr.chosen(), time.Now()
	if !o.noDeps {
		services = pr.withDependencies(services)
	}
	pr.request.Build, pr.watchStarts = o.build, true
	pr.RemoveOrphans = pr.RemoveOrphans || o.removeOrphans
	before, err := c.readDeployed(ctx, pr)
	if err != nil {
		return err
	}
	if err := c.up(ctx, pr, services, o.deployment()); err != nil || o.dryRun {
		return err
	}
	now, err := c.readDeployed(ctx, pr)
	if err == nil && o.recreate {
		err = c.recreate(ctx, now, unchanged(before.startable(pr.chosen()), now.startable(pr.chosen())))
	}
	switch {
	case err != nil:
		return err
	case o.wait:
		err = c.awaitHealth(ctx, now, services, began, time.Duration(o.waitSeconds)*time.Second)
		unitreport.Fail(c.p, err)
		return err
	case o.detach:
		return nil
	}
	c.p.Note("clusterctl: note: the services run on after Ctrl-C; to stop them: clusterctl compose stop")
	o.logs.since, o.logs.lines, o.logs.follow = began.Format(time.RFC3339Nano), -1, true
	return c.logs(ctx, now, o.logs)
}

// recreate looks for losses only after the release, which may have mounted the data that was saved.
func (c *command) recreate(ctx context.Context, d *deployed, units []api.Unit) error {
	if err := c.refuseLosses(ctx, d, units); err != nil {
		return err
	}
	return c.change(ctx, unitcmd.NewRecreate, units)
}

// unchanged returns the units that a release has not touched.
func unchanged(before, now []api.Unit) []api.Unit {
	generations := map[string]uint64{}
	for _, u := range before {
		generations[string(u.Name)] = u.Generation
	}
	return slices.DeleteFunc(now, func(u api.Unit) bool { return generations[string(u.Name)] != u.Generation })
}

// up applies these services, with the project's networks and volumes. It asks no question. o has only
// what the user can choose with flags.
func (c *command) up(ctx context.Context, pr *project, services []string, o workflow.Options) error {
	d, err := c.readDeployed(ctx, pr)
	if err != nil {
		return err
	}
	if err := d.followSeparateCopy(ctx); err != nil {
		return err
	}
	s := &workflow.Selection{Services: map[string]bool{}, RemoveOrphans: pr.RemoveOrphans, WatchStarts: pr.watchStarts}
	// A running service of another profile still decides what shares a machine, and what a path becomes.
	request := pr.request
	request.Services = slices.Concat(pr.request.Services, d.services())
	request.Only = services
	for _, service := range pr.Services {
		s.Services[service.Name] = false
	}
	for _, name := range services {
		s.Services[name] = true
	}
	c.warnOfOrphans(d)
	o.Args = pr.Files
	o.Env = &unitfile.Environment{Compose: unitfile.Compose{Request: request, Only: s.Services}}
	o.Selection = s
	o.Yes = true
	o.JobTimeout = api.JobTimeout
	client, err := c.p.Client()
	if err == nil {
		err = workflow.Apply(ctx, c.p, client, o)
	}
	return pr.inComposeTerms(err)
}

func (c *command) warnOfOrphans(d *deployed) {
	if orphans := d.orphans(); len(orphans) > 0 && !d.RemoveOrphans && !d.IgnoreOrphans {
		c.p.Warn("these services stay, though the files no longer have them: " + strings.Join(orphans, ", ") + "; to remove them, add --remove-orphans")
	}
}

// inComposeTerms replaces apply's name and flags in its error.
func (pr *project) inComposeTerms(err error) error {
	problem, ok := errors.AsType[*api.Problem](err)
	if !ok {
		return err
	}
	reworded := *problem
	reworded.Message = strings.NewReplacer("\napply: ", "\n"+pr.prefix, "\napply ", "\n"+pr.prefix,
		": --set ", ": -p ", " or --set ", " or -p ", "give --set ", "give -p ", "--as NAME", "-p NAME").Replace("\n" + err.Error())[1:]
	return &reworded
}
