package server

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// shopRoutes is a container of shop with Route= lines that semicolons separate.
func shopRoutes(lines string) string {
	return fronted("shop", "RoutePort=80\nRouteCertificate=shop-tls\nRoute="+strings.ReplaceAll(lines, "; ", "\nRoute="))
}

func guardedRig(t *testing.T) policyRig {
	r := newPolicyRig(t)
	must(t, errOf(rpc.Do(r.ctx, r.client, appcalls.AddGrantCall,
		appcalls.Grant{Set: "shop", GrantItems: appcalls.GrantItems{Hosts: []string{"*.s.example"}}})))
	r.setCertificate("shop", "shop-tls")
	const users = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"
	for name, set := range map[string]string{"admins": "", "staff": "", "shop-users": "shop", "blog-users": "blog"} {
		r.expect(name, r.sets(r.client, set, name, users), "0")
	}
	return r
}

func (r policyRig) expectRoutes(rows map[string]string) {
	r.t.Helper()
	for lines, want := range rows {
		r.expect(lines, r.tries(r.ci, shopRuns("shop-web.service", shopRoutes(lines))), want)
	}
}

func TestPolicy_RouteOptions(t *testing.T) {
	r := guardedRig(t)
	r.mustApplyAll(intoSet("blog", "blog-web.service", fronted("blog", "RoutePort=80\nRoute=blog.s.example auth=https://LOGIN.x.s.example/v")))
	r.mustAllow(appcalls.Policy{RouteOptions: []string{"password=staff", "auth=https://sso.s.example/v"}})
	const outside = "5 an address outside the application"
	r.expectRoutes(map[string]string{
		"a.s.example port=9000 allow=192.0.2.0/24": "0",
		"a.s.example redirect=b.example":           "0",
		"a.s.example password=shop-users":          "0",
		"a.s.example password=staff":               "0",
		"a.s.example password=admins":              "5 --route-option password=admins",
		"a.s.example password=blog-users":          "5 has no secret blog-users",
		"a.s.example password=unset":               "5 has no secret unset",

		"a.s.example auth=/oauth2/auth; a.s.example/oauth2":        "0",
		"a.s.example auth=https://b.s.example/v; b.s.example":      "0",
		"a.s.example auth=https://sso.s.example/v":                 "0",
		"a.s.example auth=https://sso.s.example/v/../admin":        outside,
		"a.s.example auth=https://b.s.example/v":                   outside,
		"a.s.example auth=https://b.s.example:8443/v; b.s.example": outside,
		"a.s.example auth=https://b.y.s.example/v; *.y.s.example":  outside,
		"a.s.example auth=https://blog.s.example/private":          outside,
		"a.s.example auth=http://192.0.2.9/":                       outside,
		"a.s.example auth=https://[2001:db8::9]/":                  outside,

		"login.x.s.example": "5 answers the auth= of other routes",
		"*.x.s.example":     "5 answers the auth= of other routes",
		"sso.s.example":     "5 answers the auth= of other routes",
	})
	r.expect("an allowed password is not readable", r.tries(r.ci, shopRuns("shop-a.service", confinedBase+"Secret=staff\n")), "5 has no secret staff")
	r.expect("a port that it does not publish", r.tries(r.ci, shopRuns("shop-a.service", confinedBase+"[X-Cluster]\nRoute=a.s.example port=9000\n")), "0")
	r.expect("a template", r.applies(r.ci, shopRuns("shop-t@.service", shopRoutes("t.s.example password=%i"))), "0")
	r.expect("its instance", r.tries(r.ci, onlyChange(api.Change{Name: "shop-t@admins.service"})), "5 has no secret admins")
}

func TestPolicy_RequiredGuards(t *testing.T) {
	r := guardedRig(t)
	r.mustApplyAll(shopRuns("shop-old.service", shopRoutes("old.test.s.example")))
	r.expect("an open route", r.allow(appcalls.Policy{Guards: []string{
		"a.s.example/admin password=admins", "a.s.example/admin/health", "*.test.s.example allow=192.0.2.0/24", "b.test.s.example auth=https://sso.example/v",
	}}), "0 it serves old.test.s.example without allow=192.0.2.0/24")
	const admin, open = "a.s.example/admin password=admins", "5 which an admin requires"
	r.expectRoutes(map[string]string{
		"a.s.example; " + admin:                 "0",
		"a.s.example password=admins":           "0",
		"a.s.example/administrator":             "0",
		"a.s.example/admin allow=none":          "0",
		admin + "; a.s.example/admin/health/x":  "0",
		"a.s.example":                           "5 write Route=" + admin,
		"*.s.example":                           open,
		"a.s.example/admin":                     open,
		"A.S.example./admin/":                   open,
		"a.s.example/admin password=shop-users": open,
		"a.s.example/admin redirect=b.example":  open,
		admin + "; a.s.example/admin/users":     open,
		"b.s.example password=admins":           "5 has no secret admins",

		"a.test.s.example allow=192.0.2.0/24":           "0",
		"a.test.s.example allow=192.0.2.7":              "0",
		"a.test.s.example allow=192.0.2.0/23":           open,
		"a.test.s.example allow=192.0.2.0/24,::/0":      open,
		"deep.a.test.s.example":                         open,
		"*.test.s.example allow=192.0.2.0/24":           "5 serves b.test.s.example without auth=",
		"b.test.s.example auth=https://sso.example/v":   open,
		"b.test.s.example allow=192.0.2.7 auth=/always": open,

		"b.test.s.example allow=192.0.2.7 auth=https://sso.example/v":                  "0",
		"b.test.s.example allow=192.0.2.7 auth=https://sso.example/v auth-headers=X-A": open,
	})
	r.expect("the open unit's next text", r.tries(r.ci, shopRuns("shop-old.service", shopRoutes("old.test.s.example")+"# new\n")), open)
	r.expect("two units", r.applies(r.ci, shopRuns("shop-web.service", shopRoutes("a.s.example"), "shop-admin.service", shopRoutes(admin))), "0")
	r.expect("the guarded one goes", r.applies(r.ci, shopRuns("shop-admin.service", "")), open)
	r.expect("both go", r.applies(r.ci, shopRuns("shop-admin.service", "", "shop-web.service", "")), "0")
	r.expect("and one comes back", r.applies(r.ci, shopRuns("shop-web.service", shopRoutes("a.s.example"))), open)
}

