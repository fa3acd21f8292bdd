package composecmd

import (
	"context"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/unitcmd"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/registry/api"
)

func (c *command) newStart() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "start [SERVICE...]",
		Short:   "Start stopped services, after those that they depend on",
		Example: "  clusterctl compose start web",
		RunE: c.onDeployed(func(ctx context.Context, d *deployed) error {
			return c.launch(ctx, d, unitcmd.NewStart, d.withDependencies(d.chosen()))
		}),
	}
	lack(cmd, "wait wait-timeout=", "use clusterctl compose up --wait")
	return cmd
}

func (c *command) newRestart() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "restart [SERVICE...]",
		Short:   "Restart services; changes of the files need up",
		Example: "  clusterctl compose restart web",
	}
	discard := addDiscard(cmd)
	noDeps := cmd.Flags().Bool("no-deps", false, "don't restart the services that depend on these with restart: true")
	lackTimeout(cmd)
	cmd.RunE = c.onDeployed(func(ctx context.Context, d *deployed) error {
		services := d.chosen()
		if !*noDeps {
			services = d.withDependents(services, func(s *compose.Service) []string { return s.RestartsWith })
		}
		if !*discard {
			if err := c.refuseLosses(ctx, d, d.startable(services)); err != nil {
				return err
			}
		}
		defer c.warnOfPreStop(ctx, d, services)
		return c.launch(ctx, d, unitcmd.NewRestart, services)
	})
	return cmd
}

func (c *command) newStop() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "stop [SERVICE...]",
		Short:   "Stop services, before those that they depend on",
		Example: "  clusterctl compose stop web",
	}
	discard := addDiscard(cmd)
	cmd.RunE = c.onDeployed(func(ctx context.Context, d *deployed) error {
		if !*discard {
			if err := c.refuseLosses(ctx, d, d.unitsOf(d.chosen())); err != nil {
				return err
			}
		}
		for _, stage := range slices.Backward(d.stages(d.chosen())) {
			if err := c.stop(ctx, d, stage); err != nil {
				return err
			}
		}
		return nil
	})
	lackTimeout(cmd)
	return cmd
}

func lackTimeout(cmd *cobra.Command) {
	lack(cmd, "timeout,t=", "write stop_grace_period in the service")
}

// launch starts or restarts services in their order.
func (c *command) launch(ctx context.Context, d *deployed, verb func(*cli.Program) *cobra.Command, services []string) error {
	if why := d.leftOut(d.request.Services...); why != "" {
		return api.NoSuchUnit.Errorf("%s%s", d.prefix, why)
	}
	for _, name := range d.request.Services {
		if len(d.units[name]) == 0 {
			return api.NoSuchUnit.Errorf("%sthe service %s is not deployed; create it with clusterctl compose up -d %[2]s", d.prefix, name)
		}
	}
	if len(d.unitsOf(services)) == 0 {
		return api.NoSuchUnit.Errorf("%sthe project %s is not deployed; create it with clusterctl compose up -d", d.prefix, d.name)
	}
	for _, stage := range d.stages(services) {
		if err := c.awaitDependencies(ctx, d, stage, services); err != nil {
			return err
		}
		if err := c.change(ctx, verb, d.startable(stage)); err != nil {
			return err
		}
	}
	return nil
}

// awaitDependencies waits for the health that a stage needs of the services that were started before it.
func (c *command) awaitDependencies(ctx context.Context, d *deployed, stage, started []string) error {
	var needed []string
	for _, name := range stage {
		needed = append(needed, d.service(name).NeedsHealthy...)
	}
	if needed = slices.DeleteFunc(needed, func(name string) bool { return !slices.Contains(started, name) }); len(needed) == 0 {
		return nil
	}
	return c.awaitHealth(ctx, d, needed, time.Now(), 0)
}

// change runs a verb for units, if there are any.
func (c *command) change(ctx context.Context, verb func(*cli.Program) *cobra.Command, units []api.Unit) error {
	if len(units) == 0 {
		return nil
	}
	return c.call(ctx, verb, unitNames(units)...)
}

// startable returns the units by which services are started. Of a scheduled job, that is its timer.
func (d *deployed) startable(services []string) (all []api.Unit) {
	isTimer := func(u api.Unit) bool { return u.Name.Type() == "timer" }
	for _, name := range services {
		scheduled := slices.ContainsFunc(d.units[name], isTimer)
		for _, u := range d.units[name] {
			if !u.Name.IsTemplate() && isTimer(u) == scheduled && !d.service(name).ScaledToZero {
				all = append(all, u)
			}
		}
	}
	return all
}

// stages groups services so that each comes in a later group than those that it depends on.
func (pr *project) stages(services []string) [][]string {
	depths, deepest := map[string]int{}, 0
	for _, name := range pr.withDependencies(services) {
		for _, other := range pr.service(name).DependsOn {
			depths[name] = max(depths[name], depths[other]+1)
		}
		deepest = max(deepest, depths[name])
	}
	stages := make([][]string, deepest+1)
	for _, name := range services {
		stages[depths[name]] = append(stages[depths[name]], name)
	}
	return stages
}

// withDependents adds the services that need one of these, directly or through others.
func (pr *project) withDependents(services []string, needs func(*compose.Service) []string) (all []string) {
	taken := map[string]bool{}
	for _, name := range services {
		taken[name] = true
	}
	for _, name := range pr.withDependencies(pr.serviceNames()) {
		if taken[name] || slices.ContainsFunc(needs(pr.service(name)), func(other string) bool { return taken[other] }) {
			taken[name], all = true, append(all, name)
		}
	}
	return all
}
