package setcmd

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
	if set.Latest().UnderWay() { // it could start the units during the restore
		return api.Conflict("rollback --set %s: release %d is under way; first roll back without --data, and then: clusterctl rollback --set %[1]s %[3]d --data", c.Set, set.Latest().Number, to.Number)
	}
	if differences != "" {
		r.Release = c.awaitRelease
	}
	fmt.Fprintf(c.Stdout, "Set %s: back to release %s\n%s", c.Set, describe(to), differences)
	return c.Data(ctx, r)
}

// successor returns the ID of the release that replaced one. An attempt that was rolled back counts
// only if none has lasted: the earlier release ran on after it, perhaps for months.
func successor(newestFirst []api.Release, number uint64) (id string) {
	for _, r := range slices.Backward(newestFirst) {
		switch {
		case r.Number <= number:
		case r.Number > number+1: // the history no longer has it
			return ""
		case r.State != api.ReleaseRolledBack:
			return r.ID
		default:
			id, number = cmp.Or(id, r.ID), r.Number
		}
	}
	return id
}
