package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/policy/shortnames"
	"github.com/clusterd/clusterd/unit"
)

// policyOfNew returns the policy of a set, after a new certificate for it has been used.
func (r policyRig) policyOfNew(set string) string {
	r.t.Helper()
	list, err := rpc.Do(r.ctx, r.firstDeployer(set), appcalls.ListGrantsCall, api.None{})
	must(r.t, err)
	var p appcalls.Policy
	if len(list.Grants) > 0 {
		p = list.Grants[0].Policy
	}
	return fmt.Sprintf("0 isolated=%v records=%dM images=%dG off-control=%v", p.Isolated, p.RecordBytes>>20, p.ImageBytes>>30, p.NoControlMachines)
}

func TestSetDefaults_NewSetIsIsolatedAndLimited(t *testing.T) {
	const none = "0 isolated=false records=0M images=0G off-control=false"
	r := newPolicyRig(t)
	r.expect("an application that had a deployer", r.policyOfNew("shop"), none)
	r.expect("a new application", r.policyOfNew("wiki"), "0 isolated=true records=64M images=20G off-control=false")

	ci := r.deployer("wiki")
	const text = confinedBase + "DropCapability=NET_RAW\n"
	r.servesToAll()
	r.expect("a private image", r.applies(ci, startedIn("wiki", "wiki.service", text)), "5 --run-image")
	images := appcalls.Grant{Set: "wiki", Policy: appcalls.Policy{RunImages: []string{"docker.io/library/*"}}}
	must(t, rpc.Send(r.ctx, r.client, appcalls.AddGrantCall, images))
	r.expect("a common name", r.tries(ci, startedIn("wiki", "nas.service", text)), "5 would hide an external host")
	r.expect("a common secret", r.sets(ci, "wiki", "token", "1"), "5 call it wiki-token")
	r.expect("on the only machine", r.applies(ci, startedIn("wiki", "wiki.service", text)), "0")

	must(t, rpc.Send(r.ctx, r.client, appcalls.AddGrantCall,
		appcalls.Grant{Set: "docs", Policy: appcalls.Policy{RecordBytes: 1 << 30}}))
	r.expect("an earlier grant", r.policyOfNew("docs"), "0 isolated=true records=1024M images=20G")
	removal := appcalls.GrantRemoval{Set: "docs", Policy: appcalls.Policy{Isolated: true}}
	r.expect("grant remove", exitAndError(rpc.Do(r.ctx, r.client, appcalls.RemoveGrantCall, removal)), "0")
	r.expect("a later grant outlasts the next certificate", r.policyOfNew("docs"), "0 isolated=false")
}

func TestSetDefaults_OffControlMachinesOnlyAtNoCost(t *testing.T) {
	r := newPolicyRig(t)
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "m2", EtcdPeer: "192.0.2.2:7423"})
	r.expect("the second machine will be a control machine", r.policyOfNew("a"), "0 off-control=false")
	r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: "w1"})
	r.expect("there is a worker", r.policyOfNew("b"), "0 off-control=true")
	r.expect("the application has units that would move", r.policyOfNew("blog"), "0 isolated=true records=64M images=20G off-control=false")
	r.put(registry.LearnerKey, &registry.Learner{Machine: string(machineB)})
	r.expect("m2 would lose its copy of the cluster store", r.policyOfNew("c"), "0 off-control=false")
}

func TestSetDefaults_ProtectedRouteIsNotRemoved(t *testing.T) {
	r := guardedRig(t)
	r.addTwoPools()
	r.mustApplyAll(startedIn("shop", "shop-db.service", withPgdata+"[X-Cluster]\nCopies=2\n",
		"shop-admin.service", shopRoutes("a.s.example"+fromOffice),
		"shop-web.service", shopRoutes("b.s.example confirm=replicated"),
		"shop-open.service", shopRoutes("c.s.example")))
	removes := func(name string) string { return r.tries(r.ci, shopRuns("shop-"+name+".service", "")) }
	r.expect("an application that is not isolated", removes("admin"), "0")

	r.mustAllow(appcalls.Policy{Isolated: true, RunImages: []string{"docker.io/library/*"}})
	r.expect("a guard", removes("admin"), "5 may not remove a.s.example, which has"+fromOffice)
	r.expect("confirm=", removes("web"), "5 may not remove b.s.example, which has confirm=replicated")
	r.expect("by way of a redirect", r.tries(r.ci, webRoutes("b.s.example redirect=c.s.example")), "5 confirm=replicated")
	r.expect("an open route", removes("open"), "0")
	renamed := shopRuns("shop-admin.service", "", "shop-office.service", shopRoutes("a.s.example"+fromOffice))
	r.expect("a rename", r.tries(r.ci, renamed), "0")

	r.mustAllow(appcalls.Policy{Guards: []string{"a.s.example" + fromOffice}})
	r.expect("a guard that comes back with the route", removes("admin"), "0")
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	r.expect("when it may", removes("web"), "0 !may not remove")
}

