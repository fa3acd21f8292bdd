package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const withACME = `"acme":{"directory":"https://acme.test/"}`

func newDNS01Rig(t *testing.T) *rig {
	r := newFrontendRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "m1", Api: r.tcp, Address: "198.51.100.1"})
	r.put(registry.AliveKey(machineA), &registry.Alive{})
	r.setCertificate("", "dns")
	return r
}

// enableWith returns the exit code, and the error or the settings of DNS-01.
func (r *rig) enableWith(fields string) string {
	var settings ingress.Settings
	must(r.t, json.Unmarshal([]byte("{"+fields+"}"), &settings))
	state, err := rpc.Do(r.ctx, r.client, ingress.EnableCall, settings)
	if err != nil {
		return exitAndError(state, err)
	}
	return fmt.Sprint("0 ", state.Settings.DNS01)
}

// Each row meets what the rows above it have left.
func TestDNS01_Settings(t *testing.T) {
	r := newDNS01Rig(t)
	r.setCertificate("shop", "shop-dns")
	r.setCertificate("", "used")
	r.setCertificate("", "backup")
	r.mustApplyAll(intoSet("shop", "web.service", fronted("shop", "Route=shop.example\nRouteCertificate=used")))
	dns01 := func(fields string) string { return withACME + `,"dns01":{` + fields + "}" }
	secret := func(name string) string { return dns01(`"provider":"cloudflare","secret":"` + name + `"`) }
	for _, tt := range []struct{ name, settings, want string }{
		{"no ACME server", `"dns01":{"provider":"/bin/a"}`, "2 a DNS provider is for an ACME server"},
		{"no provider", dns01(`"secret":"dns"`), "2 a secret and domains are for a DNS provider"},
		{"a token as the provider", dns01(`"provider":"hunter2"`), "2 --acme-dns: write cloudflare"},
		{"no server", dns01(`"provider":"rfc2136:"`), "2 --acme-dns: write the name server"},
		{"a URL as the server", dns01(`"provider":"rfc2136://ns.example:53"`), "2 --acme-dns: write the name server"},
		{"shell syntax", dns01(`"provider":"/bin/a $TOKEN"`), "2 --acme-dns: it takes only a program"},
		{"no secret", dns01(`"provider":"cloudflare"`), "2 the DNS provider needs credentials"},
		{"a token as the secret", secret("hunter2"), "2 --acme-dns-secret names no secret"},
		{"a set's secret", secret("shop-dns"), "5 --acme-dns-secret: deployers control"},
		{"a unit's secret", secret("used"), "5 --acme-dns-secret: web.service names"},
		{"the secret of backups", secret("backup"), "5 --acme-dns-secret: another setting"},
		{"a bad domain", dns01(`"provider":"/bin/a","domains":["a b"]`), "2 --acme-dns-domains"},
		{"all three", dns01(`"provider":"rfc2136:2001:db8::53","secret":"dns","domains":["B.example.","*.a.example"]`),
			"0 &{rfc2136:2001:db8::53 dns [*.a.example b.example]}"},
		{"a request without them keeps them", withACME, "0 &{rfc2136:2001:db8::53 dns [*.a.example b.example]}"},
		{"they are cleared", dns01(""), "0 <nil>"},
		{"a command needs no secret", dns01(`"provider":"/bin/a"`), "0 &{/bin/a  []}"},
		{"they go with the ACME server", "", "0 <nil>"},
		{"and don't come back with it", withACME, "0 <nil>"},
	} {
		got := r.enableWith(tt.settings)
		if r.wantBeginning(tt.name, got, tt.want); strings.Contains(got, "hunter2") {
			t.Errorf("%s: the token is repeated: %s", tt.name, got)
		}
	}
}

