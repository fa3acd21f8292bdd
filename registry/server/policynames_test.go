package server

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/images"
)

func TestPolicy_ReservedNames(t *testing.T) {
	r := newPolicyRig(t)
	r.mustAllow(appcalls.Policy{BackupSecrets: []string{"offsite"}, RouteOptions: []string{"password=staff"}, Guards: []string{"a.example password=admins"}})
	r.put(registry.DeclarationsKey, &registry.Declarations{Meanings: map[string]string{"middleware auth@file": "allow=192.0.2.0/24 password=declared"}})
	for _, name := range []string{"backup", "offsite", "staff", "admins", "declared", registry.LoginSecret("images.example")} {
		r.expect("create "+name, r.sets(r.ci, "shop", name, "1"), "5")
		r.put(registry.SecretKey(name), &registry.Secret{Revision: 1})
		_, err := rpc.Do(r.ctx, r.client, appcalls.AddGrantCall,
			appcalls.Grant{Set: "shop", GrantItems: appcalls.GrantItems{Secrets: []string{name}}})
		r.expect("grant "+name, answered(nil, err), "5 no deployer may have it")
	}
	for _, name := range []string{"clusterd-web.service", "Clusterd-Web@.service", "clusterd-ingress.service", "ingress-address.service", "Ingress-Address.service"} {
		r.expect(name, r.tries(r.ci, shopRuns(name, confinedBase)), "5 reserved")
	}
	r.expect("no name of ours", r.tries(r.ci, shopRuns("clusterd-demo.service", confinedBase)), "0 later release")
	for _, name := range []string{"clusterd-web", "ingress-address"} {
		r.expect("Name="+name, r.tries(r.ci, shopRuns("shop-a.service", confinedBase+"[X-Cluster]\nName="+name+"\n")), "5 reserved")
	}
}

func TestPolicy_AnAdminsValueGoesToNoDeployerUnasked(t *testing.T) {
	r := newPolicyRig(t)
	const refused = "5 whose deployers would read this value"
	r.expect("a common name", r.sets(r.ci, "shop", "db-password", "1"), "0 grant --set shop --isolate")
	r.expect("the admin uses it later", r.sets(r.client, "", "db-password", "2"), refused)
	r.expect("on purpose", r.sets(r.client, "shop", "db-password", "2"), "0")
	r.expect("which does not end the claim", r.sets(r.client, "", "db-password", "3"), refused)
	r.expect("as a repository", r.tries(r.client, shopRuns("shop-db.service", keeping("shop-pg", "Backup=daily BackupSecret=db-password"))), "5 a deployer has created")

	r.expect("a reader", r.applies(r.ci, shopRuns("shop-a.service", confinedBase+"Secret=db-password\n")), "0")
	must(t, errOf(rpc.Do(r.ctx, r.client, appcalls.RemoveGrantCall,
		appcalls.GrantRemoval{Set: "shop", GrantItems: appcalls.GrantItems{Secrets: []string{"db-password"}}})))
	r.expect("taken from the set", r.sets(r.client, "", "db-password", "3"), "5 shop-a.service would still get")
	r.mustApplyAll(shopRuns("shop-a.service", ""))
	r.expect("without the reader", r.sets(r.client, "", "db-password", "3"), "0")

	r.expect("named after the application", r.sets(r.ci, "shop", "shop-eu-key", "1"), "0")
	r.expect("so the admin means that set", r.sets(r.client, "", "shop-eu-key", "2"), "0 belongs to the application shop")
	r.applyTo("shop-eu", "eu.service", confinedBase)
	r.expect("unless another set fits the name", r.sets(r.client, "", "shop-eu-key", "3"), refused)
	r.put(registry.GrantKey("shop-granted"), &registry.Grant{Isolated: true})
	r.put(registry.SecretKey("other"), &registry.Secret{Revision: 1, Set: "shop-owning"})
	certificates := []*registry.OperatorCertificate{{Role: "deployer", IssuedUnixMs: 1, Sets: []string{"shop-team"}}}
	r.put(registry.OperatorKey("team"), &registry.Operator{Certificates: certificates})
	for _, name := range []string{"shop-granted-key", "shop-owning-key", "shop-team-key"} {
		r.expect(name, r.sets(r.ci, "shop", name, "1"), "0")
		r.expect(name+" fits an application that has no units yet", r.sets(r.client, "", name, "2"), refused)
	}

	r.expect("an admin's own", r.sets(r.client, "shop", "smtp", "1"), "0")
	r.expect("is rotated as before", r.sets(r.client, "", "smtp", "2"), "0 belongs to the application shop")

	for name, who := range map[string]string{"old": "ci", "backup": "root", registry.LoginSecret("images.example"): "root"} {
		r.put(registry.SecretKey(name), &registry.Secret{Revision: 1, Set: "shop", Who: who})
		r.expect(name+", without the mark of a claim", r.sets(r.client, "", name, "2"), refused)
	}
	r.applyTo("shop", "shop-db.service", keeping("shop-pg", "Backup=daily"))
	r.expect("it has the password already", r.tries(r.ci, shopRuns("shop-b.service", confinedBase+"Secret=backup\n")), "5 may not read")
}

