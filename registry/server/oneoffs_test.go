package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
)

func TestLeasesOfOneOffUnits(t *testing.T) {
	r := twoSets(t)
	ci := r.deployer("shop")
	call := func(c rpc.Call[api.None, api.None], client *api.Client, set, name string) error {
		return rpc.Send(r.ctx, client, rpc.At(c, set, name), api.None{})
	}
	leases := func() []registry.Record {
		must(t, r.cache.Fresh(r.ctx))
		return slices.Collect(r.cache.View().Range(registry.Prefix(unitcalls.OneOffPrefix)))
	}
	must(t, call(unitcalls.RenewOneOffCall, r.client, "zebra", "a.service"))
	first := leases()[0]
	must(t, call(unitcalls.RenewOneOffCall, r.client, "zebra", "a.service"))
	for _, c := range []rpc.Call[api.None, api.None]{unitcalls.RenewOneOffCall, unitcalls.EndOneOffCall,
		unitcalls.EndOneOffCall} {
		if err := call(c, ci, "zebra", "a.service"); api.ExitCode(err) != api.ExitRefused {
			t.Errorf("%s in another set: %v", c.Method, err)
		}
		must(t, call(c, ci, "shop", "a.service"))
	}
	if now := leases(); len(now) != 1 || now[0].Modified != first.Modified || first.Lease == 0 {
		t.Errorf("the leases are %v, want only %v", now, first)
	}

	for i := range 101 {
		if err := call(unitcalls.RenewOneOffCall, ci, "shop", fmt.Sprintf("a%d.service", i)); (err == nil) != (i < 100) {
			t.Fatalf("lease %d: %v", i+1, err)
		}
	}
	must(t, call(unitcalls.RenewOneOffCall, ci, "shop", "a0.service"))
	must(t, call(unitcalls.RenewOneOffCall, r.client, "zebra", "b.service"))
}

func TestReleasesIgnoreOneOffUnits(t *testing.T) {
	r := twoSets(t)
	ci, hash := r.deployer("shop"), unit.HashOf([]byte(ownText))
	files := map[unit.Hash][]byte{hash: []byte(ownText)}
	submit := func(name unit.Name) error {
		_, err := ci.Apply(r.ctx, api.Apply{Files: files, Changes: []api.Change{{Name: name, File: hash, Set: "shop", Target: api.TargetLaunched, OneOff: true}}})
		return err
	}
	if submit(ownUnit) == nil {
		t.Error("a service has become a one-off unit")
	}
	must(t, submit("shop-run.service"))
	members, err := ci.UnitsOfSet(r.ctx, "shop")
	must(t, err)
	if slices.ContainsFunc(members.Units, func(u api.Unit) bool { return u.Name == "shop-run.service" }) {
		t.Error("a plan would find the one-off unit, and remove it")
	}
	released, err := api.ReleaseCall.At("shop").Do(r.ctx, r.client, api.ReleaseRequest{Files: files, Units: []api.ReleaseUnit{{Name: ownUnit, File: hash, Start: true}}})
	must(t, err)
	if !slices.Contains(released.Removes, "shop-api.service") || slices.Contains(released.Removes, "shop-run.service") {
		t.Errorf("the release removes %v, want only ordinary units", released.Removes)
	}
}
