package workflow

import (
	"context"
	"os"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitreport"
	"github.com/clusterd/clusterd/registry/api"
)

// confirm shows the plan, and reports whether the command is done: there is nothing to
// do, or the user doesn't want it done.
func (a *attempt) confirm(ctx context.Context) (done bool, err error) {
	a.print()
	a.advise(ctx)
	if err := a.validate(ctx); err != nil {
		return true, err
	}
	yes := a.options.Yes
	dry := a.options.DryRun
	showsLifetime := dry && a.lifetime.differs
	onlyChangesUnits := len(a.builds.due) == 0 && !a.provision.HasWork()
	isSettledByJoining := !dry || len(a.request.Changes) == 0
	switch {
	case a.provision.HasWork() && yes && !dry: // what is provided would outlast a refusal
		_, err := a.check(ctx)
		return err != nil, err
	case !a.hasWork() && !a.provision.HasWork() && !showsLifetime:
		return dry, nil // the result of an earlier start may still be to come
	case yes && !dry:
		return false, nil
	case onlyChangesUnits && a.joins(ctx) && isSettledByJoining:
		return dry, nil
	case !dry && !output.IsTerminal(os.Stdin):
		return false, cli.UsageError("apply: there is no terminal to ask for confirmation; check the plan with --dry-run, then add --yes")
	}
	result, err := a.check(ctx) // nobody is asked to agree to what would be refused
	if err != nil {
		return true, err
	}
	if dry {
		a.noteUnplanned(api.Applied{Notes: result.Notes})
		a.recordPrepared()
		unitreport.RecordChanges(a.p)
		return true, cli.ExitStatus(api.ExitChanges)
	}
	a.pin()
	return false, a.p.Confirm(ctx, "apply", "Do that?")
}

// validate refuses a plan that would lose data, fail after a migration, or end a protection unasked.
func (a *attempt) validate(ctx context.Context) error {
	if err := a.refuseLosses(); err != nil {
		return err
	}
	if err := a.checkArchitectures(ctx); err != nil {
		return err
	}
	if err := a.precheck(ctx); err != nil {
		return err
	}
	return a.agreeToLosses(ctx)
}
