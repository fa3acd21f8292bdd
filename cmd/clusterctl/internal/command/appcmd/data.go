package appcmd

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// DataRollback is a rollback of a set together with its volumes.
type DataRollback struct {
	Change
	To    uint64      // the number of the release to go back to
	Next  string      // the ID of the release that replaced that one; empty: there is none
	Units []unit.Name // that the set has now, or gets back
	// StoppedFirst is that of the release Next.
	StoppedFirst []unit.Name
	// Release waits for the release that rolls the units back; nil: they are as in that release already.
	Release func(context.Context, api.Released) error
}

// rollBackWithData is the end of Rollback with Data. differences are those of the units.
func (c Change) rollBackWithData(ctx context.Context, set api.Set, present content, to api.Release, differences string) error {
	earlier, err := contentOf(ctx, c.Client, c.Set, to.Number)
	if err != nil {
		return err
	}
	r := DataRollback{Change: c, To: to.Number, Units: slices.AppendSeq(slices.Collect(maps.Keys(present)), maps.Keys(earlier))}
	r.Next = successor(set.Releases, to.Number)
	if i := slices.IndexFunc(set.Releases, func(next api.Release) bool { return next.ID == r.Next }); i >= 0 {
		r.StoppedFirst = set.Releases[i].StoppedFirst
	}
	if set.Latest().UnderWay() { // it could start the units during the restore
		return api.Conflict("rollback --set %s: release %d is under way; first roll back without --data, and then: clusterctl rollback --set %[1]s %[3]d --data", c.Set, set.Latest().Number, to.Number)
	}
	// After a failed attempt, the release records the repair. Otherwise the next repair would take
	// this attempt's snapshot again, however old.
	if differences != "" || set.Begun().Latest().State == api.ReleaseRolledBack {
		r.Release = c.awaitRelease
	}
	fmt.Fprintf(c.Stdout, "Application %s: back to release %s\n%s", c.Set, describe(ctx, to), differences)
	return c.Data(ctx, r)
}

// successor returns the ID of the release that replaced one. An attempt that was rolled back counts
// only if none has lasted: the earlier release ran on after it, perhaps for months. Of several attempts,
// the first counts, or the one since which a unit has been down on its data.
func successor(newestFirst []api.Release, number uint64) (id string) {
	downSince := ""
	for _, r := range slices.Backward(newestFirst) {
		switch {
		case r.Number <= number:
		case r.Number > number+1: // the history no longer has it
			return ""
		case r.NotBegun:
			number = r.Number
		case r.State != api.ReleaseRolledBack:
			return r.ID
		default:
			id, number = cmp.Or(id, r.ID), r.Number
			downSince = cmp.Or(downSince, r.ID)
			if !slices.ContainsFunc(r.Downgrades, func(d api.Downgrade) bool { return d.Down }) {
				downSince = ""
			}
		}
	}
	return cmp.Or(downSince, id)
}

// beforeFailedAttempts returns the good release to which the latest attempts have rolled back. Its
// units are in effect, but its data is not. A failed rollback is no such attempt: its user wants to
// leave that release.
func beforeFailedAttempts(newestFirst []api.Release) (api.Release, bool) {
	for i, r := range newestFirst {
		if r.State != api.ReleaseRolledBack || r.BackTo != 0 {
			return r, i > 0 && r.IsComplete()
		}
	}
	return api.Release{}, false
}
