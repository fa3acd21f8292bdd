package appcmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// saysRolledBack ends a rollback without a number if the cluster has already made one. Otherwise
// "apply || rollback" would go one release too far.
func (c Change) saysRolledBack(set api.Set) bool {
	failed := set.Begun().Latest()
	running, isKnown := set.Running()
	if failed.State != api.ReleaseRolledBack || set.Latest().UnderWay() || !isKnown {
		return false
	}
	fmt.Fprintf(c.Stdout, "Application %s runs release %d: release %d was rolled back already\n", c.Set, running.Number, failed.Number)
	c.Note("clusterctl: note: nothing was changed; to go further back, name a release: see clusterctl history --set %s", phrase.ShellWord(c.Set))
	if !c.DryRun {
		unitreport.ConcludeUnchanged(c.Program)
	}
	return true
}

// acceptRollback is for a rollback to the release that runs, which ends the problem of a failed one.
func (c Change) acceptRollback(ctx context.Context, set api.Set) error {
	failed := set.Latest()
	if !attention.ReleaseAwaitsRepair(failed) {
		return nil
	}
	if c.DryRun {
		fmt.Fprintf(c.Stdout, "This ends the problem of release %d\n", failed.Number)
		return cli.ExitStatus(api.ExitChanges)
	}
	list, err := c.Client.UnitsOfSet(ctx, c.Set)
	repair := monitorcalls.Repair{Set: c.Set, Release: failed.ID, Units: map[unit.Name]uint64{}}
	for _, u := range slices.DeleteFunc(list.Units, func(u api.Unit) bool { return !attention.AwaitsRepair(u) }) {
		repair.Units[u.Name] = u.Rollout.Generation
	}
	if err == nil {
		err = rpc.Send(api.WithReason(ctx, c.Why), c.Client, monitorcalls.RepairCall, repair)
	}
	if err != nil {
		return fmt.Errorf("rollback: end the problem of release %d: %w", failed.Number, err)
	}
	fmt.Fprintf(c.Stdout, "Release %d is no longer a problem\n", failed.Number)
	return nil
}
