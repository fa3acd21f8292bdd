package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// setValues sets secrets that are given as NAME=TEXT, and returns the result in one line.
func (r *rig) setValues(client *api.Client, set string, pairs ...string) string {
	values := api.SecretValues{Set: set}
	for _, pair := range pairs {
		name, text, _ := strings.Cut(pair, "=")
		values.Secrets = append(values.Secrets, api.SecretValue{Name: name, Text: []byte(text)})
	}
	result, err := client.SetSecrets(r.ctx, values)
	if err != nil {
		return fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
	}
	var said []string
	for _, s := range result.Secrets {
		said = append(said, strings.TrimSpace(fmt.Sprint(s.Name, " ", s.Revision, " ", r.secret(s.Name).Set)))
	}
	for _, u := range result.Units {
		said = append(said, fmt.Sprintf("%s generation %d", u.Name, u.Generation))
	}
	return strings.Join(append(said, result.Notes...), "; ")
}

func (r *rig) secret(name string) *registry.Secret {
	r.t.Helper()
	found, err := r.store.Range(r.ctx, registry.Single(registry.SecretKey(name)))
	if err != nil || len(found.Records) != 1 {
		r.t.Fatalf("secret %s: %v, %v", name, found.Records, err)
	}
	s, err := registry.Decode[registry.Secret](found.Records[0])
	must(r.t, err)
	return s
}

// useSecrets launches a container in a set, with a text that names these secrets.
func (r *rig) useSecrets(name unit.Name, set string, secrets ...string) error {
	text := []byte("[Container]\nImage=app\nUserNS=auto\nSecret=" + strings.Join(secrets, "\nSecret=") + "\n")
	_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(text): text},
		Changes: []api.Change{{Name: name, File: unit.HashOf(text), Target: api.TargetLaunched, Set: set, Replace: true}}})
	return err
}

