package server

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

func TestRepairEndsOnlyTheCallersOwnRollback(t *testing.T) {
	r := newRig(t)
	rollout := &registry.Rollout{Generation: 2, Failed: "it ended"}
	r.put(registry.UnitKey("web.service"), &registry.Unit{Set: "shop", Generation: 3, Rollout: rollout})
	failed := &registry.Release{Id: "b", Phase: registry.ReleasePhase_RELEASE_ROLLED_BACK}
	failed.Failure = &registry.ReleaseFailure{}
	r.put(registry.SetKey("shop"), &registry.Set{Releases: []*registry.Release{failed}})
	for _, row := range []struct {
		name, deployer, release string
		generation              uint64
		exit                    int
		want                    bool
	}{
		{"another set's release", "blog", "b", 2, api.ExitRefused, false},
		{"another set's unit", "blog", "", 2, api.ExitRefused, false},
		{"an earlier rollback", "shop", "a", 1, 0, false},
		{"the own one", "shop", "b", 2, 0, true},
	} {
		repair := monitorcalls.Repair{Set: "shop", Release: row.release}
		repair.Units = map[unit.Name]uint64{"web.service": row.generation}
		if err := rpc.Send(r.ctx, r.deployer(row.deployer), monitorcalls.RepairCall, repair); api.ExitCode(err) != row.exit {
			t.Errorf("%s: %v", row.name, err)
		}
		set, err := api.SetCall.At("shop").Do(r.ctx, r.client, api.None{})
		must(t, err)
		if u := r.unit("web.service"); set.Latest().Repaired != row.want || u.Rollout.Repaired != row.want {
			t.Errorf("%s: got %v and %v", row.name, set.Latest(), u)
		}
	}
}

func TestDeployerReadsNoTextOfAnAcknowledgement(t *testing.T) {
	r := newRig(t)
	const id monitorcalls.AcknowledgementID = "0123456789ab"
	r.put(id.Key(), &registry.Acknowledgement{About: "payroll", Who: "ann", Why: "private", Bad: true})
	must(t, r.cache.Fresh(r.ctx))
	list, err := rpc.Do(r.ctx, r.deployer("shop"), monitorcalls.ListAcknowledgementsCall, api.None{})
	if err != nil || list.ByID[id] != (monitorcalls.Acknowledgement{Bad: true}) {
		t.Errorf("got %v, %v", list, err)
	}
}
