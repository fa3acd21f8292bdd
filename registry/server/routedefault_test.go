package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
)

func (r policyRig) addTwoPools() {
	pool := map[string]string{registry.FactPool: registry.PoolBtrfs}
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Gate: "127.0.0.1:7422", Facts: pool})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "m2", Facts: pool})
}

// defaultRig has two machines with pools, and a site whose database has a standby, without any option.
func defaultRig(t *testing.T) policyRig {
	r := guardedRig(t)
	r.addTwoPools()
	r.mustAllow(appcalls.Policy{Copies: 2})
	r.mustApplyAll(shopRuns("shop-db.service", defaultDB, "shop-web.service", shopRoutes("a.s.example")))
	return r
}

var defaultDB = keeping("shop-data", "Copies=2")

// hasDataset writes the record as the engine would.
func (r policyRig) hasDataset(confirmsFor ...string) {
	db := []string{"shop-db.service"}
	r.put(registry.DatasetKey("shop-data"), &registry.Dataset{Volumes: []string{"shop-data"}, Units: db, Users: db,
		Copies: 2, Primary: string(machineA), ConfirmsFor: confirmsFor})
}

func (r policyRig) wantLossProblem(c *api.Client, want string) {
	r.t.Helper()
	list, err := c.DataProblems(r.ctx, "")
	must(r.t, err)
	var got string
	for _, p := range list.Copies {
		if p.Kind == "unconfirmed" {
			got += fmt.Sprintln(p.What, p.Next)
		}
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		r.t.Errorf("the problem is %q, want %q", got, want)
	}
}

func TestRouteDefault_IsAProtection(t *testing.T) {
	const a = "a.s.example"
	r := defaultRig(t)
	r.hasDataset("shop-web.service")
	r.wantLossProblem(r.client, "")
	r.expectRoutes(map[string]string{
		a + " port=81":                   "0",
		a + " confirm=always":            "0",
		a + " confirm=replicated":        "5 --may-unprotect",
		a + "; " + a + "/pay confirm=no": "5 --may-unprotect",
		a + " confirm-except=shop-data":  "5 --may-unprotect",
		a + "; b.s.example confirm=no":   "0",
	})
	r.mustApplyAll(webRoutes(a + " confirm=always"))
	r.expect("the option is taken out", r.tries(r.ci, webRoutes(a)), "0 !no longer wait")
}

func TestRouteDefault_NeedsMaxLossWithoutARoute(t *testing.T) {
	const refused = "2 add MaxLoss=1min to [X-Cluster] of shop-db.service"
	r := defaultRig(t)
	to := func(name unit.Name, target string) string {
		return r.applies(r.client, onlyChange(api.Change{Name: name, Target: target}))
	}
	r.expect("confirm=no", r.tries(r.client, webRoutes("a.s.example confirm=no")), refused)
	r.expect("a port", r.tries(r.client, shopRuns("shop-admin.service", confinedBase+"PublishPort=8080:80\n")), refused)
	r.expect("a release without the route", r.plans(r.client, releaseOf("shop-db.service", defaultDB)), refused)

	r.expect("unload", to("shop-web.service", api.TargetInactive)+to("shop-db.service", api.TargetInactive), "0 ")
	r.expect("the database starts first", to("shop-db.service", api.TargetLaunched), "0")
	r.expect("destroy", to("shop-web.service", api.TargetGone), "0")
	r.expect("a restart", r.applies(r.client, onlyChange(api.Change{Name: "shop-db.service", Restart: true})), "0")
	r.hasDataset()
	r.wantLossProblem(r.ci, "no route waits for the standby to accept that, add MaxLoss=1min")
	r.mustApplyAll(shopRuns("shop-db.service", defaultDB+"MaxLoss=1min\n"))
	r.wantLossProblem(r.client, "")
}

func TestRouteDefault_ReachesStoredUnitsWithTheirNextRelease(t *testing.T) {
	r := defaultRig(t)
	for _, name := range []unit.Name{"shop-db.service", "shop-web.service"} {
		r.editRecord(name, func(u *registry.Unit) { u.ConfirmsByDefault = false })
	}
	r.hasDataset()
	r.wantLossProblem(r.client, "the routes of shop-web.service don't wait for the standby add confirm=always")
	for _, change := range []api.Change{{Restart: true}, {Target: api.TargetInactive}, {Target: api.TargetLaunched}} {
		for _, change.Name = range []unit.Name{"shop-db.service", "shop-web.service"} {
			r.expect(fmt.Sprint(change), r.applies(r.client, onlyChange(change)), "0")
			if r.unit(change.Name).ConfirmsByDefault {
				t.Errorf("%v changes the default", change)
			}
		}
	}
	changed := defaultDB + "UpdateSettle=1\n"
	r.expect("the database alone", r.tries(r.client, shopRuns("shop-db.service", changed)), "2 add MaxLoss=1min")

	release := releaseOf("shop-db.service", changed)
	web := unit.Hash(r.unit("shop-web.service").File)
	release.Units = append(release.Units, api.ReleaseUnit{Name: "shop-web.service", File: web, Start: true})
	r.expect("the whole application", r.plans(r.client, release), "0")
}
