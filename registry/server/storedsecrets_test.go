package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/version"
)

func (r *rig) storeValue(call rpc.Call[api.SecretValues, api.SecretsSet], client *api.Client, text string) string {
	result, err := rpc.Do(r.ctx, client, call,
		api.SecretValues{Set: "shop", Secrets: []api.SecretValue{{Name: "db", Text: []byte(text)}}})
	if err != nil {
		return fmt.Sprint("exit ", api.ExitCode(err))
	}
	s := result.Secrets[0]
	return fmt.Sprint(s.Revision, " ", s.Changed, " ", s.OldUnits)
}

func TestStoredSecretsChangeNoUnit(t *testing.T) {
	r := newRig(t)
	shop := r.deployer("shop")
	store := func(text string) string { return r.storeValue(rpc.Of(api.StoreSecretsCall), shop, text) }
	r.wantText("in a set without units", store("good"), "1 true []")
	must(t, r.useSecrets("web.service", "shop", "db"))
	generation, logged := r.unit("web.service").Generation, strings.Count(r.log.String(), "secret set")

	r.wantText("a dry run", r.storeValue(rpc.Of(api.DryRunStoreSecretsCall), shop, "bad"), "2 true [web.service]")
	r.wantText("a viewer's", r.storeValue(rpc.Of(api.DryRunStoreSecretsCall), r.as(pki.Viewer, "vi"), "good"), "exit 5")
	r.wantText("another set's", r.storeValue(rpc.Of(api.DryRunStoreSecretsCall), r.deployer("blog"), "good"), "exit 5")
	r.wantText("the same value", store("good"), "1 false []")
	if now := strings.Count(r.log.String(), "secret set"); now != logged || logged == 0 {
		t.Errorf("the audit log had %d changes, and has %d", logged, now)
	}
	r.wantText("a new value", store("bad"), "2 true [web.service]")
	r.wantText("another", store("worse"), "3 true [web.service]")
	r.wantText("the value that the unit has", store("good"), "1 true []")
	r.wantText("once more", store("good"), "1 false []")
	r.wantText("a value that was rolled back", store("worse"), "4 true [web.service]")
	if u := r.unit("web.service"); u.Generation != generation || u.Secrets["db"] != 1 {
		t.Errorf("the unit has changed: %v", u)
	}
}

func TestNewInstanceTakesItsTemplatesSecrets(t *testing.T) {
	r := newRig(t)
	r.storeValue(rpc.Of(api.StoreSecretsCall), r.client, "good")
	template := releaseOf("web@.service", usesDB)
	_, err := r.client.Apply(r.ctx, api.Apply{Files: template.Files, Changes: []api.Change{{Name: "web@.service", File: template.Units[0].File, Set: "shop"}}})
	must(t, err)
	r.storeValue(rpc.Of(api.StoreSecretsCall), r.client, "bad")
	r.change(api.Change{Name: "web@1.service", Target: api.TargetLaunched})
	r.wantText("its revisions", fmt.Sprint(r.unit("web@1.service").Secrets), "map[db:1]")
}

func TestOnlyADryRunAssumesSecrets(t *testing.T) {
	r := newRig(t)
	r.put(registry.LeaderKey, version.Current.Candidate(machineA, "boot"))
	shop, request := r.deployer("shop"), releaseOf("web.service", "[Container]\nImage=app\nUserNS=auto\nSecret=db\n")
	_, plain := api.DryRunReleaseCall.At("shop").Do(r.ctx, shop, request)
	request.AssumeSecrets = []string{"db"}
	_, assumed := api.DryRunReleaseCall.At("shop").Do(r.ctx, shop, request)
	_, released := api.ReleaseCall.At("shop").Do(r.ctx, shop, request)
	if api.ExitCode(plain) != api.ExitRefused || assumed != nil || api.ExitCode(released) != api.ExitRefused {
		t.Errorf("a dry run: %v\nwith the secret assumed: %v\nthe release: %v", plain, assumed, released)
	}
}
