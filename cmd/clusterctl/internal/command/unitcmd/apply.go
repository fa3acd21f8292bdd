package unitcmd

import (
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/workflow"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
)

// NewApply builds the command apply.
func NewApply(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "apply DIRECTORY|FILE|-...",
		Short: "Make the cluster match a directory of unit files, or a compose file",
		Long: `Make the cluster match a directory of unit files. New units are started, changed
ones restarted, and those whose file is gone are destroyed. First the command shows
what it would do, and asks.

All changes of an application are one release: units change in the order of After=, and if one
fails, all get back what they had. The cluster finishes a release by itself. A later one
waits for its turn. See clusterctl help releases.

Units remember the application they belong to. Its name is that of the directory, or the one
that --set gives. Units of another application are refused. Unless --set names the application, so
is a directory that shares no unit with it, and any change from another git repository or
directory than the application came from. Single unit files destroy nothing, unless --set is
given.

With --as, the directory runs as a separate copy, such as staging: its units, volumes,
networks and secrets get that name as a prefix. Further directories are overlays, which
are read on top of the first. With --lifetime, the cluster purges a new copy with its data
when it has not been applied for that long. See clusterctl help sets.

A unit that a timer, socket or path among the files starts is not started directly, and
neither is one in OnFailure= or OnSuccess= of a file, unless it has WantedBy=. A template
is only submitted, unless it has Instances=.

A compose file, or a directory with a compose.yaml and no units, is an application that is named
after its project: services that it lacks are destroyed. A file of another name is refused
for that application, unless --set names it. See clusterctl help compose.

The image of a .build file is built here, with docker, podman or buildah, and pushed into
the application, unless the cluster has it from the same files. Units get the latest push of
their images, and with --pull the images that their tags stand for now.

With -, files come from standard input, each after a line such as "# web.service", as
systemctl cat writes them.`,
		Example: `  clusterctl apply ./shop
  clusterctl apply compose.yaml
  clusterctl apply --dry-run ./shop     exits 8 when there would be changes
  clusterctl apply --yes -m "release 7" ./shop
  clusterctl apply --as shop-staging --image web=registry.example/shop:1.4.2 ./shop ./staging
  clusterctl apply --as pr-42 --lifetime 72h ./shop`,
	}
	var o workflow.Options
	flags := cmd.Flags()
	set := flags.String("set", "", "name of the application (default: the directory's name)")
	o.Env = unitfile.AddEnvironment(cmd)
	flags.BoolVarP(&o.Yes, "yes", "y", false, "don't ask")
	flags.BoolVar(&o.DryRun, "dry-run", false, "show what would be done, and change nothing")
	flags.BoolVar(&o.Rebuild, "rebuild", false, "build the images of .build files, even if their files are unchanged")
	flags.BoolVar(&o.Pull, "pull", false, "look up the tags of images, and update the units whose tags have moved")
	flags.BoolVar(&o.NoPrecheck, "no-precheck", false, "run a migration even if later units seem to lack their images or capacity")
	flags.DurationVar(&o.JobTimeout, "job-timeout", api.JobTimeout, "how long a job that other units come after may run")
	flags.BoolVar(&o.AllowNoSnapshot, "allow-no-snapshot", false, "begin the release even if a snapshot of its volumes fails")
	lifetime := flags.String("lifetime", "", "with --as: purge the application this long after its last apply, such as 72h or 7d; none: never")
	interrupt := await.AddInterruptFlag(cmd)
	statusChange := await.AddStatusChangeFlag(cmd)
	allow := unitfile.AddAllowUnknown(cmd)
	why := cli.AddMessageFlag(cmd)
	stdin := unitfile.AddName(cmd)
	o.Wait = await.AddFlags(cmd)
	cmd.Args = cli.ArgsAtLeast(1, "no directory given")
	cmd.RunE = o.Wait.Checked("apply", func(cmd *cobra.Command, args []string) (err error) {
		o.Args = args
		o.StdinName = *stdin
		o.Why = *why
		o.Interrupt = *interrupt
		o.AllowStatusChange = *statusChange
		o.AllowUnknown = *allow
		if err := unitfile.CheckName("apply", *stdin, args); err != nil {
			return err
		}
		if err := o.Env.Check(p, cmd, *set, args); err != nil {
			return err
		}
		o.Target, err = workflow.ChooseTarget(o.Env, *set, args)
		if err != nil {
			return err
		}
		o.Lifetime, err = parseLifetime(cmd, *lifetime, o.Env.As)
		if err != nil {
			return err
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		return workflow.Apply(cmd.Context(), p, client, o)
	})
	return cmd
}

// parseLifetime reads --lifetime. as is the value of --as.
func parseLifetime(cmd *cobra.Command, text, as string) (asked appcalls.LifetimeChange, _ error) {
	if !cmd.Flags().Changed("lifetime") {
		return asked, nil
	}
	if as == "" {
		return asked, cli.UsageError("apply: --lifetime is only for a separate copy; add --as NAME")
	}
	if text == "none" {
		return appcalls.LifetimeChange{Remove: true}, nil
	}
	length, isSpan := unit.ParseSpan(text, 0) // a number without a unit is refused
	if !isSpan || length < appcalls.LifetimeMin || length > appcalls.LifetimeMax {
		return asked, cli.UsageError("apply: --lifetime %q is not a time from 1s to %dd; write for example 72h or 7d, or none",
			text, appcalls.LifetimeDaysMax)
	}
	return appcalls.LifetimeChange{Length: length}, nil
}
