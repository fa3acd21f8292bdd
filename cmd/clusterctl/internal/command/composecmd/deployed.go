package composecmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// deployed is a project with the units that the cluster has for it.
type deployed struct {
	*project
	client *api.Client
	units  map[string][]api.Unit // by service; under "", networks and other units of the set
}

// onDeployed makes the RunE of a verb whose arguments are services.
func (c *command) onDeployed(run func(context.Context, *deployed) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, services []string) error {
		d, err := c.findDeployed(cmd, services...)
		if err != nil {
			return err
		}
		return run(cmd.Context(), d)
	}
}

// findDeployed needs no files if the project has a name: its services are then the deployed ones.
func (c *command) findDeployed(cmd *cobra.Command, services ...string) (*deployed, error) {
	pr, err := c.find(cmd, services)
	if err != nil {
		return nil, err
	}
	d, err := c.readDeployed(cmd.Context(), pr)
	if err != nil || len(pr.Files) > 0 {
		return d, err
	}
	for _, name := range d.services() {
		pr.Services = append(pr.Services, compose.Service{Name: name, Active: true})
	}
	if len(pr.Services) == 0 && len(d.units) > 0 {
		return nil, api.NoSuchUnit.Errorf("%sthe application %s has units, but no compose service; see clusterctl list-sets", pr.prefix, pr.name)
	}
	if len(pr.Services) == 0 && len(services) > 0 {
		return nil, api.NoSuchUnit.Errorf("%sthe project %s is not deployed; see clusterctl list-sets", pr.prefix, pr.name)
	}
	return d, pr.checkNames(services)
}

func (c *command) readDeployed(ctx context.Context, pr *project) (*deployed, error) {
	client, err := c.p.Client()
	if err != nil {
		return nil, err
	}
	list, err := client.UnitsOfSet(ctx, pr.name)
	if err != nil {
		return nil, fmt.Errorf("%s%w", pr.prefix, err)
	}
	_ = c.p.NoteStale(list.Stale) // logs and exec work without the registry
	d := &deployed{pr, client, map[string][]api.Unit{}}
	for _, u := range list.Units {
		if service := cli.ServiceOf(u); u.Target != api.TargetGone {
			d.units[service] = append(d.units[service], u)
		}
	}
	return d, nil
}

// followSeparateCopy keeps a project that came from apply --as away from the original's volumes and networks.
func (d *deployed) followSeparateCopy(ctx context.Context) error {
	all := d.replicas(d.services()...)
	if len(all) == 0 {
		return d.checkFormerCopy(ctx)
	}
	file, err := d.fileOf(ctx, all[0])
	if err != nil || file.AppliedAs() == "" {
		return err
	}
	d.request.Separate = true
	for i, v := range d.Volumes {
		if !v.Foreign {
			d.Volumes[i].Name = d.separateName(v)
		}
	}
	return nil
}

func (d *deployed) separateName(v compose.Volume) string {
	return d.name + "_" + strings.TrimPrefix(v.Name, d.name+"_")
}

// checkFormerCopy refuses the name of a separate copy of which only volumes are left. It would mount or
// delete those of the original.
func (d *deployed) checkFormerCopy(ctx context.Context) error {
	originals := map[string]string{}
	for _, v := range d.Volumes {
		if !v.Foreign {
			originals[d.separateName(v)] = v.Name
		}
	}
	for _, v := range d.Volumes {
		delete(originals, v.Name)
	}
	if !d.Renamed || len(originals) == 0 {
		return nil
	}
	list, err := d.client.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	for _, v := range list.Volumes {
		if original := originals[v.Name]; original != "" {
			return api.Refused("%s%s seems to have been a separate copy, but it would now take the volume %s instead of its own; "+
				"bring it back with clusterctl apply --as %[2]s, or delete its data: clusterctl volume rm %[4]s", d.prefix, d.name, original, v.Name)
		}
	}
	return nil
}

// services returns those that have units, sorted.
func (d *deployed) services() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.units)), func(name string) bool { return name == "" })
}

// orphans returns the services that the files no longer have.
func (d *deployed) orphans() []string {
	return slices.DeleteFunc(d.services(), func(name string) bool { return d.service(name) != nil })
}