func TestPolicy_AnOperatorsGuardStays(t *testing.T) {
	r := guardedRig(t)
	r.agreesTo("a.s.example,b.s.example") // so that a rollback keeps nothing
	const rest, open = "; a.s.example/public; b.s.example auth=https://sso.example/v", "5 which an admin requires"
	r.mustApplyAll(shopRuns("shop-web.service", shopRoutes("a.s.example")), shopRuns("shop-web.service", shopRoutes("a.s.example password=admins"+rest)))
	r.expectRoutes(map[string]string{
		"a.s.example port=81 password=admins" + rest:         "0",
		"a.s.example a.s.example/new password=admins" + rest: "0",
		"a.s.example" + rest:                                 open,
		"a.s.example allow=none" + rest:                      open,
		"a.s.example password=shop-users" + rest:             open,
		"a.s.example password=admins; a.s.example/x" + rest:  open,
		"a.s.example c.s.example password=admins" + rest:     "5 has no secret admins",
		"a.s.example password=admins":                        "5 may not remove b.s.example",
	})
	r.expect("a second unit", r.tries(r.ci, shopRuns("shop-b.service", shopRoutes("b.s.example/x"))), open)
	r.expect("rollback", r.tries(r.ci, onlyChange(api.Change{Name: "shop-web.service", Version: 1})), open)
	r.expect("destroy", r.tries(r.ci, shopRuns("shop-web.service", "")), "5 may not remove a.s.example")
	r.expect("rename", r.tries(r.ci, shopRuns("shop-web.service", "", "shop-b.service", shopRoutes("a.s.example password=admins"+rest))), "0")
}

func TestPolicy_PasswordsInUseStayValid(t *testing.T) {
	r := guardedRig(t)
	r.mustApplyAll(shopRuns("shop-web.service", shopRoutes("a.s.example password=admins; b.s.example password=shop-users")))
	for value, want := range map[string]string{
		"garbage":                               "2 line 1: it is not USER:HASH",
		"ann:hunter2":                           "2 !hunter2",
		"# nobody":                              "2 keeps its value",
		"bob:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=": "0",
	} {
		r.expect(value, r.sets(r.client, "", "admins", value), want)
		r.expect(value+" from a deployer", r.sets(r.ci, "shop", "shop-users", value), want)
		r.expect(value+" without a route", r.sets(r.client, "", "staff", value), "0")
	}
	r.expect("a deployer learns no route", r.sets(r.ci, "shop", "admins", "garbage"), "5 !a.s.example")
}

func TestPolicy_OperatorLearnsThatAGuardIsNotRequired(t *testing.T) {
	r := guardedRig(t)
	r.agreesTo("a.s.example,a.s.example/x,b.s.example,b.s.example/x,b.s.example/open,old.s.example")
	const lan, silent = " allow=192.0.2.0/24", "0 !--guard"
	web := func(lines string) api.Apply { return shopRuns("shop-web.service", shopRoutes(lines)) }
	r.expect("a set without deployers", r.tries(r.client, intoSet("blog", "blog-web.service", fronted("blog", "RoutePort=80\nRoute=blog.example"+lan))), silent)
	r.expect("a deployer's own guard", r.applies(r.ci, web("a.s.example; old.s.example"+lan)), silent)
	r.mustAllow(appcalls.Policy{Guards: []string{"b.s.example" + lan, "b.s.example/open"}})
	for lines, want := range map[string]string{
		"a.s.example" + lan:                     "0 clusterctl grant --set shop --guard 'a.s.example" + lan + "'",
		"a.s.example/x password=shop-users":     "0 --guard 'a.s.example/x password=shop-users'",
		"old.s.example allow=::1":               "0 --guard 'old.s.example allow=::1/128'",
		"b.s.example password=shop-users" + lan: "0 --guard 'b.s.example" + lan + " password=shop-users'",
		"old.s.example" + lan:                   silent,
		"b.s.example/x" + lan:                   silent,
		"b.s.example/open" + lan:                silent,
		"d.s.example":                           silent,
		"a.s.example password=admins":           silent, // a deployer can't remove that route
	} {
		r.expect(lines, r.tries(r.client, web(lines)), want)
	}
}
