package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/declare"
	"github.com/clusterd/clusterd/registry/calls/grant"
	"github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/shortnames"
	"github.com/clusterd/clusterd/unit"
)

// inBothModes runs a test twice. switchOn makes the cluster strict in one run, and does nothing in the other.
// ifStrict returns its first argument in the former run, and its second in the latter.
func inBothModes(t *testing.T, test func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string)) {
	t.Run("strict", func(t *testing.T) {
		switchOn := func(r *rig) { r.put(registry.StrictKey, &registry.Strict{}) }
		test(t, switchOn, func(then, _ string) string { return then })
	})
	t.Run("not strict", func(t *testing.T) {
		test(t, func(*rig) {}, func(_, otherwise string) string { return otherwise })
	})
}

// policyOfNew returns the policy of a set, after a new certificate for it has been used.
func (r policyRig) policyOfNew(set string) string {
	r.t.Helper()
	list, err := grant.ListCall.Do(r.ctx, r.deployer(set), api.None{})
	must(r.t, err)
	var p grant.Policy
	if len(list.Grants) > 0 {
		p = list.Grants[0].Policy
	}
	return fmt.Sprintf("0 isolated=%v records=%dM images=%dG off-control=%v", p.Isolated, p.RecordBytes>>20, p.ImageBytes>>30, p.NoControlMachines)
}

func TestStrictSets_NewSetIsIsolatedAndLimited(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		const none = "0 isolated=false records=0M images=0G off-control=false"
		r := newPolicyRig(t)
		switchOn(r.rig)
		r.expect("a set that had a deployer", r.policyOfNew("shop"), none)
		r.expect("a new set", r.policyOfNew("wiki"), ifStrict("0 isolated=true records=64M images=20G off-control=false", none))

		ci := r.deployer("wiki")
		const text = confinedBase + "DropCapability=NET_RAW\n"
		r.expect("a public image", r.applies(ci, startedIn("wiki", "wiki.service", text)), ifStrict("5 --run-image", "0"))
		images := grant.Grant{Set: "wiki", Policy: grant.Policy{RunImages: []string{"docker.io/library/*"}}}
		must(t, grant.AddCall.Send(r.ctx, r.client, images))
		r.expect("a common name", r.tries(ci, startedIn("wiki", "nas.service", text)), ifStrict("5 would hide an external host", "0"))
		r.expect("a common secret", r.sets(ci, "wiki", "token", "1"), ifStrict("5 call it wiki-token", "0"))
		r.expect("on the only machine", r.applies(ci, startedIn("wiki", "wiki.service", text)), "0")

		must(t, grant.AddCall.Send(r.ctx, r.client, grant.Grant{Set: "docs", Policy: grant.Policy{RecordBytes: 1 << 30}}))
		r.expect("an earlier grant", r.policyOfNew("docs"), ifStrict("0 isolated=true records=1024M images=20G", "0 isolated=false records=1024M images=0G"))
		removal := grant.Removal{Set: "docs", Policy: grant.Policy{Isolated: true}}
		r.expect("grant remove", exitAndError(grant.RemoveCall.Do(r.ctx, r.client, removal)), ifStrict("0", "4"))
		r.expect("a later grant outlasts the next certificate", r.policyOfNew("docs"), "0 isolated=false")
	})
}

func TestStrictSets_OffControlMachinesOnlyAtNoCost(t *testing.T) {
	r := newPolicyRig(t)
	r.put(registry.StrictKey, &registry.Strict{})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "m2", EtcdPeer: "192.0.2.2:7423"})
	r.expect("the second machine will be a control machine", r.policyOfNew("a"), "0 off-control=false")
	r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: "w1"})
	r.expect("there is a worker", r.policyOfNew("b"), "0 off-control=true")
	r.expect("the set has units that would move", r.policyOfNew("blog"), "0 isolated=true records=64M images=20G off-control=false")
	r.put(registry.LearnerKey, &registry.Learner{Machine: string(machineB)})
	r.expect("m2 would lose its copy of the registry", r.policyOfNew("c"), "0 off-control=false")
}

