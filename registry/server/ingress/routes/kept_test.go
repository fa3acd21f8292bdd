package routes

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
)

// proxyReport is what a proxy with the present table would report.
func (c *cluster) proxyReport() ingress.AccessRuleReport {
	table, err := c.received(c.join("c"))
	c.must(err)
	return table.AccessRuleReport()
}

func (c *cluster) restoreTo(epoch uint64, backup ops) {
	c.write(append(backup, drop(registry.KeptAccessRulesKey),
		put(registry.ClusterKey, &registry.Cluster{Epoch: epoch}))...)
}

func (c *cluster) hears(m registry.MachineID, report ingress.AccessRuleReport) {
	c.must(c.editKept(c.Context(), c.store.Commit, func(_ *status.Snapshot, x *index, k *registry.KeptAccessRules) { x.takeReport(k, m, report) }))
}

func (c *cluster) drops(names ...string) (dropped []string) {
	c.must(c.editKept(c.Context(), c.store.Commit, func(p *status.Snapshot, x *index, k *registry.KeptAccessRules) { dropped = x.drop(p, k, names) }))
	return dropped
}

func TestRestoreOpensNoRoute(t *testing.T) {
	for _, tt := range []struct {
		name          string
		backup, last  app
		want, problem string
	}{
		{"the same access rules", one("x.test password=admins"), one("x.test password=admins", "y.test"), "x/ ann one=.1:80", ""},
		{"a guard that was removed", one("x.test password=admins"), one("x.test"), "x/ ann one=.1:80", ""},
		{"a path that a shorter route guards alike", one("x.test auth=https://sso.test/a"), one("x.test x.test/a auth=https://sso.test/a"), "x/ https://sso.test/a one=.1:80", ""},
		{"a new guard", one("x.test"), one("x.test password=admins"), "x/ refused one=.1:80",
			"x.test: not served by one.service: it had password=admins before the restore; apply its files again, or do without: clusterctl ingress drop-guards x.test"},
		{"a narrower one", one("x.test allow=::/0"), one("x.test allow=::1"), "x/ refused one=.1:80", "it had allow=::1/128"},
		{"a new path", one("x.test"), one("x.test", "x.test/a auth=https://sso.test/a"), "x/ one=.1:80; x/a refused", "x.test/a: not served: it had auth=https://sso.test/a"},
		{"a new host below a wildcard", one("*.x.test"), one("*.x.test", "a.x.test auth=https://sso.test/a"), "*.x/ one=.1:80; a.x/ refused", "a.x.test: not served"},
		{"a path that was open", one("x.test auth=https://sso.test/a", "x.test/open"), one("x.test auth=https://sso.test/a"), "x/ https://sso.test/a one=.1:80; x/open refused one=.1:80", "x.test/open: not served"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withUsers(t, func(c *cluster) {
				c.write(tt.backup.running()...)
				ofBackup := c.told(c.join("c"))
				c.write(tt.last.running()...)
				ofLast, first := c.told(c.join("c")), c.proxyReport()
				for epoch := range uint64(2) { // a second restore loses the record, too
					report := c.proxyReport()
					c.restoreTo(2+epoch, tt.backup.running())
					c.hears("c", report)
					c.expect(c.join("b"), tt.want)
					c.must(c.forgetRegained(c.Context(), c.store.Commit))
					c.expectProblem(tt.problem)
				}

				c.write(tt.last.running()...)
				c.expect(c.join("b"), ofLast)
				c.expectProblem("")
				c.must(c.forgetRegained(c.Context(), c.store.Commit))

				// From then on the access rules can change on purpose, whatever a late machine reports.
				c.write(tt.backup.running()...)
				c.hears("a", first)
				c.expect(c.join("b"), ofBackup)
			})
		})
	}
}

func TestRestoreBringsNoPasswordBack(t *testing.T) {
	withUsers(t, func(c *cluster) {
		c.write(one("x.test password=admins").running()...)
		c.setSecret("admins", 2, "bob"+hashed)
		report := c.proxyReport()
		c.setSecret("admins", 1, "ann"+hashed)
		c.restoreTo(2, nil)
		c.hears("c", report)
		f := c.join("c")
		c.expect(f, "x/ refused one=.1:80")
		c.expectProblem("newer passwords before the restore; set their secret again")
		c.setSecret("admins", 3, "cy"+hashed)
		c.expect(f, "x/ cy one=.1:80")
	})
}

