package routes

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/secret"
	"github.com/clusterd/clusterd/registry/server/secrets"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/ingressstatus"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

var authority = sync.OnceValues(func() (*pki.Authority, error) { return pki.NewAuthority("test", "machines", time.Now()) })

func openSecret(p *status.Snapshot, name string) ([]byte, error) {
	a, err := authority()
	if err != nil {
		return nil, err
	}
	return secrets.Current(p, a, name)
}

// hashed ends a line in htpasswd format.
const hashed = ":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="

// setSecret takes the revision for the time, too.
func (c *cluster) setSecret(name string, revision uint64, text string) {
	a, err := authority()
	c.must(err)
	box, err := secret.BoxOf(a)
	c.must(err)
	c.write(put(registry.SecretKey(name), &registry.Secret{Revision: revision, ChangedUnixMs: int64(revision)}),
		put(registry.SealedKey(name, revision), &registry.Sealed{Text: box.Seal(name, revision, []byte(text))}))
}

// optionsOf is the part of a summary that options make.
func optionsOf(r ingress.Route) (text string) {
	if r.Refused != "" {
		return " refused"
	}
	if len(r.Allow) > 0 {
		text += strings.ReplaceAll(fmt.Sprint(" ", r.Allow), netip.Prefix{}.String(), "nobody")
	}
	for _, word := range []string{strings.NewReplacer(hashed, "", "\n", "+").Replace(r.Passwords), r.Auth.URL, string(r.Redirect)} {
		if word != "" {
			text += " " + word
		}
	}
	return text
}

// withUsers runs a test in a cluster with some secrets.
func withUsers(t *testing.T, test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.setSecret("admins", 1, "ann"+hashed)
		c.setSecret("staff", 1, "# the door code is 1234\nbob"+hashed+":on leave\r\nann"+hashed+"\n")
		c.setSecret("guests", 1, "gus"+hashed)
		c.setSecret("database", 1, "ann"+hashed+"\nroot:hunter2")
		test(c)
	})
}

// one and two are units of one set with some Route= lines.
func one(lines ...string) app {
	return app{name: "one.service", machine: "a", set: "s", keys: "Route=" + strings.Join(lines, "\nRoute=")}
}

func two(lines ...string) app {
	return app{name: "two.service", machine: "b", set: "s", keys: one(lines...).keys}
}

// updatedTo is a rollout that has not reached the unit's machine.
func (a app) updatedTo(next app) ops {
	return slices.Concat(ops{a.stored()}, a.placed(), next.submitted(func(u *registry.Unit) {
		u.Rollout = &registry.Rollout{Generation: u.Generation, Before: &registry.UnitVersion{File: a.file()}}
	}))
}

// rolledBackFrom is a unit whose versions have failed one after the other.
func (a app) rolledBackFrom(failed ...app) (all ops) {
	history := []*registry.UnitVersion{{File: a.file()}}
	for i, f := range failed {
		all = append(all, f.stored())
		history = append([]*registry.UnitVersion{{File: a.file()}, {File: f.file(), Failed: "it exited", SubmittedUnixMs: int64(i + 1)}}, history...)
	}
	return slices.Concat(all, a.placed(), a.submitted(func(u *registry.Unit) { u.History = history }))
}

func unloaded(u *registry.Unit) { u.Target = registry.Target_INACTIVE }

// problems are those that status shows, one in each line.
func (c *cluster) problems() (text string) {
	c.must(c.readFresh(c.Context(), func(p *status.Snapshot) error {
		routes := c.index.describe(p, all)
		for _, problem := range problemsOf(routes, p.Now) {
			text += fmt.Sprintf("%s: %s; %s\n", problem.About, problem.Text, problem.Fix)
		}
		for _, site := range ingressstatus.SitesOf(p).Troubled(routes) {
			text += site.Name + " is troubled\n"
		}
		return nil
	}))
	return text
}

func (c *cluster) expectProblem(want string) {
	c.Helper()
	if got := c.problems(); !strings.Contains(got, want) || want == "" && got != "" {
		c.Errorf("problems %q\n    want %q", got, want)
	}
}