func (d *deployed) unitsOf(services []string) (all []api.Unit) {
	for _, name := range services {
		all = append(all, d.units[name]...)
	}
	return all
}

func unitNames(units []api.Unit) []string {
	return output.Map(units, func(u api.Unit) string { return string(u.Name) })
}

// replica is what docker calls a container: a unit on one machine.
type replica struct {
	api.Unit
	service string
	index   int
	on      api.UnitState // zero: it is on no machine
}

// replicas returns those of the services, in the order of their numbers. A global service has one
// for each machine.
func (d *deployed) replicas(services ...string) (all []replica) {
	for _, service := range services {
		var own []replica
		for _, u := range d.units[service] {
			if u.Name.IsTemplate() || u.Name.Type() != "service" {
				continue
			}
			states := slices.DeleteFunc(slices.Clone(u.States), func(s api.UnitState) bool { return s.Assigned == "" || s.Assigned == api.TargetGone })
			if len(states) == 0 {
				states = []api.UnitState{{}}
			}
			for i, s := range states {
				own = append(own, replica{u, service, cmp.Or(d.number(service, u.Name), i+1), s})
			}
		}
		slices.SortStableFunc(own, func(a, b replica) int { return a.index - b.index })
		all = append(all, own...)
	}
	return all
}

// number is the N of PROJECT-SERVICE@N or PROJECT-SERVICE-N; 0: the name has none.
func (d *deployed) number(service string, name unit.Name) int {
	rest := string(name)[len(d.name+"-"+service):]
	n, _ := strconv.Atoi(strings.TrimLeft(strings.TrimSuffix(rest, ".service"), "@-"))
	return n
}

// state is docker's word for it, or pending, or unknown.
func (r replica) state() string {
	switch s := r.on; {
	case s.Active == api.Unknown:
		return "unknown"
	case strings.HasPrefix(s.Sub, "auto-restart"):
		return "restarting"
	case slices.Contains([]string{"active", "activating", "reloading", "deactivating"}, s.Active) && s.Sub != "exited":
		return "running"
	case r.Target == api.TargetLaunched && !r.Finished && s.Done < max(s.Generation, 1):
		return "pending"
	case s.Reported, r.Finished:
		return "exited"
	}
	return "created"
}

func (r replica) isStopped() bool { return r.state() == "exited" || r.state() == "created" }

// leftOut explains the first of the services that no up creates; it is empty if there is none.
func (d *deployed) leftOut(services ...string) string {
	for _, name := range services {
		if s := d.service(name); s != nil && s.LeftOut && len(d.units[name]) == 0 {
			return "the service " + name + " is left out, since it needs docker's socket; for what replaces it, see clusterctl compose up --dry-run " + name
		}
	}
	return ""
}

// running returns the service's running replicas; with an index, only that one.
func (d *deployed) running(service string, index int) ([]replica, error) {
	if why := d.leftOut(service); why != "" {
		return nil, cli.Failure(api.ExitInactive, "%s%s", d.prefix, why)
	}
	all := d.replicas(service)
	found := slices.DeleteFunc(slices.Clone(all), func(r replica) bool { return index != 0 && r.index != index })
	if len(found) == 0 && len(all) > 0 {
		return nil, api.NoSuchUnit.Errorf("%sthe service %s has no replica %d; see clusterctl compose ps -a", d.prefix, service, index)
	}
	if found = slices.DeleteFunc(found, func(r replica) bool { return r.state() != "running" }); len(found) == 0 {
		return nil, cli.Failure(api.ExitInactive, "%sthe service %s is not running; start it with clusterctl compose up -d %[2]s, or reach its volumes with clusterctl compose run --rm --no-deps --entrypoint sh %[2]s", d.prefix, service)
	}
	return found, nil
}

// poll reads the project's units each second, until look is done. Without an answer, look gets the last one.
func (c *command) poll(ctx context.Context, d *deployed, look func(*deployed) (done bool, err error)) error {
	for ; ctx.Err() == nil; backoff.Sleep(ctx, time.Second) {
		if now, err := c.readDeployed(ctx, d.project); err == nil {
			d = now
		} else if api.ExitCode(err) != api.ExitNoAnswer {
			return err
		}
		if done, err := look(d); done {
			return err
		}
	}
	return ctx.Err()
}
