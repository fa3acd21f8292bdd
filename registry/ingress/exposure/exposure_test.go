package exposure

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// unitsOf reads units with "|" between them, and ";" between their lines. A line is a route, a
// key of [Container], or "plain" or "pod". The units are u0, u1, and so on, and their default port is 80.
func unitsOf(t *testing.T, text string) (units []Unit) {
	t.Helper()
	for i, one := range strings.Split(text, "|") {
		head, tail := "[Container]\nImage=app\n", "[X-Cluster]\nRoutePort=80\n"
		name := unit.Name(fmt.Sprintf("u%d.service", i))
		for line := range strings.SplitSeq(one, ";") {
			switch line = strings.TrimSpace(line); {
			case line == "":
			case line == "plain":
				head = "[Service]\nExecStart=/bin/app\n"
			case line == "pod":
				head, name = "[Pod]\n", "u-pod.service"
			case line == "RoutePort=", line == "Network=joined.network":
				tail += line + "\n"
			case line[0] >= 'A' && line[0] <= 'Z':
				head += line + "\n"
			default:
				tail += "Route=" + line + "\n"
			}
		}
		if !strings.Contains(tail, "Route=") {
			continue
		}
		loaded, err := container.Load(name, []byte(head+tail))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := loaded.File.Options(name); err != nil {
			t.Fatal(err)
		}
		units = append(units, UnitOf(name, loaded.File))
	}
	return units
}

type change struct{ name, before, after, want string }

// check compares the effects of one kind, without their fixes and the words that all have.
func check(t *testing.T, kind string, changes []change) {
	shorten := strings.NewReplacer(" becomes public", "", "the access rule of ", "", " can be bypassed", "", ".service", "")
	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			var got []string
			after := unitsOf(t, c.after)
			for _, e := range Effects(unitsOf(t, c.before), after) {
				if text, _, _ := strings.Cut(e.Text, "; "); e.Kind == kind {
					got = append(got, shorten.Replace(text))
				}
			}
			if got := strings.Join(got, " | "); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
			if again := Effects(after, after); len(again) > 0 {
				t.Errorf("without a change: %v", again)
			}
		})
	}
}

