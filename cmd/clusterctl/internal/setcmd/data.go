package setcmd

import (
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
	Next  string      // the ID of the release after that one; empty: there is none
	Units []unit.Name // that the set has now
	// Release rolls the units back, and waits for them; nil: they are as in that release already.
	Release func(context.Context) error
}

// rollBackWithData is the end of Rollback with Data. differences are those of the units.
func (c Change) rollBackWithData(ctx context.Context, set api.Set, present content, to api.Release, differences string) error {
	r := DataRollback{Change: c, To: to.Number, Units: slices.Sorted(maps.Keys(present))}
	if i := slices.IndexFunc(set.Releases, func(r api.Release) bool { return r.Number == to.Number+1 }); i >= 0 {
		r.Next = set.Releases[i].ID
	}
	if set.Latest().UnderWay() { // it could start the units during the restore
		return api.Conflict("rollback --set %s: release %d is under way; first roll back without --data, and then: clusterctl rollback --set %[1]s %[3]d --data", c.Set, set.Latest().Number, to.Number)
	}
	if differences != "" {
		r.Release = func(ctx context.Context) error {
			return c.release(ctx, api.ReleaseRequest{BackTo: to.Number, Why: c.Why})
		}
	}
	fmt.Fprintf(c.Stdout, "Set %s: back to release %s\n%s", c.Set, describe(to), differences)
	return c.Data(ctx, r)
}
