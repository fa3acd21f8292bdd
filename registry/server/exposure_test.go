package server

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
)

func TestIdentifierWantsTheMachinesOwnCertificate(t *testing.T) {
	r := newRig(t)
	identify, at := Identifier(r.credentials(pki.Control, string(machineB))), netip.MustParseAddrPort(r.tcp)
	must(t, identify(r.ctx, machineA, at))
	if err := identify(r.ctx, machineB, at); err == nil || !strings.Contains(err.Error(), "it is machine "+string(machineA)) {
		t.Errorf("at the address of another machine: %v", err)
	}
	if err := identify(r.ctx, machineA, netip.MustParseAddrPort(newRig(t).tcp)); err == nil {
		t.Error("a machine of another cluster is accepted")
	}
}

func TestPortsOfASharedNetworkAreNotSwappedWithTheirProgram(t *testing.T) {
	for _, tt := range []struct{ owner, head, link, want string }{
		{"group-pod.service", "[Pod]\n", "Pod=group.pod", "2 port 91 of group-pod.service passes between"},
		{"vpn.service", "[Container]\nImage=example.org/vpn\n", "Network=vpn.container", "2 port 91 of vpn.service passes between"},
		{"web.service", "[Container]\nImage=example.org/web\n", "[Unit]\nRequires=web.service", "0"},
	} {
		r := newFrontendRig(t)
		apply := func(public, guarded, version int) string {
			routes := fmt.Sprintf("Network=shop.network\n[X-Cluster]\nRoute=files.example port=%d\nRoute=admin.example port=%d allow=192.0.2.0/24\n", public, guarded)
			app := fmt.Sprintf("[Container]\nImage=example.org/app:%d\n%s\n", version, tt.link)
			return exitAndError(r.client.Apply(r.ctx, intoSet("shop", tt.owner, tt.head+routes, "app.service", app)))
		}
		r.wantBeginning("at first", apply(91, 90, 1), "0")
		r.wantBeginning("a mistake is corrected", apply(90, 91, 1), "0")
		r.wantBeginning("both swap", apply(91, 90, 2), tt.want)
		r.wantBeginning("unused ports", apply(92, 93, 3), "0")
	}
}

// Each row meets what the rows above it have left.
func TestChangesSayWhichRoutesTheyOpen(t *testing.T) {
	r := newFrontendRig(t)
	r.agreesTo("shop.example,shop.example/admin,sso.example,wiki.example") // so that a rollback keeps nothing
	one := func(name, lines string) api.Apply { return intoSet("shop", name, fronted("shop", lines)) }
	change := func(c api.Change) api.Apply { return api.Apply{Changes: []api.Change{c}} }
	const office = " allow=192.0.2.0/24"
	for _, tt := range []struct {
		name  string
		apply api.Apply
		want  string
	}{
		{"a new site", one("web.service", "Route=shop.example"), "public shop.example"},
		{"the same again", one("web.service", "Route=shop.example"), ""},
		{"another edit", one("web.service", "Route=shop.example\nName=front"), ""},
		{"a guard", one("web.service", "Route=shop.example"+office), ""},
		{"a rollback", change(api.Change{Name: "web.service", Version: 1}), "public shop.example"},
		{"a guarded path", one("admin.service", "Route=shop.example/admin"+office), ""},
		{"its port is published", one("admin.service", "Route=shop.example/admin"+office+
			"\n[Container]\nPublishPort=0.0.0.0:8080:80"), "bypass shop.example/admin"},
		{"it is unloaded", change(api.Change{Name: "admin.service", Target: api.TargetInactive}), ""},
		{"it is destroyed", change(api.Change{Name: "admin.service", Target: api.TargetGone}), "public shop.example/admin"},
		{"a login service", one("sso.service", "Route=sso.example"), "public sso.example"},
		{"a site asks it", one("wiki.service", "Route=wiki.example auth=https://sso.example/"), ""},
		{"the service is destroyed", change(api.Change{Name: "sso.service", Target: api.TargetGone}), "reliance wiki.example"},
		{"another set takes its name", intoSet("blog", "blog.service", fronted("blog", "Route=sso.example")), "public sso.example, reliance wiki.example"},
		{"a template", one("site@.service", "Route=sites.example %i.example"), ""},
		{"its first instance", change(api.Change{Name: "site@a.service", Target: api.TargetLaunched}), "public a.example, public sites.example"},
		{"two more", api.Apply{Changes: []api.Change{{Name: "site@b.service", Target: api.TargetLaunched}, {Name: "site@c.service", Target: api.TargetLaunched}}},
			"public b.example, public c.example"},
	} {
		dry, err := r.client.DryRunApply(r.ctx, tt.apply)
		must(t, err)
		applied, err := r.client.Apply(r.ctx, tt.apply)
		must(t, err)
		var got []string
		for _, e := range dry.Routes {
			if got = append(got, e.Kind+" "+e.Route); !slices.Contains(applied.Notes, e.Text) {
				t.Errorf("%s: the notes %q lack %q", tt.name, applied.Notes, e.Text)
			}
		}
		r.wantText(tt.name, strings.Join(got, ", "), tt.want)
	}
}
