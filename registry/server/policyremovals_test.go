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

const (
	fromOffice = " allow=192.0.2.0/24"
	weakens    = "5 grant --set shop --may-unprotect"
)

func webRoutes(lines string) api.Apply { return shopRuns("shop-web.service", shopRoutes(lines)) }

func (r policyRig) editRecord(name unit.Name, edit func(*registry.Unit)) {
	u := r.unit(name)
	edit(u)
	r.put(registry.UnitKey(name), u)
}

func TestPolicy_NoGuardIsWeakenedByDefault(t *testing.T) {
	const a, admin = "a.s.example", "a.s.example/admin"
	rows := []struct{ was, is, want string }{
		{a + fromOffice, a, weakens},
		{a + fromOffice, a + " allow=192.0.2.0/23", weakens},
		{a + fromOffice, a + fromOffice + ",::/0", weakens},
		{a + fromOffice, a + " password=shop-users", weakens},
		{a + fromOffice, a + fromOffice + "; " + admin, weakens},
		{a + fromOffice, "*.s.example", weakens},
		{"*.s.example" + fromOffice, a + "; *.s.example" + fromOffice, weakens},
		{a + "; " + admin + fromOffice, a, weakens},
		{a + " allow=none", a + fromOffice, weakens},
		{a + " password=shop-users", a, weakens},
		{a + " password=staff", a + " password=shop-users", weakens},
		{a + fromOffice + " password=staff", a + fromOffice, weakens},
		{a + " auth=/who", a + " auth=/anybody", weakens},

		{a, a + fromOffice, "0"},
		{a + fromOffice, a + " port=81" + fromOffice, "0"},
		{a + fromOffice, a + " allow=192.0.2.7 password=staff", "0"},
		{a + fromOffice, a + " allow=none", "0"},
		{a + fromOffice, "b.s.example", "0 b.s.example becomes public"},
		{admin + fromOffice, a + fromOffice, "0"},
		{a + " password=shop-users", a + " password=staff", "0"},
		{a + " auth=/who", a + " auth=/who auth-headers=X-User auth-signin=/in", "0"},
	}
	r := guardedRig(t)
	r.agreesTo("a.s.example,a.s.example/admin,a.s.example/x,b.s.example")
	r.mustAllow(appcalls.Policy{RouteOptions: []string{"password=staff"}})
	for _, tt := range rows {
		r.mustApplyAll(webRoutes(tt.was))
		r.expect(tt.was+" to "+tt.is, r.tries(r.ci, webRoutes(tt.is)), tt.want)
	}
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	for _, tt := range rows {
		r.mustApplyAll(webRoutes(tt.was))
		r.expect(tt.was+" to "+tt.is+", when it may", r.tries(r.ci, webRoutes(tt.is)), "0")
	}
	r.mustApplyAll(webRoutes(a + " password=admins"))
	r.expect("a guard that it could not bring back", r.tries(r.ci, webRoutes(a)), "5 an admin requires")
}

func TestPolicy_NoCommandDropsAGuard(t *testing.T) {
	r := guardedRig(t)
	r.agreesTo("a.s.example,b.s.example,a.s.example/public,a.s.example/x") // so that a rollback keeps nothing
	open, guarded := shopRoutes("a.s.example"), shopRoutes("a.s.example"+fromOffice)
	r.mustApplyAll(shopRuns("shop-web.service", open), shopRuns("shop-web.service", guarded))
	release := releaseOf("shop-web.service", open)
	release.Units = append(release.Units, api.ReleaseUnit{Name: "shop-network.service", File: unit.Hash(r.unit("shop-network.service").File)})
	r.expect("apply", r.plans(r.ci, release), weakens)
	r.expect("rollback", r.tries(r.ci, onlyChange(api.Change{Name: "shop-web.service", Version: 1})), weakens)
	r.expect("a rename", r.tries(r.ci, shopRuns("shop-web.service", "", "shop-b.service", open)), weakens)
	r.expect("to a template without instances", r.tries(r.ci, shopRuns("shop-web.service", open, "shop-t@.service", guarded)), weakens)
	r.expect("a rename with the guard", r.tries(r.ci, shopRuns("shop-web.service", "", "shop-b.service", guarded)), "0")
	r.expect("destroy --set", answered(nil, errOf(api.DestroySetCall.At("shop").Do(r.ctx, r.ci, api.None{}))), "0")
}

