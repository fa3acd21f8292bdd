package appcmd

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const purgePoll = 250 * time.Millisecond

// purgeFacts are the fields of a report about a purge.
type purgeFacts struct {
	cli.Facts
	Kept []appcalls.PurgeItem `json:"kept"`
}

// Purge removes the set with its data, and waits for that.
func (c Change) Purge(ctx context.Context) error {
	if err := c.Wait.Check("destroy"); err != nil {
		return err
	}
	shown, err := rpc.Do(ctx, c.Client, rpc.At(appcalls.DryRunPurgeCall, c.Set), api.None{})
	if err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	c.printItems(shown, appcalls.PurgePlan{})
	if c.DryRun {
		c.planSitesDown(ctx)
		fmt.Fprint(c.Stdout, c.ProtectionLines(api.DryRun{Unprotects: shown.Unprotects}))
		c.reportPurge(shown)
		return nil
	}
	call := volumecalls.WaivingBackup(rpc.At(appcalls.PurgeCall, c.Set), c.AllowNoBackup)
	if !c.Yes && !shown.UnderWay {
		if err := c.Confirm(ctx, "destroy", "Delete the application "+c.Set+" with all this, permanently?"); err != nil {
			return err
		}
		call = rpc.With(call, "shown", shown.Digest())
	}
	if err := c.AgreeTo(ctx, shown.Unprotects); err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	if !c.Interrupt {
		if err := c.Wait.Releases(ctx, c.Program, c.Client, "destroy", c.Set); err != nil {
			return err
		}
	}
	plan, err := rpc.Do(api.WithReason(ctx, c.Why), c.Client, call, api.None{})
	if shown.UnderWay && api.ExitCode(err) == api.ExitUnknown { // it has ended meanwhile
		plan = shown
	} else if err != nil {
		return fmt.Errorf("destroy: %w", err)
	}
	c.printItems(plan, shown) // a release may have changed the set meanwhile
	hasEnded, err := c.awaitPurge(ctx)
	if hasEnded {
		plan, err = c.conclude(ctx, plan)
	}
	c.reportPurge(plan)
	unitreport.Conclude(c.Program, hasEnded || err != nil, err)
	return err
}

// printItems prints the lines of a plan that an earlier one lacks.
func (c Change) printItems(plan, earlier appcalls.PurgePlan) {
	for _, item := range plan.Deletes {
		if !slices.Contains(earlier.Deletes, item) {
			fmt.Fprintf(c.Stdout, "%-9s %s\n", "delete", item)
		}
	}
	for _, item := range plan.Keeps {
		if !slices.Contains(earlier.Keeps, item) {
			fmt.Fprintf(c.Stdout, "%-9s %s: %s\n", "keep", item, item.Why)
		}
	}
}

func (c Change) reportPurge(plan appcalls.PurgePlan) {
	report := unitreport.PlanOf(c.Program)
	report.Set = c.Set
	report.Units = []unitreport.Step{}
	for _, item := range plan.Deletes {
		if item.Kind == appcalls.PurgeUnit {
			report.Units = append(report.Units, unitreport.Step{Unit: unit.Name(item.Name), Action: unitreport.Destroy})
		} else {
			c.Report.Changed(cli.Change{Kind: string(item.Kind), Name: item.Name, Action: "remove"})
		}
	}
	unitreport.RecordChanges(c.Program)
	c.Report.Set(purgeFacts{Kept: cli.List(plan.Keeps)})
}