func TestStrictSets_ProtectedRouteIsNotRemoved(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		r := guardedRig(t)
		r.addTwoPools()
		r.mustApplyAll(startedIn("shop", "shop-db.service", withPgdata+"[X-Cluster]\nCopies=2\n",
			"shop-admin.service", shopRoutes("a.s.example"+fromOffice),
			"shop-web.service", shopRoutes("b.s.example confirm=replicated"),
			"shop-open.service", shopRoutes("c.s.example")))
		switchOn(r.rig)
		removes := func(name string) string { return r.tries(r.ci, shopRuns("shop-"+name+".service", "")) }
		r.expect("a set that is not isolated", removes("admin"), "0")

		r.mustAllow(grant.Policy{Isolated: true, RunImages: []string{"docker.io/library/*"}})
		r.expect("a guard", removes("admin"), ifStrict("5 may not remove a.s.example, which has"+fromOffice, "0"))
		r.expect("confirm=", removes("web"), ifStrict("5 may not remove b.s.example, which has confirm=replicated", "0"))
		r.expect("by way of a redirect", r.tries(r.ci, webRoutes("b.s.example redirect=c.s.example")), ifStrict("5 confirm=replicated", "0"))
		r.expect("an open route", removes("open"), "0")
		renamed := shopRuns("shop-admin.service", "", "shop-office.service", shopRoutes("a.s.example"+fromOffice))
		r.expect("a rename", r.tries(r.ci, renamed), "0")

		r.mustAllow(grant.Policy{Guards: []string{"a.s.example" + fromOffice}})
		r.expect("a guard that comes back with the route", removes("admin"), "0")
		r.mustAllow(grant.Policy{MayUnprotect: true})
		r.expect("when it may", removes("web"), "0 !may not remove")
	})
}

func TestStrictSets_NamingContainersWeakensAGuard(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		const wide = "a.s.example allow=10.0.0.0/8,198.51.100.0/24"
		r := guardedRig(t)
		switchOn(r.rig)
		r.expect("the plan", r.applies(r.client, webRoutes(wide)), ifStrict("0 add their addresses to it: 10.86.0.0/15,10.48.0.0/12,198.51.100.1", "0 !strict"))
		r.expectRoutes(map[string]string{
			wide + " port=81":               "0 !strict",
			"a.s.example allow=10.1.0.0/16": "0 !strict",
			wide + ",10.86.0.0/16":          ifStrict("5 allow=10.86.0.0/16 lets the cluster's containers call", "0"),
			wide + ",198.51.100.1":          ifStrict("5 allow=198.51.100.1/32 lets", "0"),
		})
	})
}

func TestStrictSets_VolumeJoinsAGroupOnlyWithAGrant(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		r := protectedRig(t)
		switchOn(r.rig)
		withTwo := strings.Replace(keeping("shop-pg", adminsKeys), "Volume=", "Volume=shop-more:/m\nVolume=", 1)
		second := shopRuns("shop-db.service", withTwo)
		tied := shopRuns("shop-cache.service", keeping("shop-more", "MachineOf=shop-db.service"))
		const needsBoth = "5 grant --set shop --copies 3 --backup backup"
		r.expect("a second volume", r.tries(r.ci, second), ifStrict(needsBoth, "0"))
		r.expect("a tied unit", r.tries(r.ci, tied), ifStrict(needsBoth, "0"))
		r.expect("an operator", r.tries(r.client, tied), "0")
		r.expect("a volume by itself", r.tries(r.ci, shopRuns("shop-cache.service", keeping("shop-more", ""))), "0")
		r.expect("an update", r.tries(r.ci, shopRuns("shop-db.service", "# new\n"+keeping("shop-pg", adminsKeys))), "0")
		r.mustAllow(grant.Policy{Copies: 3})
		r.expect("with one grant", r.tries(r.ci, tied), ifStrict("5 grant --set shop --backup backup", "0"))
		r.mustAllow(grant.Policy{BackupSecrets: []string{"backup"}})
		r.expect("with both", r.tries(r.ci, tied), "0")
	})
}

