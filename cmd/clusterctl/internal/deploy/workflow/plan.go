package workflow

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/internal/unitdir"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// makePlan compares the files with the cluster, and makes the plan and its request. Builds, pulls and
// secrets are planned first, because a unit also changes if it gets a new image or secret.
func (a *attempt) makePlan(ctx context.Context) error {
	members := sync.OnceValues(func() (api.Units, error) {
		if a.target.Name == "" || a.env.Compose.Request.OneOff != nil { // nothing is removed
			return api.Units{}, nil
		}
		return a.client.UnitsOfSet(ctx, a.target.Name)
	})
	local, err := a.readFiles(ctx, members)
	if err != nil {
		return err
	}
	cluster, err := readCluster(ctx, a.client, a.target.Files, members)
	if err != nil {
		return fmt.Errorf("apply: %w", err)
	}
	a.units = cluster.Units
	isGone := func(u api.Unit) bool { return u.Target == api.TargetGone }
	a.members = slices.DeleteFunc(slices.Clone(cluster.Members), isGone)
	a.surplus = cluster.Surplus(a.target)

	if err := a.builds.plan(ctx, local.builds, a.target, cluster); err != nil {
		return err
	}
	if err := a.pulls.plan(ctx, a.target, cluster, a.env.Compose.IsFound(), a.volumes.cluster.IsBuilt); err != nil {
		return err
	}
	if err := a.planProvision(ctx, a.target, cluster); err != nil {
		return err
	}
	if err := a.planUnits(cluster); err != nil {
		return err
	}
	if err := checkRemovals(a.plan, a.env, local.listing); err != nil {
		return err
	}
	if err := a.fillRequest(ctx, cluster); err != nil {
		return err
	}

	a.repair = a.planRepair(cluster)
	a.foresee(ctx)
	a.losses = findLosses(a.env.Compose.Project, a.plan, cluster.Members)
	a.foreseeEffects(ctx, cluster.Texts)
	return a.planSeeds(ctx, cluster)
}

// checkRemovals refuses to remove a unit whose file was skipped, or may be behind a broken link.
func checkRemovals(plan deploy.Plan, env *unitfile.Environment, listing unitdir.Listing) error {
	for _, s := range plan {
		if s.Action != deploy.Remove {
			continue
		}
		if err := listing.CheckRemoval(env.ShortName(s.Name)); err != nil {
			return cli.UsageError("apply: nothing was changed: %v", err)
		}
	}
	return nil
}

// foresee adds to the plan which units would move, or find no machine.
func (a *attempt) foresee(ctx context.Context) {
	if scenario := a.plan.Scenario(); len(scenario.Add) > 0 {
		a.provision.AddNetworks(&scenario)
		if prospect, err := a.client.Simulate(ctx, scenario); err == nil {
			a.plan.Foresee(&prospect)
		} else {
			a.plan.Foresee(nil)
		}
	}
}

// fillRequest checks the texts that are sent, adds them to the request, and notes how they
// differ. That is shown once for instances of a template that change in the same way.
func (a *attempt) fillRequest(ctx context.Context, cluster deploy.Cluster) error {
	var errs []error
	checked := map[*deploy.Text]bool{}
	shown := map[[2]unit.Hash]bool{}
	a.request.Changes = a.plan.Changes()
	a.diffs = map[unit.Name]string{}
	for _, s := range a.plan {
		if s.Change.File == "" {
			continue
		}
		// A template and its first instance stand for the others. The cluster checks each.
		if !checked[s.Text] {
			checked[s.Text] = !s.Name.IsTemplate()
			errs = append(errs, unitfile.Check(a.source(s), a.options.AllowUnknown))
			a.source(s).Send(a.request.Files)
		}
		if pair := [2]unit.Hash{s.Before, s.Hash}; s.Action == deploy.Replace && !shown[pair] {
			shown[pair] = true
			a.diffs[s.Name] = output.UnitDiff(ctx, a.client, cluster.Texts[s.Before], s.Bytes, a.source(s).Contents)
		}
	}
	return cli.JoinDistinct(errs)
}

// planUnits plans the units, and refuses to replace another project.
func (a *attempt) planUnits(cluster deploy.Cluster) (err error) {
	set := a.target
	members := cluster.Members
	planned := set
	var kept map[unit.Name]bool
	if a.options.Selection != nil {
		// The plan first has the units that the files lack: they show a project from another directory.
		var related bool
		cluster.Members, kept, related = a.options.Selection.divide(set, members)
		planned.Named = set.Named || related
	}
	a.plan, err = deploy.NewPlan(planned, cluster)
	if err != nil {
		return err
	}
	if err := a.checkOrigin(set, members, a.options.Args); err != nil {
		return err
	}
	a.plan = slices.DeleteFunc(a.plan, func(s deploy.Step) bool { return kept[s.Name] })
	for _, u := range members {
		if kept[u.Name] && u.Target != api.TargetGone {
			a.kept = append(a.kept, u)
		}
	}
	return nil
}