func TestDNS01_NoDeployerGetsTheCredentials(t *testing.T) {
	r := newDNS01Rig(t)
	r.wantBeginning("enable", r.enableWith(withACME+`,"dns01":{"provider":"cloudflare","secret":"dns"}`), "0")
	deployer := r.deployer("shop")
	give := func(items appcalls.GrantItems) string {
		return exitAndError(rpc.Do(r.ctx, r.client, appcalls.AddGrantCall, appcalls.Grant{Set: "shop", GrantItems: items}))
	}
	set := func(client *api.Client, set string) string {
		values := api.SecretValues{Set: set, Secrets: []api.SecretValue{{Name: "dns", Text: []byte("x")}}}
		return exitAndError(api.SetSecretsCall.Do(r.ctx, client, values))
	}
	apply := func(client *api.Client, lines string) string {
		return exitAndError(client.Apply(r.ctx, intoSet("shop", "web.service", fronted("shop", lines))))
	}
	r.wantBeginning("grant", give(appcalls.GrantItems{Hosts: []string{"a.shop.example"}}), "0")
	for _, lines := range []string{
		"[Container]\nSecret=dns", "[Service]\nLoadCredential=dns", "Route=a.shop.example password=dns",
		"Route=a.shop.example\nRouteCertificate=dns",
	} {
		r.wantBeginning("a deployer's "+lines, apply(deployer, lines), "5")
		r.wantBeginning("an admin's "+lines, apply(r.client, lines), "5 web.service: the secret dns has the credentials")
	}
	// The calls of the rows are made in this order.
	for i, row := range [][2]string{
		{apply(deployer, "Route=*.shop.example"), "5 web.service:6: the host *.shop.example is not granted"},
		{set(deployer, ""), "5 the secret dns exists, and does not belong to the application shop"},
		{set(r.client, "shop"), "5 the secret dns exists, and does not belong to the application shop"},
		{exitAndError(0, deployer.RemoveSecret(r.ctx, "dns")), "4"},
		{exitAndError(0, r.client.RemoveSecret(r.ctx, "dns")), "5 secret dns: the ingress gets certificates with it"},
		{give(appcalls.GrantItems{Secrets: []string{"dns"}}), "5 the secret dns has the credentials"},
		{exitAndError(rpc.Do(r.ctx, deployer, rpc.At(ingress.DNSOrderCall, "a.shop.example"), api.None{})), "5"},
		{exitAndError(rpc.Do(r.ctx, deployer, ingress.EnableCall, ingress.Settings{})), "5"},
		{set(r.client, ""), "0"},
	} {
		r.wantBeginning(fmt.Sprint("row ", i), strings.Replace(row[0], "set secret dns: ", "", 1), row[1])
	}
	// A restored registry may have the settings, and lack the secret.
	_, err := r.store.Commit(r.ctx, nil, []registry.Op{{Delete: registry.Prefix(registry.SecretKey("dns"))}})
	must(t, err)
	r.wantBeginning("a deployer creates it", set(deployer, ""), "5 set secret dns: the name dns is reserved")
}

func TestDNS01_WildcardNeedsAProvider(t *testing.T) {
	r := newDNS01Rig(t)
	const settings = withACME + `,"dns01":{"provider":"/bin/a"}`
	wildcard := intoSet("shop", "web.service", fronted("shop", "Route=*.shop.example"))
	r.wantBeginning("set", r.enableWith(settings), "0")
	r.wantBeginning("cleared", r.enableWith(withACME+`,"dns01":{},"machines":["m1"]`), "0")
	applied, err := r.client.Apply(r.ctx, wildcard)
	if must(t, err); !strings.Contains(fmt.Sprint(applied.Notes), "*.shop.example gets no certificate") {
		t.Errorf("the notes are %q", applied.Notes)
	}
}

func TestDNS01_AnotherUnitMayBringTheWildcardsCertificate(t *testing.T) {
	r := newDNS01Rig(t)
	r.wantBeginning("enable", r.enableWith(withACME), "0")
	r.setCertificate("shop", "tls")
	change := intoSet("shop", "web.service", fronted("shop", "Route=*.shop.example\nRouteCertificate=tls"))
	r.mustApplyAll(change)
	applied, err := r.client.Apply(r.ctx, intoSet("shop", "api.service", fronted("shop", "Route=*.shop.example/api")))
	must(t, err)
	if strings.Contains(fmt.Sprint(applied.Notes), "gets no certificate") {
		t.Errorf("the notes are %q", applied.Notes)
	}
}

func TestDNS01_TurningItOffWarnsOfWildcardRoutes(t *testing.T) {
	r := newDNS01Rig(t)
	r.mustApplyAll(intoSet("shop", "web.service", fronted("shop", "Route=*.shop.example")))
	for _, tt := range []struct {
		name  string
		dns01 ingress.DNS01
		warns bool
	}{
		{"it is on", ingress.DNS01{Provider: "/bin/a"}, false},
		{"it is for other domains", ingress.DNS01{Provider: "/bin/a", Domains: []route.Host{"other.example"}}, true},
		{"it is off", ingress.DNS01{}, true},
	} {
		settings := ingress.Settings{ACME: ingress.ACME{Directory: "https://acme.test/"}, DNS01: &tt.dns01}
		state, err := rpc.Do(r.ctx, r.client, ingress.EnableCall, settings)
		must(t, err)
		if strings.Contains(fmt.Sprint(state.Warnings), "*.shop.example gets no certificate") != tt.warns {
			t.Errorf("%s: the warnings are %q", tt.name, state.Warnings)
		}
	}
}