func TestStrictSets_RemovedHostNameIsReserved(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		r := newWorkerRig(t)
		must(t, errOf(r.client.RemoveMachine(r.ctx, "beta", false)))
		switchOn(r)
		joins := func(hostname, token string) string {
			return exitAndError(r.join(api.JoinRequest{Machine: machineC, Hostname: hostname}, token))
		}
		r.wantBeginning("a worker", joins("BETA", r.workerToken()), ifStrict("5 join: BETA is the host name of a removed machine", "0"))
		r.wantBeginning("with another name", joins("gamma", r.workerToken()), "0")
		r.wantBeginning("an ordinary machine", joins("beta", r.token(0)), "0")
	})
}

func TestStrictSets_OnlyANewCopyIsClosed(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		r := newPolicyRig(t)
		r.mustApplyAll(startedIn("post", "mail.service", "[Service]\nExecStart=/bin/mail\n"))
		applyAs := func(set, version string) string {
			text := "[Service]\nExecStart=/bin/web " + version + "\nEnvironment=SMTP=mail:25\n"
			text += "[X-Cluster]\nAppliedAs=" + set + "\n"
			request := releaseOf(unit.Name(set+"-web.service"), text)
			request.Interrupt = true
			done, err := api.ReleaseCall.At(set).Do(r.ctx, r.client, request)
			must(t, r.copy.Fresh(r.ctx))
			return fmt.Sprint(answered(done.Notes, err), " closed=", shortnames.IsClosed(r.copy.View(), set))
		}
		r.expect("before the switch", applyAs("old", "1"), "0 so they lead outside it: mail")
		switchOn(r.rig)
		r.expect("its update", applyAs("old", "2"), "0 closed=false")
		r.expect("a new copy", applyAs("new", "1"), ifStrict("0 have no address, since it was created in a strict cluster: mail", "0 they lead outside it: mail"))
		r.expect("its update", applyAs("new", "2"), ifStrict("0 closed=true", "0 closed=false"))
	})
}

func TestStrictSets_ConversionLearnsOfTheSwitch(t *testing.T) {
	inBothModes(t, func(t *testing.T, switchOn func(*rig), ifStrict func(string, string) string) {
		r := newRig(t)
		switchOn(r)
		list, err := declare.ListCall.Do(r.ctx, r.deployer("shop"), api.None{})
		r.wantBeginning("declarations", fmt.Sprint(list.Strict, err), ifStrict("true <nil>", "false <nil>"))
	})
}

func TestStrictSets_DryRunNamesWhatStays(t *testing.T) {
	const wide = "a.s.example allow=10.0.0.0/8"
	r := guardedRig(t)
	r.mustApplyAll(shopRuns("shop-db.service", keeping("shop-pg", "Copies=2 MaxLoss=1min")))
	r.mustApplyAll(webRoutes(wide + " confirm=no"))
	r.mustAllow(grant.Policy{Isolated: true, RunImages: []string{"docker.io/library/*"}})
	copied := releaseOf("test-web.service", "[Service]\nExecStart=/bin/web\n[X-Cluster]\nAppliedAs=test\n")
	must(t, api.ReleaseCall.At("test").Send(r.ctx, r.client, copied))
	r.put(registry.RemovedKey(machineB), &registry.Removed{Hostname: "beta"})
	r.put(registry.RemovedKey(machineC), &registry.Removed{})

	plan, err := strict.SetCall.Do(r.ctx, r.client, strict.Switch{Strict: true, DryRun: true})
	for _, finding := range []string{
		"set shop has deployers, and keeps its grants; for the defaults: clusterctl grant --set shop --records 64M --images 20G",
		"will need --may-unprotect to remove a.s.example",
		"they may run beside the cluster's keys",
		"set shop keeps the copies and backups of shop-db.service",
		"set test still reaches other sets by short names",
		"a.s.example admits the containers of every set from 10.86.0.0/15",
		"no worker can join as beta",
		"was not recorded, so it stays free",
	} {
		r.expect("the dry run", answered([]string{fmt.Sprint(plan.Rules)}, err), "0 "+finding)
	}

	r.switchStrict(true)
	r.expect("another unit with the route", r.tries(r.client, shopRuns("shop-b.service", shopRoutes(wide+" confirm=no"))), "0 !strict")
	r.expect("other networks", r.tries(r.client, webRoutes(wide+",192.0.2.0/24 confirm=no")), "0 refuses the cluster's own containers")
}