func TestDropLostGuards(t *testing.T) {
	withUsers(t, func(c *cluster) {
		c.write(one("x.test y.test auth=https://sso.test/a").running()...)
		report := c.proxyReport()
		c.write(one("x.test").running()...)
		c.hears("c", report) // without a restore, it is only behind
		c.expectProblem("")

		c.restoreTo(2, nil)
		c.hears("c", report)
		f := c.join("c")
		c.expect(f, "x/ refused one=.1:80; y/ refused")
		c.expectList(func(set string) bool { return set == "other" })
		forCertificates, err := c.Table(c.Context())
		c.must(err)
		if len(forCertificates.Hosts) != 1 {
			t.Errorf("a report gets certificates for %s", summary(forCertificates))
		}
		if got := c.drops("x.test", "z.test"); !slices.Equal(got, []string{"x.test"}) {
			t.Errorf("dropped %v", got)
		}
		c.hears("b", report)
		c.expect(f, "x/ one=.1:80; y/ refused")
		c.drops("y.test")
		c.expect(f, "x/ one=.1:80")
	})
}

func TestDropGuardsOfARollback(t *testing.T) {
	withUsers(t, func(c *cluster) {
		open, failed := one("x.test"), one("x.test password=admins")
		expectUsers := func(want int) {
			p, err := c.snapshot(c.Context())
			c.must(err)
			if got := p.Secrets.Users()["admins"]; len(got) != want {
				t.Errorf("the secret is used by %v", got)
			}
		}
		c.write(open.rolledBackFrom(failed)...)
		f := c.join("c")
		c.expect(f, "x/ ann one=.1:80")
		expectUsers(1)
		c.drops("x.test")
		c.expect(f, "x/ one=.1:80")
		expectUsers(0)
		c.write(open.rolledBackFrom(failed, one("x.test password=guests"))...)
		c.expect(f, "x/ gus one=.1:80")

		next := one("x.test y.test")
		c.write(next.submitted(func(u *registry.Unit) {
			u.History = []*registry.UnitVersion{{File: next.file()}, {File: open.file()}, {File: failed.file(), Failed: "it exited", SubmittedUnixMs: 9}}
		})...)
		c.expect(f, "x/ one=.1:80; y/ one=.1:80")
	})
}

func TestNewProxyWaitsForReports(t *testing.T) {
	for name, ends := range map[string]func(*cluster){
		"until one has had a table":    func(c *cluster) { c.hears("b", ingress.AccessRuleReport{Epoch: 1}) },
		"or all have had none":         func(c *cluster) { c.hears("b", ingress.AccessRuleReport{}) },
		"or they don't report in time": func(*cluster) { pass(status.DeadAfter + assignWait) },
	} {
		for _, other := range []registry.Op{alive("b"), drop(registry.AliveKey("b"))} {
			withUsers(t, func(c *cluster) {
				c.restoreTo(2, ops{other})
				c.hears("a", ingress.AccessRuleReport{})
				c.hears("c", ingress.AccessRuleReport{})
				if _, err := c.follow(c.Context(), "a"); err == nil {
					t.Errorf("%s: it gets a table at once", name)
				}
				ends(c)
				c.join("a")
			})
		}
	}
}

func TestRestoreOpensNoTCPRoute(t *testing.T) {
	withUsers(t, func(c *cluster) {
		running := func(a app) ops {
			return append(a.submitted(), a.assigned(registry.Target_LAUNCHED), a.reported(a.listening(c)))
		}
		c.write(running(one("tcp://:2222 port=22 allow=::1"))...)
		report := c.proxyReport()
		c.restoreTo(2, running(one("tcp://:2222 port=22")))
		c.hears("c", report)
		c.expect(c.join("b"), "tcp://:2222/ refused one=.1:22")
		c.expectProblem("tcp://:2222: not served by one.service: it had allow=::1/128")
		c.drops("tcp://:2222")
		c.expect(c.join("b"), "tcp://:2222/ one=.1:22")
	})
}