func TestPolicy_NamesThatADeployerHadFirst(t *testing.T) {
	r := newPolicyRig(t)
	r.expect("claims", r.applies(r.ci, shopRuns("shop-db.service", withPgdata, "shop-lan-network.service", "[Network]\nNetworkName=lan\n")), "0 the new volume pgdata")
	image := &registry.Image{Name: "docker.io/library/tools:1", Digest: pushedDigest(1), Set: "shop", Copies: 1, Number: 1, Who: "ci"}
	r.put(registry.ImageKey(images.ID(image)), image)
	r.put(registry.VolumeKey(machineA, "pgdata"), &registry.Volume{Units: []string{"shop-db.service"}})
	const external = "[X-Cluster]\nExternalVolume=pgdata\n"
	r.mustApplyAll(intoSet("", "dump.service", withPgdata+external))
	rows := []struct {
		caller  *api.Client
		request api.Apply
		finding string // empty: none
	}{
		{r.client, intoSet("blog", "posts.service", withPgdata+external), "the volume pgdata belongs to the application shop"},
		{r.client, intoSet("", "posts.service", confinedBase+"Network=lan\n"), "the network lan belongs"},
		{r.client, intoSet("", "posts.service", confinedBase+"Network=shop.network\n"), "the unit shop-network.service belongs"},
		{r.client, shopRuns("shop-root.service", "[Container]\nImage=tools:1\nVolume=/srv:/srv\n"), "the deployer ci has chosen"},
		{r.ci, shopRuns("shop-b.service", keeping("shopping", "")), "the new volume shopping"},
		{r.client, shopRuns("shop-b.service", "[Container]\nImage=tools:1\nUserNS=auto\n"), ""},
		{r.client, intoSet("blog", "root.service", "[Container]\nImage=tools:1\n"), ""},
		{r.client, shopRuns("shop-b.service", withPgdata), ""},
		{r.client, intoSet("", "dump.service", withPgdata+"Exec=true\n"+external), ""},
		{r.client, intoSet("", "posts.service", confinedBase+"Network=blog.network\n"), ""},
	}
	for _, code := range []string{"0 ", "5 "} {
		for _, tt := range rows {
			want := code + tt.finding
			if tt.finding == "" {
				want = "0 !--isolate"
			}
			r.expect(string(tt.request.Changes[0].Name), r.tries(tt.caller, tt.request), want)
		}
		r.mustAllow(appcalls.Policy{Isolated: true})
	}
	r.expect("a common secret", r.sets(r.ci, "shop", "token", "1"), "5 call it shop-token")
	r.expect("its own", r.sets(r.ci, "shop", "shop_token", "1"), "0 !--isolate")
}