func TestRoutesBecomePublic(t *testing.T) {
	const (
		office   = "a.test allow=192.0.2.0/24"
		widened  = "a.test: its allow= admits everybody, and had allow=192.0.2.0/24"
		admin    = "a.test/admin password=p"
		fallsOut = "a.test/admin: its route with password=p is removed, so the open route a.test serves it"
	)
	check(t, Public, []change{
		{"a new route", "", "a.test", "a.test: it has no access rule"},
		{"two on one line", "", "b.test a.test", "a.test: it has no access rule | b.test: it has no access rule"},
		{"a new path of a public host", "a.test", "a.test | a.test/metrics", "a.test/metrics: it has no access rule"},
		{"other options are no guards", "", "a.test port=90 backend=https certificate=cluster", "a.test: it has no access rule"},
		{"a new one with a password", "", "a.test password=p", ""},
		{"with networks", "", office, ""},
		{"with an authentication service", "", "a.test auth=https://login.test/verify", ""},
		{"for nobody", "", "a.test allow=none", ""},
		{"for everybody", "", "a.test allow=0.0.0.0/0", "a.test: its allow= admits everybody"},
		{"a new redirect", "", "a.test redirect=b.test", ""},
		{"a redirect becomes a site", "a.test redirect=b.test", "a.test", "a.test: it has no access rule"},
		{"a guarded site becomes a redirect", office, "a.test redirect=b.test", ""},
		{"a second unit shares a route", "a.test", "a.test | a.test", ""},
		{"a route moves to another unit", "a.test", " | a.test", ""},
		{"another spelling", "a.test/x", "a.TEST./x/", ""},
		{"another port", "a.test", "a.test port=90", ""},
		{"a public route goes", "a.test; a.test/x", "a.test", ""},
		{"a guard comes", "a.test", office, ""},

		{"the guard goes", "a.test password=p", "a.test", "a.test: it has no access rule, and had password=p"},
		{"allow=none goes", "a.test allow=none", "a.test", "a.test: it has no access rule, and had allow=none"},
		{"one of two guards goes", office + " password=p", office, ""},
		{"one guard for another", office, "a.test password=p", ""},
		{"it goes with a rename", "a.test password=p", " | a.test", "a.test: it has no access rule, and had password=p"},
		{"one of two units drops it", office + "|" + office, "a.test |" + office, ""},
		{"the other one goes", "a.test | a.test password=p", "a.test", "a.test: it has no access rule, and had password=p"},
		{"wider networks", office, "a.test allow=192.0.0.0/8", ""},
		{"all of IPv4", office, "a.test allow=0.0.0.0/0", widened},
		{"all of IPv6", office, office + ",::/0", widened},
		{"all global addresses", office, "a.test allow=2000::/3", widened},
		{"all in pieces", office, "a.test allow=192.0.0.0/2,0.0.0.0/1,128.0.0.0/2", widened},
		{"a piece is missing", office, "a.test allow=192.0.0.0/2,0.0.0.0/1", ""},
		{"everybody with a password", office, "a.test allow=0.0.0.0/0 password=p", ""},
		{"a guard that was none goes", "a.test allow=::/0", "a.test", ""},

		{"a guarded path goes", "a.test;" + admin, "a.test", fallsOut},
		{"with its unit", "a.test |" + admin, "a.test", fallsOut},
		{"by a typing error", "a.test;" + admin, "a.test; a.test/admn password=p", fallsOut},
		{"it gets longer", "a.test;" + admin, "a.test; a.test/admin/x password=p", fallsOut},
		{"it gets shorter", "a.test; a.test/admin/x password=p", "a.test;" + admin, ""},
		{"below a guarded host", office + ";" + admin, office, ""},
		{"below a redirect", "a.test redirect=b.test;" + admin, "a.test redirect=b.test", ""},
		{"beside a path with the same letters", "a.test/ad;" + admin, "a.test/ad", ""},
		{"with its whole host", "a.test;" + admin, "", ""},
		{"an open path below a guard", office, office + "; a.test/hook", "a.test/hook: it has no access rule, and that of a.test no longer covers it"},

		{"a wildcard takes over", "*.a.test; x.a.test password=p", "*.a.test", "x.a.test: its route with password=p is removed, so the open route *.a.test serves it"},
		{"not while the host has a route", "*.a.test; x.a.test/1 x.a.test/2 password=p", "*.a.test; x.a.test/1 password=p", ""},
		{"nor two labels below", "*.a.test; y.x.a.test password=p", "*.a.test", ""},
		{"a host leaves a guarded wildcard", "*.a.test password=p", "*.a.test password=p; x.a.test", "x.a.test: it has no access rule, and that of *.a.test no longer covers it"},
	})
}

