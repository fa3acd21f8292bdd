package workflow

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// planRepair finds the rollbacks whose result the files match. The plan changes nothing there, so
// the cluster would not learn that the failed version is no longer wanted.
func (a *attempt) planRepair(cluster deploy.Cluster) (repair monitorcalls.Repair) {
	if a.env.Compose.Request.OneOff != nil {
		return repair
	}
	rolledBack := map[unit.Name]uint64{}
	note := func(u api.Unit) {
		if attention.AwaitsRepair(u) {
			rolledBack[u.Name] = u.Rollout.Generation
		}
	}
	for _, u := range cluster.Units {
		note(u)
	}
	for _, u := range cluster.Instances {
		note(u)
	}
	repair.Units = map[unit.Name]uint64{}
	for _, s := range a.plan {
		staysAsItIs := s.Action == deploy.Keep || s.Action == deploy.Adopt
		if generation, found := rolledBack[s.Name]; found && staysAsItIs {
			repair.Units[s.Name] = generation
		}
	}
	if a.set == nil || a.hasWork() {
		return repair
	}
	if latest := a.set.Latest(); attention.ReleaseAwaitsRepair(latest) && a.covers(latest.Failure.Unit) {
		repair.Set = a.set.Name
		repair.Release = latest.ID
	}
	return repair
}

// covers is false if the unit may belong to a service that this apply leaves out.
func (a *attempt) covers(name unit.Name) bool {
	selection := a.options.Selection
	isPartial := selection != nil && slices.Contains(slices.Collect(maps.Values(selection.Services)), false)
	return !isPartial || slices.ContainsFunc(a.plan, func(s deploy.Step) bool { return s.Name == name })
}

// recordRepair only warns of an error: the units are as the files say in any case.
func (a *attempt) recordRepair(ctx context.Context) {
	if a.repair.Release == "" && len(a.repair.Units) == 0 {
		return
	}
	if err := rpc.Send(api.WithReason(ctx, a.options.Why), a.client, monitorcalls.RepairCall, a.repair); err != nil {
		a.p.Warn("the earlier rollback stays a problem: " + err.Error())
	}
}
