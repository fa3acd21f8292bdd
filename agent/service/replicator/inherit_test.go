package replicator

import (
	"maps"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
)

// A former primary sets its last writes aside when the next primary's first snapshot arrives. After
// a merge, none arrives.
func TestMergeKeepsAFormerPrimarysWrites(t *testing.T) {
	withRig(t, func(r *rig) {
		r.apart()
		wal, origin := r.orders["wal"], r.b.replicator.find("wal").newest().String()
		r.a.cut.Store(true)
		r.a.write("wal", "only on a")
		wal.Term.Count, wal.Primary, wal.Standbys, wal.Origin = 3, "b", []string{"a"}, origin
		r.elect(r.b)
		r.until("a stands by", func() bool { return r.a.report("wal").Live == nil })
		r.tell(orderJoin)
		r.await(r.b, "the volumes are staged", func(c *registry.DatasetReplica) bool { return len(c.Staged) == 2 })
		must(r.T, r.a.Store.Volumes().Remove("notes"))
		r.tell(r.commitJoin)
		r.a.cut.Store(false)
		r.finishJoin()
		if texts := slices.Collect(maps.Values(r.a.Files("file"))); !slices.Contains(texts, "only on a") {
			r.Errorf("a has only %q", texts)
		}
		if kept := r.b.report("data").Kept; len(kept) > 0 {
			r.Errorf("the holder keeps %v", kept)
		}
	})
}