func TestGuardsInTheTable(t *testing.T) {
	shared := func(a, b string) ops { return append(one("x.test "+a).running(), two("x.test "+b).running()...) }
	const both = " one=.1:80 two=.2:80"
	for _, tt := range []struct {
		name          string
		write         ops
		want, problem string
	}{
		{name: "all guards, and no comment of the secret", write: one("x.test", "x.test/a allow=10.0.0.0/8 password=staff auth=/who").running(),
			want: "x/ one=.1:80; x/a [10.0.0.0/8] ann+bob /who one=.1:80", problem: "x.test/who has no route"},
		{name: "nobody", write: one("x.test allow=none").running(), want: "x/ [nobody] one=.1:80"},
		{name: "a missing secret", write: one("x.test", "x.test/a password=gone").running(),
			want: "x/ one=.1:80; x/a refused one=.1:80", problem: "x.test/a: not served by one.service: the secret gone is not set; set it: clusterctl secret set gone"},
		{name: "a secret of another kind", write: one("x.test password=database").running(),
			want: "x/ refused one=.1:80", problem: "secret database: line 2: the password is not hashed"},
		{name: "an option of a later release", write: append(one("x.test").running(), two("x.test/a y.test passkey=yes").submitted()...),
			want: "x/ one=.1:80; x/a refused; y/ refused", problem: "can't read its unit's file"},

		{name: "an open unit beside a guarded one", write: shared("", "password=admins"), want: "x/ ann" + both},
		{name: "guards of two kinds", write: shared("auth=/who", "allow=::1"), want: "x/ [::1/128] /who" + both, problem: "x.test/who has no route"},
		{name: "overlapping networks", write: shared("allow=10.0.0.0/8,::1", "allow=10.1.0.0/16"), want: "x/ [10.1.0.0/16]" + both},
		{name: "separate networks", write: shared("allow=10.0.0.0/8", "allow=::/0"), want: "x/ [nobody]" + both},
		{name: "overlapping users", write: shared("password=staff", "password=admins"), want: "x/ ann" + both},
		{name: "separate users", write: shared("password=staff", "password=guests"), want: "x/ refused" + both, problem: "without a common line"},
		{name: "one of two secrets is missing", write: shared("password=gone", "password=staff"), want: "x/ refused" + both, problem: "gone is not set"},
		{name: "two authentication services", write: shared("auth=/a", "auth=/b"), want: "x/ refused" + both, problem: "differ in auth="},
		{name: "an unloaded unit guards a shared route", write: append(one("x.test").running(), two("x.test password=admins").submitted(unloaded)...),
			want: "x/ ann one=.1:80"},
		{name: "and keeps its own", write: append(one("x.test").running(), two("x.test/a password=admins").submitted(unloaded)...),
			want: "x/ one=.1:80; x/a ann stopped", problem: "x.test/a is troubled"},

		{name: "an update adds a guard at once", write: one("x.test").updatedTo(one("x.test password=admins")), want: "x/ ann one=.1:80"},
		{name: "and removes it at its end", write: one("x.test password=admins").updatedTo(one("x.test")), want: "x/ ann one=.1:80"},
		{name: "also that of a path", write: one("x.test", "x.test/a password=admins").updatedTo(one("x.test")), want: "x/ one=.1:80; x/a ann one=.1:80"},
		{name: "a rollback keeps a new guard", write: one("x.test allow=::1").rolledBackFrom(one("x.test password=admins")),
			want: "x/ [::1/128] ann one=.1:80", problem: "rolled back; apply a corrected version, or do without: clusterctl ingress drop-guards x.test"},
		{name: "also that of a path, after another failure", write: one("x.test").rolledBackFrom(one("x.test", "x.test/a password=admins"), one("x.test y.test")),
			want: "x/ one=.1:80; x/a ann one=.1:80", problem: "x.test/a: it keeps"},
		{name: "and that of a host below a wildcard", write: one("*.x.test").rolledBackFrom(one("*.x.test", "a.x.test password=admins")),
			want: "*.x/ one=.1:80; a.x/ ann one=.1:80", problem: "a.x.test: it keeps"},
		{name: "and that of a wider route", write: one("x.test/a").rolledBackFrom(one("x.test password=admins")),
			want: "x/a ann one=.1:80", problem: "drop-guards x.test/a"},
		{name: "and that of a wildcard", write: one("a.x.test").rolledBackFrom(one("*.x.test password=admins")),
			want: "a.x/ ann one=.1:80", problem: "a.x.test: it keeps"},
		{name: "and that of a wildcard's path", write: one("a.x.test").rolledBackFrom(one("*.x.test", "*.x.test/a password=admins")),
			want: "a.x/ one=.1:80; a.x/a ann one=.1:80", problem: "a.x.test/a: it keeps"},
		{name: "but not for a path that was to stay open", write: one("x.test/a").rolledBackFrom(one("x.test/a", "x.test password=admins")), want: "x/a one=.1:80"},
		{name: "nor for such a host", write: one("a.x.test").rolledBackFrom(one("a.x.test", "*.x.test/a password=admins")), want: "a.x/ one=.1:80"},
		{name: "and a changed value", write: one("x.test auth=/a").rolledBackFrom(one("x.test auth=/b")),
			want: "x/ /b one=.1:80", problem: "drop-guards x.test"},
		{name: "but undoes a new host", write: one("x.test").rolledBackFrom(one("x.test", "y.test auth=/b")), want: "x/ one=.1:80"},

		{name: "a redirect needs no instance", write: one("x.test redirect=y.test").submitted(unloaded), want: "x/ y.test"},
		{name: "and may have a guard", write: one("x.test redirect=y.test allow=::1", "y.test").running(), want: "x/ [::1/128] y.test; y/ one=.1:80"},
		{name: "a unit that serves goes before it", write: append(one("x.test redirect=y.test").submitted(), two("x.test").running()...), want: "x/ two=.2:80"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withUsers(t, func(c *cluster) {
				c.write(tt.write...)
				c.expect(c.join("c"), tt.want)
				c.expectProblem(tt.problem)
			})
		})
	}
}