func TestWaysAroundGuards(t *testing.T) {
	const (
		guarded   = "a.test password=p"
		published = "a.test: u0 publishes port 80 as port 8080 of 0.0.0.0"
		same      = " leads to the same port and paths of u0"
	)
	check(t, Bypass, []change{
		{"a member of a network", "", "Network=n.network;" + guarded, ""},
		{"the machine closes one without an address", "", "PublishPort=8080:80;" + guarded, ""},
		{"a published port", "", "PublishPort=0.0.0.0:8080:80;" + guarded, published},
		{"beside a network", guarded, "Network=n.network; PublishPort=0.0.0.0:8080:80;" + guarded, published},
		{"the guard comes later", "PublishPort=0.0.0.0:8080:80; a.test", "PublishPort=0.0.0.0:8080:80;" + guarded, published},
		{"without a guard", "", "PublishPort=0.0.0.0:8080:80; a.test", ""},
		{"another port", "", "PublishPort=80:22;" + guarded, ""},
		{"the public route's port", "", "PublishPort=80:80; b.test;" + guarded + " port=90", ""},
		{"the route's own port", "", "PublishPort=0.0.0.0:99:90;" + guarded + " port=90", "a.test: u0 publishes port 90 as port 99 of 0.0.0.0"},
		{"the only port", "", "RoutePort=; PublishPort=0.0.0.0:8080:80;" + guarded, published},
		{"in a range", "", "PublishPort=0.0.0.0:8078-8081:78-81;" + guarded, published},
		{"UDP", "", "PublishPort=8080:80/udp;" + guarded, ""},
		{"a free port", "", "PublishPort=0.0.0.0::80;" + guarded, "a.test: u0 publishes port 80 as a free port of 0.0.0.0"},
		{"on loopback", "", "PublishPort=127.0.0.1:8080:80; PublishPort=[::1]:8080:80;" + guarded, ""},
		{"on one address", "", "PublishPort=192.0.2.1:8080:80;" + guarded, "a.test: u0 publishes port 80 as port 8080 of 192.0.2.1"},
		{"then on all", "PublishPort=192.0.2.1:8080:80;" + guarded, "PublishPort=0.0.0.0:8080:80;" + guarded, published},
		{"another password", "PublishPort=0.0.0.0:8080:80;" + guarded, "PublishPort=0.0.0.0:8080:80; a.test password=q", ""},
		{"a further instance", "PublishPort=0.0.0.0:8080:80;" + guarded, "PublishPort=0.0.0.0:8080:80;" + guarded +
			"| PublishPort=0.0.0.0:8081:80;" + guarded, ""},
		{"all ports", "", "PodmanArgs=--publish-all;" + guarded, ""},
		{"a variable", "", "PublishPort=${PORT}:80;" + guarded, "a.test: u0 may publish its port at an address that a variable names"},
		{"a pod", "", "pod; PublishPort=0.0.0.0:8080:80;" + guarded, strings.Replace(published, "u0", "u-pod", 1)},
		{"the machine's network", "", "Network=host;" + guarded, ""},
		{"with the image's port", "", "RoutePort=; Network=host;" + guarded, ""},
		{"a plain service", "", "plain;" + guarded, ""},
		{"one that has joined a network", "", "plain; Network=joined.network;" + guarded, ""},
		{"a guarded redirect", "", "plain;" + guarded + " redirect=b.test", ""},

		{"a second name", guarded, guarded + "; b.test", "a.test: the open route b.test" + same},
		{"with the default port spelled out", "", guarded + "; b.test port=80", "a.test: the open route b.test" + same},
		{"with another port", "", guarded + "; b.test port=90", ""},
		{"of another unit", "", guarded + "| b.test", ""},
		{"that redirects", "", guarded + "; b.test redirect=a.test", ""},
		{"with another guard", "", guarded + "; b.test allow=192.0.2.0/24", ""},
		{"for some paths", "", guarded + "; b.test/api", "a.test: the open route b.test/api" + same},
		{"that are open anyway", "", guarded + "; a.test/api b.test/api", ""},
		{"a guarded path of an open host", "", "a.test; a.test/admin password=p", ""},
		{"which its second name lacks", "", "a.test b.test; a.test/admin password=p", "a.test/admin: the open route b.test" + same},
		{"which both names have", "", "a.test b.test; a.test/admin b.test/admin password=p", ""},
		{"which leads to another unit there", "", "b.test; a.test/admin password=p | b.test/admin", ""},
		{"paths that only begin alike", "", "b.test/ad; a.test/admin password=p", ""},
		{"a wildcard", "", "*.a.test; x.a.test password=p", "x.a.test: the open route *.a.test" + same},
	})
}

func TestFillsAgreesWithCounting(t *testing.T) {
	r, full := rand.New(rand.NewPCG(1, 2)), 0
	whole := netip.MustParsePrefix("192.0.2.0/28")
	for range 2000 {
		var networks []netip.Prefix
		for range r.IntN(14) {
			networks = append(networks, netip.PrefixFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(r.IntN(20))}), 29+r.IntN(4)).Masked())
		}
		want := true
		for a := whole.Addr(); whole.Contains(a); a = a.Next() {
			want = want && slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) })
		}
		if fills(networks, whole) != want {
			t.Fatalf("%v: want %v", networks, want)
		}
		if want {
			full++
		}
	}
	if full < 100 {
		t.Errorf("only %d cases fill the network", full)
	}
}

func TestPortPassesBetweenRoutes(t *testing.T) {
	ports := func(public, guarded int) string {
		return fmt.Sprintf("a.test/files port=%d; a.test/admin port=%d password=p", public, guarded)
	}
	const passes = " of u0 passes between the protected route a.test/admin and the public route a.test/files"
	check(t, Bypass, []change{
		{"a swap", ports(90, 91), ports(91, 90), "port 91" + passes},
		{"the public route takes the guarded port", ports(90, 91), ports(91, 92), "port 91" + passes},
		{"a rollback would do that", ports(90, 91), ports(92, 90), "port 90" + passes},
		{"a new route takes the default port", "a.test/admin password=p", ports(80, 91), "port 80" + passes},
		{"unused ports", ports(90, 91), ports(92, 93), ""},
		{"a shared port is split", ports(90, 90), ports(90, 91), ""},
		{"two are merged", ports(90, 91), ports(91, 91), ""},
		{"another unit has them", ports(90, 91), "|" + ports(91, 90), ""},
		{"two public routes swap", "a.test port=90; b.test port=91", "a.test port=91; b.test port=90", ""},
	})
}