func TestSetDefaults_NamingContainersWeakensAGuard(t *testing.T) {
	const wide = "a.s.example allow=10.0.0.0/8,198.51.100.0/24"
	r := guardedRig(t)
	r.expect("the plan", r.applies(r.client, webRoutes(wide)), "0 add their addresses to it: 10.86.0.0/15,10.48.0.0/12,198.51.100.1")
	r.expectRoutes(map[string]string{
		wide + " port=81":               "0 !own containers",
		"a.s.example allow=10.1.0.0/16": "0 !own containers",
		wide + ",10.86.0.0/16":          "5 allow=10.86.0.0/16 lets the cluster's containers call",
		wide + ",198.51.100.1":          "5 allow=198.51.100.1/32 lets",
	})
}

func TestSetDefaults_VolumeJoinsAGroupOnlyWithAGrant(t *testing.T) {
	r := protectedRig(t)
	withTwo := strings.Replace(keeping("shop-pg", adminsKeys), "Volume=", "Volume=shop-more:/m\nVolume=", 1)
	second := shopRuns("shop-db.service", withTwo)
	tied := shopRuns("shop-cache.service", keeping("shop-more", "MachineOf=shop-db.service"))
	const needsBoth = "5 grant --set shop --copies 3 --backup backup"
	r.expect("a second volume", r.tries(r.ci, second), needsBoth)
	r.expect("a tied unit", r.tries(r.ci, tied), needsBoth)
	r.expect("an operator", r.tries(r.client, tied), "0")
	r.expect("a volume by itself", r.tries(r.ci, shopRuns("shop-cache.service", keeping("shop-more", ""))), "0")
	r.expect("an update", r.tries(r.ci, shopRuns("shop-db.service", "# new\n"+keeping("shop-pg", adminsKeys))), "0")
	r.mustAllow(appcalls.Policy{Copies: 3})
	r.expect("with one grant", r.tries(r.ci, tied), "5 grant --set shop --backup backup")
	r.mustAllow(appcalls.Policy{BackupSecrets: []string{"backup"}})
	r.expect("with both", r.tries(r.ci, tied), "0")
}

func TestSetDefaults_RemovedHostNameIsReserved(t *testing.T) {
	r := newWorkerRig(t)
	must(t, errOf(r.client.RemoveMachine(r.ctx, "beta", false)))
	joins := func(hostname, token string) string {
		return exitAndError(r.join(api.JoinRequest{Machine: machineC, Hostname: hostname}, token))
	}
	r.wantBeginning("a worker", joins("BETA", r.workerToken()), "5 join: BETA is the host name of a removed machine")
	r.wantBeginning("with another name", joins("gamma", r.workerToken()), "0")
	r.wantBeginning("an ordinary machine", joins("beta", r.token(0)), "0")
}

func TestSetDefaults_OnlyANewCopyIsClosed(t *testing.T) {
	r := newPolicyRig(t)
	r.mustApplyAll(startedIn("post", "mail.service", "[Service]\nExecStart=/bin/mail\n"))
	applyAs := func(set, version string) string {
		text := "[Service]\nExecStart=/bin/web " + version + "\nEnvironment=SMTP=mail:25\n"
		text += "[X-Cluster]\nAppliedAs=" + set + "\n"
		request := releaseOf(unit.Name(set+"-web.service"), text)
		request.Interrupt = true
		done, err := api.ReleaseCall.At(set).Do(r.ctx, r.client, request)
		must(t, r.cache.Fresh(r.ctx))
		return fmt.Sprint(answered(done.Notes, err), " closed=", shortnames.IsClosed(r.cache.View(), set))
	}
	r.mustApplyAll(startedIn("old", "old-web.service", "[Service]\nExecStart=/bin/web\n[X-Cluster]\nAppliedAs=old\n"))
	r.expect("a stored copy", applyAs("old", "2"), "0 closed=false")
	r.expect("a new copy", applyAs("new", "1"), "0 have no address: mail")
	r.expect("its update", applyAs("new", "2"), "0 closed=true")
}
