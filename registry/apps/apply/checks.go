package apply

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// check is one entry in a list of checks. It has exactly one of validate, ask and note.
type check struct {
	// only says whether the check applies; nil: it always does. It is called when the check's turn has come.
	only func() bool

	validate func() error                // may refuse the changes
	ask      func(context.Context) error // is like validate, but may wait for other machines
	note     func()                      // adds warnings, or findings for later checks
}

// checker validates one change set against one snapshot of the cluster, for one caller.
type checker struct {
	*changeSet
	applier  Applier
	snapshot *status.Snapshot
	caller   control.Caller

	hasNewFiles bool   // set by findNewFiles
	hosts       hosts  // the live machines; set if hasNewFiles
	steps       []step // the planned records of the units; set by planAll and planSteps
}

func (h Applier) newChecker(changes *changeSet, p *status.Snapshot, caller control.Caller) *checker {
	return &checker{changeSet: changes, applier: h, snapshot: p, caller: caller}
}

// checks lists all checks of a change, in the order in which they run. The first refusal is the error that
// the user sees, and notes appear in this order. A dry run does nothing else, so a new check belongs here,
// or in planChecks if a concurrent change of the cluster store could invalidate its result.
func (c *checker) checks() []check {
	byDeployer := c.caller.IsDeployer
	withNewFiles := func() bool { return c.hasNewFiles }
	withDeployersFiles := func() bool { return c.hasNewFiles && byDeployer() }
	return []check{
		// The request and its files.
		{validate: c.admit},
		{ask: c.startImageLookups},
		{note: c.keepProtections},
		{validate: c.checkOperations},
		{validate: c.checkRenamed},
		{note: c.findNewFiles},
		{validate: c.checkFiles, only: withNewFiles},
		{ask: c.planAll, only: withDeployersFiles}, // no machine gets a file that is refused, not even to verify it
		{ask: c.verifyFiles, only: withNewFiles},

		// The units' new records, with the checks of planChecks.
		{ask: c.planAll},

		// What the machines already have.
		{note: c.noteDetached, only: byDeployer},
		{ask: c.checkOwnUnits, only: byDeployer},
		{ask: c.checkHandMade, only: byDeployer},
		{ask: c.checkTCPRoutes},
		{ask: c.checkLocalData},

		// Warnings.
		{note: c.noteMinVersion},
		{note: c.noteDependents},
		{note: c.noteUntried},
		{note: c.noteIngress},
		{note: c.noteGuardGaps},
		{note: c.noteAuthorityLimit},
		{note: c.noteWildcards},

		// The effects on data and routes, and the protections that end with them.
		{ask: c.checkDataEffects},
		{validate: c.checkConfirm},
		{validate: c.checkExposure},
		{note: c.findLosses},
		{note: c.findStoppedSites},
	}
}

// planChecks lists the checks that plan the units' records and validate them. After a conflict with
// another write, only these run again, on a newer snapshot.
func (c *checker) planChecks() []check {
	return []check{
		{validate: c.admit},
		{validate: c.planSteps},
		{validate: c.confine},
		{validate: c.checkSets},
		{validate: c.checkOwners},
		{validate: c.checkDatabasePorts},
		{validate: c.planMinVersion},
		{validate: c.checkFrontends},
		{note: c.noteUnnamed},
		{validate: c.claimNames},
	}
}

// runChecks runs checks in their order, up to the first refusal.
func runChecks(ctx context.Context, checks []check) error {
	for _, one := range checks {
		var err error
		switch {
		case one.only != nil && !one.only():
		case one.validate != nil:
			err = one.validate()
		case one.ask != nil:
			err = one.ask(ctx)
		default:
			one.note()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// prepare makes every check of the changes, and returns their steps.
func (h Applier) prepare(
	ctx context.Context, want *changeSet, p *status.Snapshot, caller control.Caller,
) ([]step, error) {
	c := h.newChecker(want, p, caller)
	err := runChecks(ctx, c.checks())
	return c.steps, err
}

func (c *checker) planAll(ctx context.Context) (err error) {
	c.steps, err = c.planRest(ctx, nil)
	return err
}

// planRest runs planChecks for the units that are not among done. It works on a copy of the change set,
// so that each run begins with the same counters and caches.
func (c *checker) planRest(ctx context.Context, done map[unit.Name]*registry.Unit) ([]step, error) {
	rest := *c.changeSet
	isDone := func(change api.Change) bool { return done[change.Name] != nil }
	rest.Changes = slices.DeleteFunc(slices.Clone(c.Changes), isDone)
	planner := c.applier.newChecker(&rest, c.snapshot, c.caller)
	if err := runChecks(ctx, planner.planChecks()); err != nil {
		return nil, err
	}
	c.notes = rest.notes
	c.rise = rest.rise
	return planner.steps, nil
}

func (c *checker) planSteps() (err error) {
	c.steps, err = c.plan(c.snapshot.View, c.caller.Author(), c.applier.Now())
	return err
}

// startImageLookups lets later checks ask image registries whether an image is public.
func (c *checker) startImageLookups(ctx context.Context) error {
	c.public = c.applier.newPublicImages(ctx, c.snapshot)
	return nil
}

func (c *checker) findNewFiles() {
	c.hasNewFiles = c.brings(c.snapshot.View)
	if c.hasNewFiles {
		c.hosts = liveHosts(c.snapshot.View)
	}
}

// claimNames refuses services that would be found by the name of another unit.
func (c *checker) claimNames() error {
	view := c.snapshot.View
	removed := map[unit.Name]bool{}
	for _, s := range c.steps {
		removed[s.name] = s.record.GetTarget() == registry.Target_GONE
	}
	err := c.applier.Names.Claim(c.snapshot, removed, func(yield func(unit.Name, []byte) bool) {
		for _, s := range c.steps {
			stays := s.record != nil && s.record.GetTarget() != registry.Target_GONE
			if stays && s.name.Type() == "service" && !yield(s.name, c.text(view, s.file)) {
				return
			}
		}
	})
	return masked(err, view, c.caller)
}
