package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
)

func all(string) bool { return true }

// listed marks a route that needs attention with "!".
func listed(r ingress.RouteState) string {
	mark := map[bool]string{true: "!"}[len(problemsOf([]ingress.RouteState{r}, time.Time{})) > 0]
	return strings.TrimSpace(fmt.Sprintf("%s %s %d/%d%s %s", r.Name, r.Set, r.Ready, r.Total, mark, r.Problem))
}

func (c *cluster) expectList(sees func(string) bool, want ...string) {
	c.Helper()
	var got []string
	c.must(c.readFresh(c.Context(), func(p *status.Snapshot) error {
		for _, r := range c.index.describe(p, sees) {
			got = append(got, listed(r))
		}
		return nil
	}))
	if !slices.Equal(got, want) {
		c.Errorf("listed %q\n  want %q", got, want)
	}
}

func TestListSaysWhy(t *testing.T) {
	noPort := func(o *registry.Observed) {
		o.Backend = &registry.Backend{Problem: "it names two ports; set RoutePort="}
	}
	noBackend := func(o *registry.Observed) { o.Backend = nil }
	loaded := func(u *registry.Unit) { u.Target = registry.Target_LOADED }
	unplaced := func(a app) registry.Op { return drop(registry.AssignmentKey(a.machine, a.name)) }
	for _, tt := range []change{
		{write: report(withdrawn), want: "1/2"},
		{write: report(noPort), want: "1/2!"},
		{write: report(noBackend), want: "1/2"},
		{write: ops{unplaced(web2)}, want: "1/2"},
		{write: append(web2.submitted(loaded), web2.assigned(registry.Target_LOADED), web2.reported(func(o *registry.Observed) { o.Active = "inactive" })), want: "1/1"},
		{write: ops{web1.reported(withdrawn), web2.reported(withdrawn)}, want: "0/2 web@1.service on a: it is about to be stopped"},
		{write: ops{web1.reported(withdrawn), web2.reported(noPort)}, want: "0/2! web@2.service on b: it names two ports; set RoutePort="},
		{write: ops{unplaced(web1), unplaced(web2)}, want: "0/2 web@1.service is on no machine; see clusterctl explain web@1.service"},
		{write: append(web1.submitted(loaded), unplaced(web1), drop(registry.UnitKey(web2.name))), want: "0/0 web@1.service is not started"},
	} {
		inShop(t, func(c *cluster, _ *follower) {
			c.write(tt.write...)
			c.expectList(all, "shop.test shop "+tt.want)
		})
	}
}

func TestListNamesAnAuthServiceThatMayNotAnswer(t *testing.T) {
	site, sso := one("x.test auth=https://sso.test/check"), two("sso.test")
	for _, tt := range []struct {
		write ops
		want  string
	}{
		{one("x.test auth=http://sso:9000/check").running(), "x.test: auth= takes sso for a host"},
		{one("x.test auth=http://sso.test:9000/check").running(), ""},
		{append(site.running(), sso.running()...), ""},
		{append(site.running(), sso.submitted(unloaded)...), "x.test: it refuses everybody, because auth= asks sso.test: two.service is not started"},
	} {
		withUsers(t, func(c *cluster) {
			c.write(tt.write...)
			c.expectProblem(tt.want)
		})
	}
}