func TestPolicy_ARequiredGuardSaysHowWeakItMayGet(t *testing.T) {
	r := guardedRig(t)
	r.mustAllow(appcalls.Policy{Guards: []string{"a.s.example" + fromOffice, "a.s.example/health"}})
	const has = "a.s.example allow=192.0.2.7 password=shop-users"
	r.mustApplyAll(webRoutes(has))
	r.expectRoutes(map[string]string{
		"a.s.example password=shop-users" + fromOffice: "0",
		has + "; a.s.example/health":                   "0",
		"a.s.example" + fromOffice:                     weakens,
		"a.s.example password=shop-users":              "5 an admin requires",
	})
}

// The ingress applies the guards of all units that share a route.
func TestPolicy_AGuardInAnotherUnitBlocksNoUpdate(t *testing.T) {
	for _, guard := range []string{fromOffice, " password=admins"} {
		r := guardedRig(t)
		r.mustApplyAll(webRoutes("a.s.example"), shopRuns("shop-door.service", shopRoutes("a.s.example"+guard)))
		r.expect("an unrelated unit", r.tries(r.ci, shopRuns("shop-db.service", confinedBase)), "0")
		r.expect("the open unit", r.tries(r.ci, webRoutes("a.s.example port=81")), "0")
		r.expect("a longer path", r.tries(r.ci, webRoutes("a.s.example/x")), "5 without"+guard)
		r.expect("the guarding unit goes", r.tries(r.ci, shopRuns("shop-door.service", "")), "5 without"+guard)
	}
}

func TestPolicy_AGuardKeptThroughARollbackStays(t *testing.T) {
	for _, kept := range []string{"a.s.example" + fromOffice, "a.s.example; a.s.example/admin password=admins"} {
		r := guardedRig(t)
		r.agreesTo("a.s.example,a.s.example/admin")
		r.mustApplyAll(webRoutes("a.s.example"), webRoutes(kept), webRoutes("a.s.example"))
		next := webRoutes("a.s.example port=81")
		r.expect("an operator has removed it", r.tries(r.ci, next), "0")
		r.editRecord("shop-web.service", func(u *registry.Unit) { u.History[1].Failed = "it exited" })
		r.expect("the engine has", r.tries(r.ci, next), "5 it serves a.s.example")
		r.expect("with the guard", r.tries(r.ci, webRoutes(kept+" port=81")), "0")
		r.expect("another unit", r.tries(r.ci, shopRuns("shop-db.service", confinedBase)), "0")
		pin := api.Change{Name: "shop-web.service", Images: map[string]string{"busybox": pushedDigest(1)}}
		r.expect("the same text with a new image", r.tries(r.ci, onlyChange(pin)), "0")
	}
}

// A change that supersedes another one and fails is rolled back to the state before both.
func TestPolicy_AnOperatorsProtectionSettlesFirst(t *testing.T) {
	const db, waits = "shop-db.service", "1 has not settled"
	plain, protected := keeping("shop-pg", ""), keeping("shop-pg", "Backup=daily [Container] Exec=serve")
	next := protected + "Environment=V=2\n"
	begin := func() policyRig {
		r := newPolicyRig(t)
		r.setValues(r.client, "", "backup=1")
		r.mustAllow(appcalls.Policy{BackupSecrets: []string{"backup"}})
		r.mustApplyAll(shopRuns(db, plain))
		return r
	}
	r := begin()
	must(t, r.beginRelease(r.client, interrupting(db, plain+"MayExit=yes\n")))
	r.expect("a release that protects nothing", r.plans(r.ci, interrupting(db, next)), "0")
	must(t, r.beginRelease(r.ci, interrupting(db, protected)))
	r.expect("its own release", r.plans(r.ci, interrupting(db, next)), "0")
	must(t, r.beginRelease(r.client, interrupting(db, protected+"Environment=V=1\n")))
	r.expect("an operator's", r.plans(r.ci, interrupting(db, next)), waits)
	r.expect("the same files join it", r.plans(r.ci, interrupting(db, protected+"Environment=V=1\n")), "0")
	r.expect("before the unit has had its turn", r.plans(r.ci, interrupting(db, plain)), waits)
	r.editRelease(func(last *registry.Release) { last.Phase = registry.ReleasePhase_RELEASE_ROLLED_BACK })
	r.expect("once it has ended", r.plans(r.ci, interrupting(db, next)), "0")

	r = begin()
	r.mustApplyAll(shopRuns(db, protected))
	r.expect("an operator's update", r.tries(r.ci, shopRuns(db, next)), waits)
	r.expect("another unit", r.tries(r.ci, shopRuns("shop-web.service", confinedBase)), "0")
	r.editRecord(db, func(u *registry.Unit) { u.Rollout = nil })
	r.expect("once it has settled", r.tries(r.ci, shopRuns(db, next)), "0")
}

