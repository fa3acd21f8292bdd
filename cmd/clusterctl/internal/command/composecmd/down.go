package composecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

func (c *command) newDown() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "down [SERVICE...]",
		Short: "Stop and remove services",
		Long: `Stop and remove services, and those that depend on them. With the last service, the rest of the
project's application goes. Secrets stay.

With -v, their named and anonymous volumes are deleted, with all copies and snapshots. A volume
that has backups gets a last one first; if that fails, the services are only stopped. External
volumes, paths such as ./data, and volumes that another unit has used stay.

The command asks only if it would end backups, a standby or an access rule; see clusterctl help
releases. A project that came from another directory is refused, unless -p names it.`,
		Example: "  clusterctl compose down\n  clusterctl compose down -v --dry-run",
	}
	volumes := cmd.Flags().BoolP("volumes", "v", false, "also delete their named and anonymous volumes")
	allowNoBackup := cli.AddAllowNoBackup(cmd)
	orphans := cmd.Flags().Bool("remove-orphans", false, "also remove the services that the files no longer have")
	dry := cmd.Flags().Bool("dry-run", false, "print what would be removed")
	interrupt := await.AddInterruptFlag(cmd)
	lack(cmd, "rmi=", "machines remove unused images themselves; for a built one, use clusterctl image rm")
	lackTimeout(cmd)
	cmd.RunE = c.onDeployed(func(ctx context.Context, d *deployed) error {
		if *volumes && len(d.Files) == 0 {
			return cli.UsageError("compose down: only the compose file says which volumes are external, so -v needs it; go to the project's directory, or add -f FILE")
		}
		if err := d.checkOrigin(ctx); err != nil {
			return err
		}
		if err := d.checkRepository(ctx); err != nil {
			return err
		}
		if !*dry && !*interrupt {
			var err error
			if d, err = c.afterReleases(ctx, d); err != nil {
				return err
			}
		}
		if *volumes {
			if err := d.followSeparateCopy(ctx); err != nil {
				return err
			}
		}
		services := d.withDependents(d.chosen(), func(s *compose.Service) []string { return s.DependsOn })
		if d.RemoveOrphans = d.RemoveOrphans || *orphans; d.RemoveOrphans {
			services = append(services, d.orphans()...)
		}
		c.warnOfOrphans(d)
		removal := volumeRemoval{isAsked: *volumes, allowNoBackup: *allowNoBackup}
		if err := c.protect(ctx, d, services, removal, *dry); err != nil {
			return err
		}
		err := c.destroy(ctx, d, services, *dry)
		if err == nil && *volumes {
			err = c.removeVolumes(ctx, d, services, removal, *dry)
		}
		if !*dry { // an earlier stage may have recorded a good outcome
			unitreport.Fail(c.p, err)
		}
		return err
	})
	return cmd
}

// afterReleases waits for the project's releases, and returns the project as they have left it.
func (c *command) afterReleases(ctx context.Context, d *deployed) (*deployed, error) {
	if err := new(await.Flags).Releases(ctx, c.p, d.client, "compose down", d.name); err != nil {
		return nil, err
	}
	return c.readDeployed(ctx, d.project)
}

// checkOrigin refuses files that only share their name with the deployed project, as up does. Under
// docker such a namesake is on the user's own computer; here it may be a colleague's.
func (d *deployed) checkOrigin(ctx context.Context) error {
	if len(d.Files) == 0 || d.request.Name != "" {
		return nil
	}
	set, err := api.SetCall.At(d.name).Do(ctx, d.client, api.None{})
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	why, from := "", set.Latest().ComposeFile
	hasOthers := len(d.orphans()) > 0 || from == "" && len(d.units) > 0
	switch {
	case from != "" && from != compose.Identity(d.Files[0]):
		why = "came from " + from
	case hasOthers && len(d.unitsOf(d.serviceNames())) == 0:
		why = "has none of these services"
	default:
		return nil
	}
	return api.Refused("%sthe project %s in the cluster %s, so it may be another one; if you mean it, name it: clusterctl compose -p %[2]s", d.prefix, d.name, why)
}

// destroy removes services, those first that depend on others.
func (c *command) destroy(ctx context.Context, d *deployed, services []string, dry bool) error {
	staying := slices.DeleteFunc(d.services(), func(name string) bool { return slices.Contains(services, name) })
	if len(staying) > 0 && len(d.request.Services) == 0 {
		c.p.Note("clusterctl: note: the project still has %s; to remove all: clusterctl compose -p %s --profile '*' down --remove-orphans", strings.Join(staying, ", "), d.name)
	}
	whole := len(staying) == 0 && len(d.units) > 0 && len(d.request.Services) == 0
	unitreport.PlanOf(c.p).Set = d.name
	stages := d.stages(services)
	if whole {
		stages[0] = append(stages[0], "")
	}
	for i, stage := range slices.Backward(stages) {
		var err error
		if !dry {
			err = c.stop(ctx, d, d.withPreStop(stage)) // their journals are read while the units exist
		}
		switch units := d.unitsOf(stage); {
		case err != nil:
		case dry:
			c.reportDestroyed(units)
			for _, u := range units {
				fmt.Fprintf(c.p.Stdout, "Unit %s would be destroyed\n", u.Name)
			}
		case !whole:
			err = c.change(ctx, unitcmd.NewDestroy, units)
		case i > 0:
			err = c.change(ctx, unitcmd.NewStop, slices.DeleteFunc(units, func(u api.Unit) bool { return u.Target != api.TargetLaunched }))
		default: // this also ends a release that is under way
			err = c.destroySet(ctx, d)
		}
		if err != nil {
			return err
		}
	}
	if !dry && len(unitreport.PlanOf(c.p).Units) == 0 {
		unitreport.ConcludeUnchanged(c.p)
	}
	return nil
}

