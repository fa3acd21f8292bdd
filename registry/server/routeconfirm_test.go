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

func startedIn(set string, namesAndTexts ...string) api.Apply {
	a := intoSet(set, namesAndTexts...)
	for i := range a.Changes {
		a.Changes[i].Target = api.TargetLaunched
	}
	return a
}

// Each row meets what the rows above it have left.
func TestRouteConfirm_NeedsAReplicatedVolume(t *testing.T) {
	r := newFrontendRig(t)
	r.agreesTo("pgdata")
	web, plain := fronted("shop", "Route=shop.test port=80 confirm=replicated"), fronted("shop", "Route=shop.test port=80")
	const db = withPgdata + "[X-Cluster]\nCopies=2\n"
	to := func(name unit.Name, target string) api.Apply {
		return api.Apply{Changes: []api.Change{{Name: name, Target: target}}}
	}
	const needs = "2 web.service:6: confirm=replicated needs a replicated volume, and "
	for _, tt := range []struct {
		name  string
		apply api.Apply
		want  string
	}{
		{"no data", startedIn("shop", "web.service", web), needs + "no started unit of the application shop has one; give"},
		{"no set", startedIn("", "web.service", web), needs + "no unit that is tied to this one has any; give"},
		{"no standby", startedIn("shop", "web.service", web, "db.service", withPgdata), needs + "no started unit"},
		{"it is only submitted", intoSet("shop", "web.service", web), "0"},
		{"and then started", to("web.service", api.TargetLaunched), needs + "no started unit"},
		{"together with its database", startedIn("shop", "web.service", web, "db.service", db), "0"},
		{"the last Copies= goes", startedIn("shop", "db.service", withPgdata), needs + "this change leaves its application without one; keep Copies=2 for pgdata"},
		{"the database is unloaded", to("db.service", api.TargetInactive), "0"},
		{"that blocks no other change", startedIn("shop", "cache.service", confinedBase+"Volume=cache:/c\n"), "0"},
		{"the database is back", to("db.service", api.TargetLaunched), "0"},
		{"both go at once", startedIn("shop", "web.service", plain, "db.service", withPgdata), "0"},
	} {
		r.wantBeginning(tt.name, exitAndError(r.client.Apply(r.ctx, tt.apply)), tt.want)
	}
	plan, err := api.DryRunApplyCall.Do(r.ctx, r.client, startedIn("shop", "web.service", web, "db.service", db))
	must(t, err)
	if got := fmt.Sprint(plan.Data); !strings.Contains(got, "cache has no standby, and confirm=replicated of web.service covers only") {
		t.Errorf("the plan says %s", got)
	}
	r.wantBeginning("the option is back", exitAndError(r.client.Apply(r.ctx, startedIn("shop", "web.service", web, "db.service", db))), "0")
	plan, err = api.DryRunApplyCall.Do(r.ctx, r.client, startedIn("shop", "wiki.service", fronted("shop", "Route=wiki.test port=80 confirm=replicated")))
	must(t, err)
	if got := fmt.Sprint(plan.Data); !strings.Contains(got, "cache has no standby, and confirm=replicated of wiki.service") {
		t.Errorf("for a second unit with the option, the plan says %s", got)
	}
}

func TestRouteConfirm_IsOpenToDeployers(t *testing.T) {
	r := guardedRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Gate: "127.0.0.1:7422"})
	r.mustAllow(appcalls.Policy{Copies: 2})
	web := shopRoutes("a.s.example confirm=replicated")
	r.expect("no volume", r.tries(r.ci, startedIn("shop", "shop-web.service", web)), "2 needs a replicated volume")
	r.expect("with a database", r.tries(r.ci, startedIn("shop", "shop-web.service", web,
		"shop-db.service", confinedBase+"Network=none\nVolume=shop-data:/d\n[X-Cluster]\nCopies=2\n")), "0")
}