func TestPasswordsFollowTheirSecret(t *testing.T) {
	withUsers(t, func(c *cluster) {
		c.write(one("x.test password=later").running()...)
		f := c.join("c")
		c.expect(f, "x/ refused one=.1:80")
		c.setSecret("later", 1, "ann"+hashed)
		c.expect(f, "x/ ann one=.1:80")
		c.setSecret("guests", 2, "gil"+hashed)
		c.expect(f, "nothing")
		c.setSecret("later", 2, "ann"+hashed+"\nbob:hunter2")
		table, _ := c.received(f)
		if sent := fmt.Sprint(table) + c.problems(); strings.Contains(sent, "hunter2") || strings.Contains(sent, hashed) {
			t.Errorf("a part of an invalid secret has left the control machine: %s", sent)
		}
		c.setSecret("later", 3, "bob"+hashed)
		c.expect(f, "x/ bob one=.1:80")
		c.write(one("x.test").running()...)
		c.expect(f, "x/ one=.1:80")
	})
}

func TestListShowsOptions(t *testing.T) {
	withUsers(t, func(c *cluster) {
		c.write(one("x.test", "x.test/a port=81 backend=https password=admins", "y.test redirect=x.test certificate=cluster").submitted()...)
		c.write(two("x.test/a port=82 backend=https allow=::1").submitted()...)
		var got []string
		c.must(c.readFresh(c.Context(), func(p *status.Snapshot) error {
			for _, r := range c.index.describe(p, all) {
				got = append(got, fmt.Sprintf("%s %s %q %v", r.Name, r.Destination(), r.Guards, c.index.hosts[r.Host].entry.ClusterCertificate))
			}
			return nil
		}))
		want := []string{`x.test 80 "" false`, `x.test/a https:81,82 "allow=::1/128 and password=admins" false`, `y.test redirect:x.test "" true`}
		if !slices.Equal(got, want) {
			t.Errorf("listed %q", got)
		}
	})
}

func TestCommonNetworksAdmitWhomAllAdmit(t *testing.T) {
	address := func(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }
	admits := func(list []netip.Prefix, n int) bool {
		return len(list) == 0 || slices.ContainsFunc(list, func(p netip.Prefix) bool { return p.Contains(address(n)) })
	}
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		var lists [3][]netip.Prefix
		var common []netip.Prefix
		for i := range lists {
			for range r.IntN(4) {
				lists[i] = append(lists[i], netip.PrefixFrom(address(r.IntN(16)), 28+r.IntN(5)).Masked())
			}
			common = route.CommonNetworks(common, lists[i])
		}
		for n := range 17 {
			if want := admits(lists[0], n) && admits(lists[1], n) && admits(lists[2], n); admits(common, n) != want {
				t.Fatalf("seed %d: %v of %v is wrong about %s", seed, common, lists, address(n))
			}
		}
	}
}

func TestGuardGaps(t *testing.T) {
	withUsers(t, func(c *cluster) {
		for _, step := range []change{
			{name: "all are alive", want: "[]"},
			{name: "a silent one", write: ops{drop(registry.AliveKey("b"))}, want: "[b]"},
			{name: "one that counts as dead may still serve", after: 2 * status.DeadAfter, want: "[b]"},
			{name: "one that is not selected does not", write: ops{put(registry.IngressKey, &registry.Ingress{MachineIds: []string{"a"}})}, want: "[]"},
			{name: "it is selected again", write: ops{put(registry.IngressKey, &registry.Ingress{})}, want: "[b]"},
			{name: "one that is off does not", write: ops{put(registry.AwayKey("b"), &registry.Away{Shutdown: true})}, want: "[]"},
		} {
			c.write(step.write...)
			pass(step.after)
			p, err := c.snapshot(c.Context())
			c.must(err)
			if got := fmt.Sprint(ingressstatus.FindAccessRuleGaps(p).CutOff); got != step.want {
				t.Errorf("%s: got %s, want %s", step.name, got, step.want)
			}
		}
	})
}

func TestStatusFollowsTheRouteOfAnAuthenticationService(t *testing.T) {
	withUsers(t, func(c *cluster) {
		c.write(one("x.test auth=https://sso.test/check").running()...)
		for _, step := range []struct{ service, problem string }{
			{"sso.test", ""},
			{"sso.test password=admins", "x.test: not served by one.service: auth= can't be asked: sso.test/check has password= or auth= itself; give"},
			{"sso.test allow=::1", ""},
			{"sso.test redirect=y.test", "sso.test/check redirects"},
			{"sso.test/portal", "sso.test/check has no route of its own"},
			{"sso.test sso.test/check", "lies below another site"},
			{"sso.test/check", ""},
		} {
			c.write(two(step.service).running()...)
			c.expectProblem(step.problem)
		}
	})
}