// reportDestroyed adds units to the plan and the changes of the report.
func (c *command) reportDestroyed(units []api.Unit) {
	plan := unitreport.PlanOf(c.p)
	for _, u := range units {
		plan.Units = append(plan.Units, unitreport.Step{Unit: u.Name, Action: unitreport.Destroy})
	}
	unitreport.RecordChanges(c.p)
}

// destroySet is destroy --set without its list of the volumes that stay, which -v would contradict.
func (c *command) destroySet(ctx context.Context, d *deployed) error {
	set, err := api.DestroySetCall.At(d.name).Do(ctx, d.client, api.None{})
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	c.reportDestroyed(set.Units)
	err = new(await.Flags).Wait(ctx, c.p, d.client, "destroy", output.Map(set.Units, func(u api.Unit) deploy.Goal {
		return deploy.Goal{Verb: deploy.VerbDestroy, Name: u.Name, Generation: u.Generation}
	})...)
	unitreport.Conclude(c.p, true, err)
	return err
}

// removeVolumes deletes the volumes of services that were just removed. One that fails does not keep the others.
func (c *command) removeVolumes(
	ctx context.Context, d *deployed, services []string, removal volumeRemoval, dry bool,
) error {
	result := &keptResult{KeptVolumes: []string{}}
	c.p.Report.Set(result)
	stays := func(line, volume string, details ...any) {
		result.KeptVolumes = append(result.KeptVolumes, volume)
		fmt.Fprintf(c.p.Stdout, line, append([]any{volume}, details...)...)
	}
	return d.eachOwnVolume(ctx, services, stays, func(v api.Volume) error {
		done := "would be removed"
		if !dry {
			call := rpc.Of(api.RemoveVolumeCall.At(v.Name).With("machine", string(v.Machine)))
			if err := rpc.Send(ctx, d.client, volumecalls.WaivingBackup(call, removal.allowNoBackup), api.None{}); err != nil {
				return err
			}
			done = "removed"
		}
		c.p.Report.Changed(cli.Change{Kind: "volume", Name: v.Name, Action: "remove", Machine: v.Called()})
		fmt.Fprintf(c.p.Stdout, "Volume %s %s from %s\n", v.Name, done, v.Called())
		return nil
	})
}

// eachOwnVolume calls do for each volume that goes with the services, and stays with a line for each other one.
func (d *deployed) eachOwnVolume(
	ctx context.Context, services []string,
	stays func(line, volume string, details ...any), do func(api.Volume) error,
) error {
	list, err := d.client.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	removed := unitNames(d.unitsOf(services))
	remaining := sync.OnceValues(func() (map[string][]unit.Name, error) { return d.remainingUsers(ctx, removed) })
	var errs []error
	for _, v := range list.Volumes {
		if v.SetAside || !d.ownsVolume(services, v.Name) {
			if strings.HasPrefix(v.Name, d.name+"_path.") && len(d.request.Services) == 0 {
				stays("Volume %s stays, as its directory would; to delete its data: clusterctl volume rm %[1]s\n", v.Name)
			}
			continue
		}
		mounting, err := remaining()
		if err != nil {
			return fmt.Errorf("%sno volume was deleted: %w", d.prefix, err)
		}
		found, err := cli.Lookup(ctx, d.client, v.Units)
		users := slices.DeleteFunc(slices.Clone(v.Units), func(name unit.Name) bool { return !found[name].Known || slices.Contains(removed, string(name)) })
		switch doubt := d.otherOwner(v.Name, list.Volumes); {
		case err != nil:
		case v.Owner != "" && v.Owner != d.name:
			stays("Volume %s stays, since it belongs to the application %s; to delete its data: clusterctl volume rm %[1]s\n", v.Name, v.Owner)
		case len(users) > 0:
			stays("Volume %s stays, since %s has used it too\n", v.Name, phrase.Join(users, ", "))
		case len(mounting[v.Name]) > 0:
			stays("Volume %s stays, since %s mounts it too\n", v.Name, mounting[v.Name][0])
		case doubt != "":
			stays("Volume %s stays, since %s; to delete its data: clusterctl volume rm %[1]s\n", v.Name, doubt)
		default:
			err = do(v)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s%w", d.prefix, err))
		}
	}
	return errors.Join(errs...)
}

// ownsVolume says whether docker's down -v of these services would delete a volume.
func (d *deployed) ownsVolume(services []string, volume string) bool {
	mounts := func(names []string, key string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return d.service(name) != nil && slices.Contains(d.service(name).Volumes, key) })
	}
	staying := slices.DeleteFunc(d.services(), func(name string) bool { return slices.Contains(services, name) })
	owned := false
	for _, v := range d.Volumes {
		if v.Name != volume {
			continue
		}
		if v.Foreign || mounts(staying, v.Key) {
			return false
		}
		owned = owned || mounts(services, v.Key)
	}
	if of := implicit.Unit(volume); of != "" {
		return slices.ContainsFunc(services, func(service string) bool {
			ending, is := strings.CutPrefix(of, d.name+"-"+service)
			return is && afterService().MatchString(ending)
		})
	}
	rest, anonymous := strings.CutPrefix(volume, compose.ServiceVolumes(d.name))
	if !anonymous {
		return owned
	}
	owner := "" // names have dots too, so the longest one counts
	for _, name := range append(d.serviceNames(), d.orphans()...) {
		if strings.HasPrefix(rest, name+".") && len(name) > len(owner) {
			owner = name
		}
	}
	return slices.Contains(services, owner)
}