func TestPolicy_AnOperatorsKeys(t *testing.T) {
	const box = confinedBase + "Network=none\n"
	const ranked, refused = box + "Volume=shop-pg:/d\n[X-Cluster]\nPriority=5\n", "5 may not add or change Priority="
	r := newPolicyRig(t)
	r.mustApplyAll(shopRuns("shop-db.service", ranked, "shop-t@.service", ranked, "shop-files.service", box+"Volume=/srv:/srv\n",
		"shop-early.service", "[Container]\nImage=busybox\nVolume=/etc/localtime:/etc/localtime\n"))
	for _, code := range []string{"0", "5"} {
		for _, tt := range []struct{ name, text, want string }{
			{"shop-db.service", ranked + "MayExit=yes\n", "0 !Priority"},
			{"shop-t@1.service", ranked, "0 !Priority"},
			{"shop-db.service", ranked + "Priority=6\n", refused},
			{"shop-other.service", ranked, refused},
			{"shop-t@2.service", ranked + "Priority=%i\n", refused},
			{"shop-db.service", ranked + "[X-Fleet]\nPriority=6\n", "5 Priority="},
			{"shop-db.service", box, code + " drops an operator's Priority="},
			{"shop-db.service", ranked + "Priority=\n", code + " drops an operator's Priority="},
			{"shop-files.service", box, code + " drops an operator's Volume="},
			{"shop-early.service", box, "0 !drops"},
		} {
			r.expect(tt.name+"\n"+tt.text, r.tries(r.ci, shopRuns(tt.name, tt.text)), tt.want)
		}
		r.mustAllow(appcalls.Policy{Isolated: true})
	}
}

func TestPolicy_OneWarningOfEachKind(t *testing.T) {
	r := newPolicyRig(t)
	var units []string
	for i := range 12 {
		units = append(units, fmt.Sprintf("app%d.service", i), confinedBase)
	}
	got := r.applies(r.ci, shopRuns(append(units, "zoo.service", withPgdata)...))
	for words, want := range map[string]int{"--isolate": 4, "with NET_RAW": 1, "DNS name": 1, "the image": 1, "new volume pgdata": 1, "(and 12 more": 3} {
		if n := strings.Count(got, words); n != want {
			t.Errorf("%q is said %d times, want %d", words, n, want)
		}
	}
}

func TestPolicy_LimitOfGuardedRoutes(t *testing.T) {
	r := guardedRig(t)
	paths := func(under string, n int) (line string) {
		for i := range n {
			line += fmt.Sprintf("a.s.example/%s/%d ", under, i)
		}
		return line
	}
	const guard, refused = "password=shop-users", "5 more than 250 protected routes"
	r.expect("open ones", r.tries(r.ci, webRoutes(paths("x", 251))), "0")
	r.expect("at the limit", r.tries(r.ci, webRoutes(paths("x", 250)+guard)), "0")
	r.expect("beyond it", r.tries(r.ci, webRoutes(paths("x", 251)+guard)), refused)
	each := shopRoutes(paths("%i", 126) + guard)
	r.expect("one instance", r.applies(r.ci, shopRuns("shop-t@.service", each, "shop-t@1.service", each)), "0")
	r.expect("two", r.tries(r.ci, shopRuns("shop-t@2.service", each)), refused)
	r.mustApplyAll(webRoutes(paths("x", 126) + guard))
	r.expect("an update of an operator's", r.tries(r.ci, webRoutes(paths("x", 126)+guard+" port=81")), "0")
}
