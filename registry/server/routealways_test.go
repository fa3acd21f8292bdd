package server

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/calls/appcalls"
)

const alwaysRoute = "a.s.example confirm=always"

// alwaysRig has two replicated volumes in the deployer's set, and one in another.
func alwaysRig(t *testing.T) policyRig {
	r := confirmedRig(t)
	r.addTwoPools()
	r.mustApplyAll(shopRuns("shop-keys.service", keeping("shop-keys", "Copies=2 MaxLoss=1min")))
	r.mustApplyAll(startedIn("blog", "blog-db.service", keeping("posts", "Copies=2 MaxLoss=1min")))
	return r
}

func TestRouteConfirm_DeployerKeepsAlways(t *testing.T) {
	const needsGrant = "5 --may-unprotect"
	r := alwaysRig(t)
	rows := []struct{ was, is, want string }{
		{"a.s.example confirm=replicated", alwaysRoute, "0"},
		{alwaysRoute, alwaysRoute + "; a.s.example/pay", "0"},
		{alwaysRoute, alwaysRoute + " confirm-get=yes confirm-except=shop-later", "0"},
		{alwaysRoute, "a.s.example confirm=replicated", needsGrant},
		{alwaysRoute, alwaysRoute + "; a.s.example/pay confirm=no", needsGrant},
		{alwaysRoute + "; a.s.example/pay", "a.s.example/pay", "0"},
		{alwaysRoute + " confirm-get=yes; a.s.example/pay", "a.s.example/pay", needsGrant},
		{alwaysRoute + " confirm-get=yes", alwaysRoute, needsGrant},
		{alwaysRoute + " confirm-with=posts", alwaysRoute, needsGrant},
		{alwaysRoute, alwaysRoute + " confirm-except=shop-k*", needsGrant},
	}
	r.agreesTo("a.s.example,a.s.example/pay")
	for _, row := range rows {
		r.mustApplyAll(webRoutes(row.was))
		r.expect(row.is, r.tries(r.ci, webRoutes(row.is)), row.want)
	}
	r.mustAllow(appcalls.Policy{MayUnprotect: true})
	for _, row := range rows {
		r.mustApplyAll(webRoutes(row.was))
		r.expect(row.is, r.tries(r.ci, webRoutes(row.is)), "0")
	}
}

func TestRouteConfirm_AnotherSetNeedsAGrant(t *testing.T) {
	const lenient = "a.s.example confirm=replicated confirm-with=posts"
	r := alwaysRig(t)
	r.expectRoutes(map[string]string{
		lenient:                              "5 --route-option confirm-with=posts",
		alwaysRoute + " confirm-with=absent": "5 --route-option confirm-with=absent",
	})
	r.mustApplyAll(webRoutes(lenient))
	r.expectRoutes(map[string]string{lenient + " port=81": "0", alwaysRoute + " confirm-with=posts": "5 no grant"})
	r.mustAllow(appcalls.Policy{RouteOptions: []string{"confirm-with=posts"}})
	r.expectRoutes(map[string]string{alwaysRoute + " confirm-with=posts": "0"})
}

// The routed unit is not on the other set's network. A unit without data is.
func TestRouteConfirm_FindsOtherSetsOnItsNetworks(t *testing.T) {
	r := alwaysRig(t)
	onBlog := strings.Replace(fronted("blog", "Copies=2\nMaxLoss=1min"), "[X-Cluster]", "Volume=posts:/d\n[X-Cluster]", 1)
	r.mustApplyAll(startedIn("blog", "blog-db.service", onBlog))
	r.mustApplyAll(shopRuns("shop-api.service", fronted("blog", "")))
	r.expect("unnamed", r.tries(r.client, webRoutes(alwaysRoute)), "2 write confirm-with=posts")
	r.expect("named", r.tries(r.client, webRoutes(alwaysRoute+" confirm-except=posts")), "0")
}
