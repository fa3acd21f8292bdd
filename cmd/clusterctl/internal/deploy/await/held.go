package await

import (
	"context"
	"errors"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// noteBackedUp remembers the starting units that may have new volumes with backups, or lack their data.
// Without any, the cluster is not asked about those.
func (w *waiter) noteBackedUp(g deploy.Goal, u api.Unit) {
	held := slices.ContainsFunc(u.States, func(s api.UnitState) bool { return s.Cause().Kind == registry.KindRestore })
	starts := g.Verb == deploy.VerbStart || g.Verb == deploy.VerbRestart
	if starts && (u.BackedUp || held) {
		w.backedUp[u.Name] = held
	}
}

// heldError ends the wait for units that only a person's choice can start.
func (w *waiter) heldError(ctx context.Context, client *api.Client) error {
	isHeld := func(name unit.Name) bool {
		_, open := w.open[name]
		return open && w.backedUp[name]
	}
	if len(w.backedUp) == 0 || !slices.ContainsFunc(w.openNames(), isHeld) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, journalWait)
	defer cancel()
	list, _ := client.DataProblems(ctx, "") // without an answer, the wait goes on
	var errs []error
	for _, p := range list.Copies {
		if p.Kind == api.ProblemHeld && slices.ContainsFunc(p.Units, isHeld) {
			errs = append(errs, cli.Failure(api.ExitFailed, "%s: volume %s %s\n  next: %s", w.verb, p.Volume, p.What, p.Next))
		}
	}
	for _, p := range list.Problems {
		if p.Kind == api.DataMissing && slices.ContainsFunc(p.Units, isHeld) {
			problem := attention.OfData(p)
			errs = append(errs, cli.Failure(api.ExitFailed, "%s: %s\n  next: %s", w.verb, problem.What, problem.Next))
		}
	}
	return errors.Join(errs...)
}