// confirmedRig has a set with a replicated volume, on one machine with a pool.
func confirmedRig(t *testing.T) policyRig {
	r := guardedRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Gate: "127.0.0.1:7422",
		Facts: map[string]string{registry.FactPool: registry.PoolBtrfs}})
	r.mustAllow(appcalls.Policy{Copies: 2})
	must(t, errOf(r.ci.Apply(r.ctx, shopRuns("shop-db.service", keeping("shop-data", "Copies=2 MaxLoss=1min")))))
	return r
}

func TestRouteConfirm_RemovalIsAWeakening(t *testing.T) {
	const a, confirmed = "a.s.example", "a.s.example confirm=replicated"
	const no = " confirm=no"
	r := confirmedRig(t)
	r.mustApplyAll(webRoutes(confirmed))
	for routes, want := range map[string]string{
		a + no: weakens, "*.s.example" + no: weakens, confirmed + "; " + a + "/pay" + no: weakens,
		confirmed + " port=81": "0", confirmed + "; b.s.example" + no: "0", "b.s.example confirm=replicated": "0",
	} {
		r.expect(routes, r.tries(r.ci, webRoutes(routes)), want)
		r.mustApplyAll(webRoutes(confirmed))
		plan, err := api.DryRunApplyCall.Do(r.ctx, r.client, webRoutes(routes))
		must(t, err)
		if got := fmt.Sprint(plan.Data); strings.Contains(got, "no longer wait") != (want == weakens) {
			t.Errorf("%s: the plan says %s", routes, got)
		}
	}
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	r.expect("when it may", r.tries(r.ci, webRoutes(a+no)), "0")

	const alone = confinedBase + "Network=host\nVolume=wiki:/d\n" +
		"[X-Cluster]\nCopies=2\nMaxLoss=1min\nRoute=wiki.test port=81"
	r.mustApplyAll(startedIn("", "wiki.service", alone+" confirm=replicated\n"))
	plan, err := api.DryRunApplyCall.Do(r.ctx, r.client, startedIn("", "wiki.service", alone+no+"\n"))
	if got := fmt.Sprint(plan.Data, err); !strings.Contains(got, "answers of wiki.test no longer wait") {
		t.Errorf("without a set, the plan says %s", got)
	}
}

func TestRouteConfirm_DeployerLearnsOfAMissingStandby(t *testing.T) {
	r := confirmedRig(t)
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "m2", Facts: map[string]string{registry.FactPool: registry.PoolBtrfs}})
	r.put(registry.AwayKey(machineB), &registry.Away{Shutdown: true})
	for name, volumes := range map[string][]string{"shop": {"hidden", "shop-data"}, "hidden": {"hidden-too"}} {
		r.put(registry.DatasetKey(volumes[0]), &registry.Dataset{Volumes: volumes, Units: []string{name + "-db.service", "hidden.service"},
			Copies: 2, Primary: string(machineA), ConfirmsFor: []string{name + "-web.service"}})
	}
	web := webRoutes("a.s.example confirm=replicated")
	for want, change := range map[string]api.Apply{
		"shop-new can have only 1 of 2 copies; bring m2 back": shopRuns("shop-new.service", keeping("shop-new", "Copies=2 MaxLoss=1min")),
		"shop-data has no standby in sync":                    web,
	} {
		plan, err := api.DryRunApplyCall.Do(r.ctx, r.ci, change)
		if got := fmt.Sprint(plan.Data, err); !strings.Contains(got, want) {
			t.Errorf("the plan says %s, want %q", got, want)
		}
	}
	r.mustApplyAll(web)
	for _, of := range []unit.Name{"", "shop-web.service", "shop-db.service"} {
		list, err := r.ci.DataProblems(r.ctx, of)
		if got := fmt.Sprint(list.Copies, err); !strings.Contains(got, "confirmed without a standby") || strings.Contains(got, "hidden") {
			t.Errorf("the problems of %q are %s", of, got)
		}
	}
}