func (r *rig) wantText(what, got, want string) {
	r.t.Helper()
	if !golden.Equal(r.t, got, want) {
		r.t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestSeveralSecretsChangeInOneStep(t *testing.T) {
	r := newRig(t)
	r.setValues(r.client, "", "cert=1", "key=1")
	must(t, r.useSecrets("proxy.service", "", "cert", "key"))
	must(t, r.useSecrets("broken.service", "", "cert"))
	r.alive(machineB)
	r.observe(machineB, "proxy.service", "active", "running")
	r.observe(machineB, "broken.service", "failed", "failed")
	trial := func(name unit.Name) string { return fmt.Sprint(r.unit(name).Rollout.GetOnTrial()) }

	r.wantText("both", r.setValues(r.client, "", "cert=2", "key=2"), "cert 2; key 2; broken.service generation 2; proxy.service generation 2")
	r.wantText("on trial", trial("proxy.service"), "map[cert:2 key:2]")
	r.wantText("on trial with a unit that had failed before", trial("broken.service"), "map[]")
	r.wantText("one is as before", r.setValues(r.client, "", "cert=2", "key=3"), "cert 2; key 3; proxy.service generation 3")
	r.wantText("the revision before an unproven one", fmt.Sprint(r.secret("key").Previous), "1")
	r.change(api.Change{Name: "proxy.service", Restart: true})
	r.wantText("on trial after a restart", trial("proxy.service"), "map[cert:2 key:3]")
	must(t, r.useSecrets("proxy.service", "", "key", "cert"))
	r.wantText("on trial with a new text", trial("proxy.service"), "map[]")

	large := strings.Repeat("x", api.SecretMax)
	r.wantText("one is empty", r.setValues(r.client, "", "cert=9", "key="), "exit 2: pin:empty key")
	r.wantText("twice", r.setValues(r.client, "", "cert=9", "cert=8"), "exit 2: pin:twice cert")
	r.wantText("too many", r.setValues(r.client, "", make([]string, api.SecretValuesMax+1)...), "exit 2: pin:too-many 17 16")
	r.wantText("too large", r.setValues(r.client, "", "a="+large, "b="+large, "c=x"), "exit 2: pin:too-large MiB")
	r.wantText("too large for a unit", r.setValues(r.client, "", "cert="+large, "key="+large), "exit 2: pin:too-large-for-unit proxy.service")
	r.wantText("after the refusals", fmt.Sprint(r.secret("cert").Revision, r.secret("key").Revision), "2 3")
}

func TestSecretThatWasTakenBackIsNotCurrent(t *testing.T) {
	r := newRig(t)
	r.setSecret("db", "good")
	r.setSecret("db", "bad")
	r.mustSubmit(usesDB, api.TargetLaunched, "early.service")
	s := r.secret("db")
	s.TakenBack, s.Failure = "web.service: exit-code", &registry.RolloutFailure{Unit: "web.service"}
	r.put(registry.SecretKey("db"), s)

	r.mustSubmit(usesDB, api.TargetLaunched, "late.service")
	r.wantText("a new unit", fmt.Sprint(r.unit("late.service").Secrets), "map[db:1]")
	list, err := r.client.Secrets(r.ctx)
	must(t, err)
	one := list.Secrets[0]
	r.wantText("listed", fmt.Sprint(one.Revision, *one.TakenBack, one.OldUnits), "1 {2 web.service web.service: exit-code} [early.service]")
	r.wantText("the current value", r.setSecret("db", "good"), "revision 1 changed false; early.service generation 2")
	r.wantText("the bad value again", r.setSecret("db", "bad"), "revision 3 changed true; early.service generation 3; late.service generation 2")
	r.wantText("what it would go back to", fmt.Sprint(r.secret("db").Previous), "1")
}

// A version that remembers a removed secret must not get the value of a new one of that name.
func TestRevisionsOfARemovedSecretAreNotReused(t *testing.T) {
	r := newRig(t)
	r.setSecret("db", "one")
	r.mustSubmit(usesDB, api.TargetInactive, "web.service")
	r.replace("web.service", []byte(web), "", "")
	must(t, r.client.RemoveSecret(r.ctx, "db"))
	r.wantText("set again", r.setSecret("db", "other"), "revision 2 changed true")
}

func TestSecretsBelongToSets(t *testing.T) {
	r := newRig(t)
	shop, both, op := r.deployer("shop"), r.deployer("shop", "shop-staging"), r.client
	r.setValues(op, "", "root=1")
	r.setValues(op, "blog", "blog-db=1")
	must(t, r.useSecrets("blog-web.service", "blog", "blog-db", "from-store"))
	must(t, r.useSecrets("shop-staging-web.service", "shop-staging", "shop-staging-db"))
	must(t, r.useSecrets("web.service", "shop", "db"))
	r.setValues(op, "", "shared=1")
	must(t, r.useSecrets("other.service", "", "shared"))
	granted := r.secret("shared")
	granted.Set = "shop"
	r.put(registry.SecretKey("shared"), granted)
	for _, c := range []struct {
		name       string
		client     *api.Client
		set, value string
		want       string
	}{
		{"a deployer's only set", shop, "", "db=1", "db 1 shop; web.service generation 2; pin:common-name shop-db --isolate"},
		{"the longest prefix", both, "", "shop-staging-x=1", "shop-staging-x 1 shop-staging"},
		{"a named set", both, "shop", "token=1", "token 1 shop; pin:common-token shop-token"},
		{"an existing secret needs no set", both, "", "token=2", "token 2 shop"},
		{"an operator must name the owner", op, "", "token=3", "exit 5: pin:owned token shop"},
		{"whom its change keeps", op, "shop", "token=3", "token 3 shop"},
		{"which set is not clear", both, "", "x=1", "exit 2: pin:which-set --set shop-staging"},
		{"another's set", shop, "blog", "x=1", "exit 5: pin:not-your-set blog"},
		{"another set's secret", shop, "", "blog-db=1", "exit 5: pin:anothers blog-db grant"},
		{"a secret of no set", shop, "", "root=2", "exit 5: pin:nobodys root grant"},
		{"an operator does not change the owner", op, "shop", "root=2", "exit 5: pin:no-grant root grant"},
		{"a name that another set takes from the machine", shop, "", "from-store=1", "exit 5: pin:named-outside from-store"},
		{"a name with another application's prefix", shop, "", "blog-next=1", "exit 5: pin:prefix blog-next"},
		{"or a longer prefix than its own", shop, "", "shop-staging-next=1", "exit 5: pin:longer-prefix shop-staging-next"},
		{"a granted secret that others use", shop, "", "shared=2", "exit 5: pin:shared shared"},
		{"which an operator changes for all", op, "shop", "shared=2", "shared 2 shop; other.service generation 2"},
		{"without the prefix of --as", both, "shop-staging", "db=1", "exit 2: pin:probably shop-staging-db"},
		{"before the application is applied", op, "new", "pw=1", "pw 1 new; pin:if-as new-pw"},
		{"not an application's name", op, "a b", "x=1", "exit 2: pin:bad-set"},
	} {
		r.wantText(c.name, r.setValues(c.client, c.set, c.value), c.want)
	}
	must(t, r.useSecrets("blog-mail.service", "blog", "blog-smtp"))
	r.wantText("an operator leaves out the prefix", r.setValues(op, "", "smtp=1"), "smtp 1; pin:operator-probably blog-smtp")
	r.wantText("one of several is refused", r.setValues(shop, "", "token=4", "root=2")[:6]+fmt.Sprint(" ", r.secret("token").Revision), "exit 5 3")
	if err := r.useSecrets("blog-web.service", "blog", "token"); api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "used-outside blog-web.service token") {
		t.Errorf("another set's unit begins to use a deployer's secret: %v", err)
	}

	list, err := shop.Secrets(r.ctx)
	must(t, err)
	var listed []string
	for _, s := range list.Secrets {
		listed = append(listed, fmt.Sprint(s.Name, s.Units))
	}
	r.wantText("listed", strings.Join(listed, " "), "db[web.service] shared[] token[]")
	r.setValues(shop, "", "db=2")
	r.agreesTo("db")
	r.change(api.Change{Name: "web.service", Existing: true, Version: 2})
	units, err := shop.Units(r.ctx)
	must(t, err)
	r.wantText("old secrets, for a deployer", fmt.Sprint(units.Units[0].OldSecrets), "[db]")
	for name, want := range map[string]int{"token": 0, "db": api.ExitRefused, "shared": api.ExitRefused, "root": api.ExitUnknown, "blog-db": api.ExitUnknown} {
		if err := shop.RemoveSecret(r.ctx, name); api.ExitCode(err) != want || strings.Contains(fmt.Sprint(err), "other.service") {
			t.Errorf("remove %s: %v, want exit %d", name, err, want)
		}
	}
}

// An instance that an operator starts is in no set, but may use the secret of its template's.
func TestSecretOfAnInstanceOutsideItsSet(t *testing.T) {
	r := newRig(t)
	shop := r.deployer("shop")
	r.setValues(shop, "", "db=1")
	text := []byte(usesDB)
	_, err := r.client.Apply(r.ctx, api.Apply{Files: map[unit.Hash][]byte{unit.HashOf(text): text},
		Changes: []api.Change{{Name: "web@.service", File: unit.HashOf(text), Set: "shop"}}})
	must(t, err)
	r.change(api.Change{Name: "web@1.service", Target: api.TargetLaunched})
	r.wantText("its secrets", fmt.Sprint(r.unit("web@1.service").Secrets), "map[db:1]")
	r.wantText("outside the application", r.setValues(shop, "", "db=2"), "exit 5: pin:outside db web@1.service operator")
	r.change(api.Change{Name: "web@1.service", Set: "shop"})
	r.wantText("in the application", r.setValues(shop, "", "db=2"), "db 2 shop; web@.service generation 2; web@1.service generation 2")
}

func TestDeployerCannotGoBackToTheMachinesSecret(t *testing.T) {
	r := newRig(t)
	shop := r.deployer("shop")
	must(t, r.useSecrets("web.service", "shop", "db"))
	r.setValues(shop, "", "db=1")
	r.setValues(shop, "", "db=2")
	back := func(version uint64) error {
		_, err := shop.Apply(r.ctx, api.Apply{Changes: []api.Change{{Name: "web.service", Existing: true, Version: version}}})
		return err
	}
	if err := back(1); api.ExitCode(err) != api.ExitRefused || !golden.Matches(t, err, "refused web.service db machine") {
		t.Errorf("back to the version from before the secret was set: %v", err)
	}
	if err := back(2); err != nil {
		t.Errorf("back to an earlier revision: %v", err)
	}
}