// awaitPurge does not wait for a machine that is off, and outlasts a change of the leader.
func (c Change) awaitPurge(ctx context.Context) (hasEnded bool, _ error) {
	if c.Wait.NoBlock {
		fmt.Fprintf(c.Stdout, "Triggered the purge of application %s\n", c.Set)
		return false, nil
	}
	const timeout = time.Minute // with a cluster that does not answer
	begun := time.Now()
	answered := begun
	noted := ""
	for backoff.Sleep(ctx, purgePoll) {
		set, err := api.SetCall.At(c.Set).Do(ctx, c.Client, api.None{})
		if err == nil && set.Stale > 0 {
			err = api.NoAnswer("the cluster store doesn't answer")
		}
		switch {
		case err != nil && api.ExitCode(err) == api.ExitNoAnswer && time.Since(answered) < timeout:
		case err != nil:
			return false, fmt.Errorf("destroy: %w; the cluster goes on with the purge", err)
		case set.Purge == nil:
			return true, nil
		case set.Purge.BackupFailed:
			return false, cli.Failure(api.ExitFailed, "destroy: %s; the units are gone, but no data was deleted; correct that, or add --%s",
				set.Purge.Obstacle, volumecalls.AllowNoBackup)
		case set.Purge.AbsentMachine != "":
			fmt.Fprintf(c.Stdout, "Application %s is not purged yet: %s; the rest is deleted when that machine is back\n",
				c.Set, set.Purge.Obstacle)
			return false, nil
		default:
			answered = time.Now()
			if obstacle := set.Purge.Obstacle; obstacle != "" && obstacle != noted && time.Since(begun) > await.NoticeAfter {
				noted = obstacle
				c.Note("clusterctl: waiting: %s", obstacle)
			}
		}
		if c.Wait.Timeout > 0 && time.Since(begun) > c.Wait.Timeout {
			return false, cli.Failure(api.ExitTimeout, "destroy: application %s is not purged after %v; the cluster goes on with it",
				c.Set, c.Wait.Timeout)
		}
	}
	return false, fmt.Errorf("destroy: %w; the cluster goes on with the purge", ctx.Err())
}

// conclude looks at what is left after a purge: it spares what others have begun to use, and ends early
// if the set is applied again. The result is the plan as it was carried out.
func (c Change) conclude(ctx context.Context, plan appcalls.PurgePlan) (appcalls.PurgePlan, error) {
	left, err := rpc.Do(ctx, c.Client, rpc.At(appcalls.DryRunPurgeCall, c.Set), api.None{})
	if err != nil && api.ExitCode(err) != api.ExitUnknown {
		return plan, fmt.Errorf("destroy: the purge has ended, but what it has left is not known: %w", err)
	}
	for _, item := range slices.Concat(left.Deletes, left.Keeps) {
		i := slices.Index(plan.Deletes, appcalls.PurgeItem{Kind: item.Kind, Name: item.Name})
		if i < 0 {
			continue
		}
		item.Why = "it was spared after all; see clusterctl events"
		c.printItems(appcalls.PurgePlan{Keeps: []appcalls.PurgeItem{item}}, appcalls.PurgePlan{})
		plan.Deletes = slices.Delete(plan.Deletes, i, i+1)
		plan.Keeps = append(plan.Keeps, item)
	}
	if len(plan.Keeps) > 0 {
		fmt.Fprintf(c.Stdout, "Application %s is purged, except for what is kept\n", c.Set)
	} else {
		fmt.Fprintf(c.Stdout, "Application %s is purged\n", c.Set)
	}
	return plan, nil
}

// noteLifetime corrects the promise of destroy that volumes and secrets stay.
func (c Change) noteLifetime(ctx context.Context) {
	set, err := api.SetCall.At(c.Set).Do(ctx, c.Client, api.None{})
	if err == nil && set.Lifetime != nil && !set.Lifetime.Suspended {
		c.Note("clusterctl: note: the application's lifetime goes on, so its volumes and secrets are deleted after %s",
			output.LocalTime(set.Lifetime.Ends, time.DateTime))
	}
}

func lifetimeCell(s api.Set) string {
	switch l := s.Lifetime; {
	case s.Purge != nil:
		return "being purged"
	case l == nil:
		return ""
	case l.Suspended:
		return output.Lifetime(l.Length) + ", suspended"
	case time.Until(l.Ends) <= 0:
		return output.Lifetime(l.Length) + ", over"
	default:
		return fmt.Sprintf("%s, %s left", output.Lifetime(l.Length), phrase.Age(time.Until(l.Ends)))
	}
}
