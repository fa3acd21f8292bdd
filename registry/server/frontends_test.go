package server

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// fronted is a confined container on an overlay network. Its lines of [X-Cluster] begin in line 6.
func fronted(set, lines string) string {
	return confinedBase + "Network=" + set + ".network\n[X-Cluster]\n" + lines + "\n"
}

// newFrontendRig has a control machine with the ingress, and an overlay network for the sets shop and blog.
func newFrontendRig(t *testing.T) *rig {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Address: "198.51.100.1",
		Gate: "127.0.0.1:7422", Addresses: []string{"192.0.2.1/24", "2001:db8::1/64"}})
	for _, set := range []string{"shop", "blog"} {
		r.mustApplyAll(intoSet(set, set+"-network.service", "[Network]\nDriver=overlay\n"))
	}
	return r
}

func exitAndError[T any](_ T, err error) string { return fmt.Sprint(api.ExitCode(err), " ", err) }

func (r *rig) wantBeginning(what, got, want string) {
	r.t.Helper()
	if !strings.HasPrefix(got, want) {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func (r *rig) setCertificate(set, name string) {
	r.t.Helper()
	_, err := api.SetSecretsCall.Do(r.ctx, r.client, api.SecretValues{Set: set, Secrets: []api.SecretValue{{Name: name, Text: []byte(rand.Text())}}})
	must(r.t, err)
}

// Each row meets what the rows above it have left.
func TestFrontends_AreExclusive(t *testing.T) {
	r := newFrontendRig(t)
	r.setCertificate("", "tls")
	r.setCertificate("", "tls2")
	r.setCertificate("blog", "blog-tls")
	r.mustApplyAll(intoSet("shop", "local-network.service", "[Network]\n"))
	one := func(set, name, lines string) api.Apply { return intoSet(set, name, fronted("shop", lines)) }
	rename := one("shop", "dns2.service", "Address=192.0.2.53/24")
	rename.Changes = append(rename.Changes, api.Change{Name: "dns.service", Target: api.TargetGone})
	change := func(c api.Change) api.Apply { return api.Apply{Changes: []api.Change{c}} }
	for _, tt := range []struct {
		name  string
		apply api.Apply
		want  string
	}{
		{"a free host", one("shop", "web.service", "Route=shop.example"), "0"},
		{"a path in the same application", one("shop", "api.service", "Route=shop.example/api\nRouteCertificate=tls"), "0"},
		{"a path in another application", one("blog", "blog.service", "Route=blog.example\nRoute=SHOP.example./blog"),
			"5 blog.service:7: the host shop.example, with all its paths, belongs to api.service of the application shop"},
		{"without a set", one("", "loose.service", "Route=shop.example"), "5 loose.service:6: the host shop.example"},
		{"a second environment", one("staging", "staging-web.service", "Route=shop.example\nAppliedAs=staging"),
			"5 staging-web.service:6: the host shop.example, with all its paths, belongs to api.service of the application shop; --as doesn't rename it, so give this environment its own in a drop-in"},
		{"units without a set share", intoSet("", "a.service", fronted("shop", "Route=loose.example"), "b.service", fronted("shop", "Route=loose.example/b")), "0"},
		{"one of them is adopted", one("blog", "a.service", "Route=loose.example"), "5 a.service:6: the host loose.example, with all its paths, belongs to b.service, which has no application"},
		{"both are adopted", intoSet("blog", "a.service", fronted("shop", "Route=loose.example"), "b.service", fronted("shop", "Route=loose.example/b")), "0"},
		{"a host is given up", one("blog", "old.service", "Route=old.example"), "0"},
		{"in the next version", one("blog", "old.service", "Route=new.example"), "0"},
		{"and taken", one("shop", "heir.service", "Route=old.example"), "0"},
		{"a rollback", change(api.Change{Name: "old.service", Version: 1}), "5 old.service:6: the host old.example"},
		{"an operator's wildcard over another set's name", one("blog", "any.service", "Route=*.shop.example\nRouteCertificate=tls"), "0"},
		{"and a name below it", one("shop", "www.service", "Route=www.shop.example"), "0"},
		{"a template", one("blog", "site@.service", "Route=%i.example"), "0"},
		{"an instance with a taken host", change(api.Change{Name: "site@shop.service", Target: api.TargetLaunched}), "5 site@shop.service:6: the host shop.example"},
		{"an instance has its template's set", change(api.Change{Name: "site@loose.service", Target: api.TargetLaunched}), "0"},

		{"another certificate", one("shop", "web.service", "Route=shop.example\nRouteCertificate=tls2"), "2 web.service:7: the host shop.example has RouteCertificate=tls in api.service"},
		{"both change it", intoSet("shop", "web.service", fronted("shop", "Route=shop.example\nRouteCertificate=tls2"), "api.service", fronted("shop", "Route=shop.example/api\nRouteCertificate=tls2")), "0"},
		{"two certificates at once", intoSet("shop", "c.service", fronted("shop", "Route=c.example\nRouteCertificate=tls"), "d.service", fronted("shop", "Route=c.example\nRouteCertificate=tls2")), "2 d.service:7: the host c.example"},
		{"no such passwords", one("shop", "c.service", "Route=c.example password=none"), "2 c.service:6: there is no secret none; store its users first"},
		{"another set's passwords", one("shop", "c.service", "Route=c.example password=blog-tls"), "5 c.service:6: the secret blog-tls belongs to another application"},
		{"a redirect", one("shop", "r1.service", "Route=r1.example redirect=r2.example"), "0"},
		{"another set closes a loop", one("blog", "r2.service", "Route=r2.example redirect=r1.example"), "2 r2.service:6: redirect= makes a loop: r2.example -> r1.example -> r2.example"},
		{"a redirect is turned around", intoSet("shop", "r1.service", fronted("shop", "Route=r1.example"), "r2.service", fronted("shop", "Route=r2.example redirect=r1.example")), "0"},
		{"no such secret", one("shop", "c.service", "Route=c.example\nRouteCertificate=none"), "2 c.service:7: there is no secret none"},
		{"another set's secret", one("shop", "c.service", "Route=c.example\nRouteCertificate=blog-tls"), "5 c.service:7: the secret blog-tls belongs to another application"},
		{"only a bridge", intoSet("shop", "c.service", fronted("local", "Route=c.example")), "0"},

		{"a free address", one("shop", "dns.service", "Address=192.0.2.53/24 2001:db8::53/64"), "0"},
		{"a taken address", one("shop", "c.service", "Address=2001:DB8:0::53/128"), "5 c.service:6: the address 2001:db8::53 belongs to dns.service"},
		{"a rename", rename, "0"},
		{"one address twice", intoSet("shop", "c.service", fronted("shop", "Address=192.0.2.9/24"), "d.service", fronted("shop", "Address=192.0.2.9/24")), "5 d.service:6: the address 192.0.2.9 belongs to c.service"},
		{"a machine's address", one("shop", "c.service", "Address=192.0.2.1/24"), "2 c.service:6: 192.0.2.1 is the own address of the machine m1"},
		{"a machine's address in the cluster", one("shop", "c.service", "Address=198.51.100.1/24"), "2 c.service:6: 198.51.100.1 is the own address"},
		{"no machine's network", one("shop", "c.service", "Address=198.51.100.2/24"), "2 c.service:6: the address 198.51.100.2 is outside the networks of all machines"},
		{"too wide", one("shop", "c.service", "Address=192.0.2.9/2"), "2 c.service:6: Address=192.0.2.9/2 has a wider prefix than its network, 192.0.2.0/24; write Address=192.0.2.9/24"},
		{"a stand-in's name", one("shop", string(unit.Name("web.service").StandIn()), ""), "2 cluster-standin-web.service: that name is reserved"},
	} {
		r.wantBeginning(tt.name, exitAndError(r.client.Apply(r.ctx, tt.apply)), tt.want)
	}
}

func TestFrontends_OneOfSeveralWins(t *testing.T) {
	r := newFrontendRig(t)
	for _, line := range []string{"Route=shop.example", "Address=192.0.2.53/24"} {
		exits := make([]int, 6)
		var running sync.WaitGroup
		for i := range exits {
			set := fmt.Sprint(strings.ToLower(line[:4]), i)
			running.Go(func() {
				_, err := r.client.Apply(r.ctx, intoSet(set, set+".service", fronted("shop", line)))
				exits[i] = api.ExitCode(err)
			})
		}
		running.Wait()
		if got := fmt.Sprint(exits); strings.Count(got, "0") != 1 || strings.Count(got, "5") != len(exits)-1 {
			t.Errorf("%s: the exit codes are %s, want one 0, and 5 for the others", line, got)
		}
	}
}

// No engine runs here, so the first release stays under way, and its unit has no record.
func TestFrontends_OfReleases(t *testing.T) {
	r := newFrontendRig(t)
	release := func(set, lines string) string {
		return exitAndError(api.ReleaseCall.At(set).Do(r.ctx, r.client, releaseOf(unit.Name(set+".service"), fronted("shop", lines))))
	}
	r.wantBeginning("the first", release("one", "Route=a.example"), "0")
	r.wantBeginning("the second", release("two", "Route=a.example"), "5 two.service:6: the host a.example, with all its paths, belongs to one.service of the application one; try again when")
}

func TestFrontends_CertificateAndWarning(t *testing.T) {
	r := newFrontendRig(t)
	r.setCertificate("", "tls")
	applied, err := r.client.Apply(r.ctx, intoSet("shop", "web.service", fronted("shop", "Route=shop.example\nRouteCertificate=tls")))
	if must(t, err); !strings.Contains(fmt.Sprint(applied.Notes), "web.service:6: nothing serves Route= while the ingress is not enabled") {
		t.Errorf("the notes are %q", applied.Notes)
	}
	before := r.unit("web.service")
	r.setCertificate("", "tls")
	if after := r.unit("web.service"); after.Generation != before.Generation || len(after.Secrets) > 0 {
		t.Errorf("a new certificate has changed the unit, or its machine would get it: %v", after)
	}
	r.wantBeginning("secret remove", exitAndError(0, r.client.RemoveSecret(r.ctx, "tls")), "5 secret tls: web.service names it")

	r.put(registry.IngressKey, &registry.Ingress{})
	applied, err = r.client.Apply(r.ctx, intoSet("shop", "web.service", fronted("shop", "Route=www.example")))
	if must(t, err); strings.Contains(fmt.Sprint(applied.Notes), "not enabled") {
		t.Errorf("with the ingress the notes are %q", applied.Notes)
	}
}

func TestFrontends_PasswordsStayOffTheUnitsMachine(t *testing.T) {
	r := newFrontendRig(t)
	r.setCertificate("", "admins")
	r.put(registry.IngressKey, &registry.Ingress{})
	guarded := intoSet("shop", "web.service", fronted("shop", "Route=a.example password=admins\nRoute=b.example password=admins"))
	r.mustApplyAll(guarded)
	if secrets := r.unit("web.service").Secrets; len(secrets) > 0 {
		t.Errorf("the unit's machine would get %v", secrets)
	}
}

func TestFrontends_DeployersNeedGrants(t *testing.T) {
	r := newFrontendRig(t)
	r.setCertificate("", "tls")
	r.setCertificate("shop", "shop-tls")
	items := func(hosts, addresses string) appcalls.GrantItems {
		return appcalls.GrantItems{Hosts: strings.Fields(hosts), Addresses: strings.Fields(addresses)}
	}
	give := func(set, hosts, addresses string) string {
		return exitAndError(rpc.Do(r.ctx, r.client, appcalls.AddGrantCall,
			appcalls.Grant{Set: set, GrantItems: items(hosts, addresses)}))
	}
	deploy := func(lines string) string {
		return exitAndError(r.deployer("shop").Apply(r.ctx, intoSet("shop", "web.service", fronted("shop", lines))))
	}
	operate := func(name, lines string) string {
		return exitAndError(r.client.Apply(r.ctx, intoSet("blog", name, fronted("blog", lines))))
	}
	// The calls of the rows are made in this order.
	for i, row := range [][2]string{
		{deploy("Route=a.shop.example"), "5 web.service:6: the host a.shop.example is not granted to the application shop; ask an admin to run: clusterctl grant --set shop --host a.shop.example"},
		{deploy("Address=192.0.2.53/24"), "5 web.service:6: the address 192.0.2.53 is not granted"},
		{give("shop", "*.Shop.example", "192.0.2.53"), "0"},
		{deploy("Route=a.b.shop.example\nAddress=192.0.2.53/24"), "0"},
		{deploy("Route=shop.example"), "5 web.service:6: the host shop.example is not granted"},
		{deploy("Route=a.shop.example password=tls"), "5 web.service:6: the application shop has no secret tls"},
		{deploy("Route=a.shop.example\nRouteCertificate=tls"), "5 web.service:7: the application shop has no secret tls"},
		{give("blog", "a.shop.example", ""), "5 host *.shop.example belongs to application shop; take it back first: clusterctl grant remove --set shop --host '*.shop.example'"},
		{give("blog", "", "192.0.2.53"), "5 address 192.0.2.53 belongs to application shop"},
		{give("blog", "https://blog.example", ""), "2 host"},
		{give("blog", "", "192.0.2.54/24"), "2 \"192.0.2.54/24\" is not an IP address"},
		{operate("blog.service", "Route=blog.example blog.shop.example *.x.shop.example\nRouteCertificate=tls"), "0"},
		{give("shop", "blog.example", ""), "5 host blog.example is used by blog.service of application blog"},
		{deploy("Route=blog.shop.example"), "5 web.service:6: the host blog.shop.example, with all its paths, belongs to a unit of another application;"},
		{deploy("Route=a.x.shop.example"), "5 web.service:6: a.x.shop.example would take requests from the wildcard of a unit of another application"},
		{give("shop", "a.x.shop.example", ""), "0"},
		{deploy("Route=a.x.shop.example *.shop.example\nRouteCertificate=shop-tls"), "0"},
		{exitAndError(rpc.Do(r.ctx, r.client, appcalls.RemoveGrantCall,
			appcalls.GrantRemoval{Set: "shop", GrantItems: items("*.shop.example", "192.0.2.53")})), "0"},
		{exitAndError(rpc.Do(r.ctx, r.client, appcalls.RemoveGrantCall, appcalls.GrantRemoval{Set: "shop",
			GrantItems: items("", "192.0.2.53")})), "4 application shop has no address 192.0.2.53"},
		{deploy("Route=c.shop.example"), "5 web.service:6: the host c.shop.example is not granted"},
	} {
		r.wantBeginning(fmt.Sprint("row ", i), row[0], row[1])
	}
}
