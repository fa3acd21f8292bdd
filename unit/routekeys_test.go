package unit

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
)

// routedFile has the lines, with " | " between them, from line 4.
func routedFile(t *testing.T, name Name, lines string) *File {
	t.Helper()
	f, err := Parse(string(name), []byte("[Service]\nExecStart=/bin/web\n[X-Cluster]\n"+strings.ReplaceAll(lines, " | ", "\n")+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestRouteLines(t *testing.T) {
	for _, tt := range []struct {
		name        string
		unit        Name
		lines, want string
	}{
		{name: "a list needs no newer machine", lines: "Route=a.org b.org | RoutePort=80",
			want: "[a.org b.org] ports [0] needs [] secrets [] []"},
		{name: "options cover their line only", lines: "Route=a.org b.org port=81 password=p | Route=c.org | RoutePort=80",
			want: "[a.org port=81 password=p b.org port=81 password=p c.org] ports [0 81] needs [] secrets [{p 4}] []"},
		{name: "a default is an option, too", lines: "Route=a.org backend=http | RoutePort=80",
			want: "[a.org] ports [0] needs []"},
		{name: "confirm= needs a later release", lines: "Route=a.org confirm=replicated | RoutePort=80",
			want: "[a.org confirm=replicated] ports [0] needs []"},
		{name: "a redirect needs no port", lines: "Route=www.a.org redirect=a.org",
			want: "[www.a.org redirect=a.org] ports []"},
		{name: "nor a program", unit: "old.target", lines: "Route=www.a.org redirect=a.org",
			want: "[www.a.org redirect=a.org] ports []"},
		{name: "a line without port= needs the default", lines: "Route=a.org port=81 | Route=b.org",
			want: "needs a port"},
		{name: "a repeated line", lines: "Route=a.org port=81 allow=::1 | Route=A.org/ allow=::1/128 port=81",
			want: "[a.org port=81 allow=::1/128] ports"},
		{name: "a later line can't drop a guard", lines: "Route=a.org port=81 password=p | Route=a.org port=81",
			want: ":5: Route=a.org has other options in line 4; give all"},
		{name: "a drop-in begins anew", lines: "Route=a.org password=p | Route= | Route=b.org | RoutePort=80",
			want: "[b.org] ports [0] needs [] secrets [] []"},
		{name: "a wrong guard is an error in fleet's section, too", lines: "[X-Fleet] | Route=a.org port=81 alow=::1",
			want: ":5: alow=::1 in Route=: a route has no such option; use allow="},
		{name: "a password is not repeated", lines: "Route=a.org password=ann:hunter2",
			want: ":4: password= in Route=: it takes the name of a secret"},
		{name: "an option without its equals sign", lines: "Route=a.org password admins | RoutePort=80",
			want: ":4: Route= takes password for a host name"},
		{name: "a wildcard without a certificate", lines: "Route=*.a.org port=81", want: "ports [81]"},
		{name: "a loop", lines: "Route=a.org redirect=b.org | Route=b.org redirect=a.org",
			want: ":4: redirect= makes a loop: a.org -> b.org -> a.org"},
		{name: "two certificates", lines: "Route=a.org port=81 certificate=cluster | RouteCertificate=tls",
			want: ":4: certificate=cluster contradicts RouteCertificate= in line 5"},
		{name: "the cluster signs a wildcard", lines: "Route=*.a.org port=81 certificate=cluster",
			want: "ports [81]"},
		{name: "a second port", lines: "Route=a.org | RoutePort=80 | Route=b.org | RoutePort=81",
			want: ":7: RoutePort=81 replaces RoutePort=80 of line 5 for all routes; give each route its port"},
		{name: "a port that is taken back", lines: "Route=a.org | RoutePort=80 | RoutePort= | RoutePort=81 | RoutePort=81",
			want: "secrets [] []"},
		{name: "a template has no secret of an instance", unit: "web@.service", lines: "Route=%i.a.org port=80%i allow=%i password=%i | Route=b.org port=1 password=%p",
			want: "secrets [{web 5}] []"},
		{name: "an instance", unit: "web@7.service", lines: "Route=n%i.a.org port=80%i password=p%i auth=/a?b=%%2F",
			want: "[n7.a.org port=807 password=p7 auth=/a?b=%2F] ports [807] needs [] secrets [{p7 4}]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			name := cmp.Or(tt.unit, "web.service")
			f := routedFile(t, name, tt.lines)
			o, err := f.Options(name)
			if errs := f.CheckRouting(name, &o, BackendFacts{}); len(errs) > 0 {
				err = &errs[0]
			}
			r, front := o.Routing(), f.Frontend(name)
			got := fmt.Sprint(r.Rules, " ports ", r.Ports(), " needs ", o.Requirements, " secrets ", front.Secrets(), o.Warnings)
			if err != nil {
				got = err.Error()
			} else if len(front.Rules) != len(r.Rules) {
				t.Errorf("the frontend has %v", front.Rules)
			}
			if !strings.Contains(got, tt.want) {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
}

func TestWhichChangesOfRoutesRestart(t *testing.T) {
	const two = "Route=a.org port=81 | Route=b.org port=82"
	for _, tt := range []struct {
		name, before, after string
		restarts            bool
	}{
		{"the first route", "", "Route=a.org", true},
		{"the first redirect", "", "Route=a.org redirect=b.org", false},
		{"a redirect becomes a site", "Route=a.org redirect=b.org", "Route=a.org", true},
		{"new guards", "Route=a.org", "Route=a.org allow=none password=p auth=/a", false},
		{"confirm=", "Route=a.org", "Route=a.org confirm=replicated", false},
		{"another guard", two + " password=p", two + " password=q", false},
		{"a guard for one path", two, two + " | Route=b.org/x/admin port=82 password=p", false},
		{"another host on the only port", "Route=a.org port=81", "Route=a.org b.org port=81", false},
		{"another order", two, "Route=b.org port=82 | Route=a.org/ port=81", false},
		{"another port", "Route=a.org port=81", "Route=a.org port=82", true},
		{"the default port, too", two, two + " | Route=c.org", true},
		{"swapped ports", two, "Route=a.org port=82 | Route=b.org port=81", true},
		{"a path goes to the other port", two, two + " | Route=b.org/x port=81", true},
	} {
		a, b := routedFile(t, "web.service", tt.before), routedFile(t, "web.service", tt.after)
		if a.SameOnMachine(b) == tt.restarts {
			t.Errorf("%s: restarts is %v", tt.name, !tt.restarts)
		}
	}
}
