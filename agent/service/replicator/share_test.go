package replicator

import (
	"reflect"
	"testing"

	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/space"
)

func TestRoomIsReservedOnPrimaryAndStandby(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell()
		r.replicate("rows")
		want := space.Demand{FairShare: true, ReservedBytes: []int64{20 << 30}}
		r.tell(func(o *registry.Dataset) { o.DataFreeBytes = want.ReservedBytes[0] })
		for _, m := range []*rigMachine{r.a, r.b} {
			r.await(m, "it has the room", func(c *registry.DatasetReplica) bool { return c.DataFreeBytes > 0 })
			if got := *m.Demand.Load(); !reflect.DeepEqual(got, want) {
				t.Errorf("at its report, %s has asked its pool for %+v", m.ID, got)
			}
		}
		r.b.Resize(10 << 30)
		r.await(r.b, "a lack is reported", (*registry.DatasetReplica).GetLacksFree)
		r.b.Resize(30 << 30)
		r.await(r.b, "and ends", func(c *registry.DatasetReplica) bool { return !c.LacksFree })
		r.tell(func(o *registry.Dataset) {
			o.Standbys = nil
			o.Dropped = []string{"b"}
		})
		r.until("a pool without copies asks for nothing", func() bool {
			return reflect.DeepEqual(*r.b.Demand.Load(), space.Demand{})
		})
	})
}

func TestPoolOnASharedDiskTakesNoShare(t *testing.T) {
	withRig(t, func(r *rig) {
		r.tell()
		r.replicate("rows")
		datasets := map[string]replica.Order{"data": {Record: registry.Encode(r.orders["data"])}}
		leave := r.b.enter()
		r.b.replicator.take(r.b.ctx, replica.Orders{Machine: r.b.ID, SharedDisk: true, Datasets: datasets})
		leave()
		r.until("the standby asks for no share", func() bool {
			return reflect.DeepEqual(*r.b.Demand.Load(), space.Demand{ReservedBytes: []int64{0}})
		})
	})
}
