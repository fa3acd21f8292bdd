package server

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

func releaseOf(name unit.Name, text string) api.ReleaseRequest {
	hash := unit.HashOf([]byte(text))
	return api.ReleaseRequest{Units: []api.ReleaseUnit{{Name: name, File: hash, Start: true}}, Files: map[unit.Hash][]byte{hash: []byte(text)}}
}

func TestRelease_Basis(t *testing.T) {
	const text = "[Service]\nExecStart=/bin/true\n"
	for name, meanwhile := range map[string]func(*rig, *api.Client){
		"another release": func(r *rig, c *api.Client) {
			_, err := api.ReleaseCall.At("shop").Do(t.Context(), c, releaseOf("other.service", text))
			must(r.t, err)
		},
		"a unit was stopped":    func(r *rig, _ *api.Client) { r.change(api.Change{Name: "web.service", Target: api.TargetLoaded}) },
		"a unit was destroyed":  func(r *rig, _ *api.Client) { r.change(api.Change{Name: "web.service", Target: api.TargetGone}) },
		"a unit joined the set": func(r *rig, _ *api.Client) { r.change(api.Change{Name: "own.service", Set: "shop"}) },
		"nothing":               nil,
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			c := r.as(pki.Operator, "ada")
			r.mustSubmit(text, api.TargetLaunched, "web.service", "own.service")
			r.change(api.Change{Name: "web.service", Set: "shop"})
			request := releaseOf("web.service", text+"# 2\n")
			request.Basis = api.Basis("", map[unit.Name]uint64{"web.service": r.unit("web.service").Generation})
			if meanwhile != nil {
				meanwhile(r, c)
			}
			_, err := api.ReleaseCall.At("shop").Do(t.Context(), c, request)
			if refused := err != nil && api.IDOf(err) == api.ChangedSince; refused != (meanwhile != nil) || err != nil && !refused {
				t.Errorf("got %v", err)
			}
		})
	}
}

// A text that an earlier request has stored passes the same checks as one that is sent.
func TestRelease_StoredFiles(t *testing.T) {
	r := newRig(t)
	c := r.as(pki.Operator, "ada")
	for text, want := range map[string]string{"[Service]\nExecStart=/bin/true\n": "", "[Service]\nExecStart=/bin/true\nExecStrat=x\n": "web.service:3"} {
		request := releaseOf("web.service", text)
		must(t, api.StoreFilesCall.At("shop").Send(t.Context(), c, api.StoredFiles{Files: request.Files}))
		request.Files = nil
		_, err := api.ReleaseCall.At("shop").Do(t.Context(), c, request)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

// A program may apply a set without a release.
func TestRelease_SupersededByPlainApply(t *testing.T) {
	const text = "[Service]\nExecStart=/bin/true\n"
	r := newRig(t)
	c := r.as(pki.Operator, "ada")
	r.mustSubmit(text, api.TargetLaunched, "web.service")
	_, err := api.ReleaseCall.At("shop").Do(t.Context(), c, releaseOf("web.service", text+"# 2\n"))
	must(t, err)
	for _, step := range []struct{ set, want string }{{"", api.ReleaseInProgress}, {"shop", api.ReleaseSuperseded}} {
		r.change(api.Change{Name: "web.service", Target: api.TargetLaunched, Set: step.set})
		if set, err := api.SetCall.At("shop").Do(t.Context(), c, api.None{}); set.Latest().State != step.want {
			t.Errorf("after a change with the set %q: got %+v, %v; want %s", step.set, set, err, step.want)
		}
	}
}

// A rollback restores the image with which a release first ran, though its tag has moved on.
func TestRelease_Digests(t *testing.T) {
	const text = "[Container]\nImage=registry.example/web\n"
	r := newRig(t)
	c := r.as(pki.Operator, "ada")
	request := releaseOf("web.service", text)
	released, err := api.ReleaseCall.At("shop").Do(t.Context(), c, request)
	must(t, err)
	u := &registry.Unit{Target: registry.Target_LAUNCHED, Set: "shop", Generation: 2}
	for _, digest := range []string{"sha256:first", "sha256:later"} {
		registry.AddVersion(u, &registry.UnitVersion{File: string(request.Units[0].File), SubmittedUnixMs: released.Release.Submitted.UnixMilli(), Images: map[string]string{"web": digest}})
	}
	r.put(registry.UnitKey("web.service"), u)
	for number, want := range map[string]string{"1": "sha256:first", "0": "sha256:later"} {
		list, err := api.ReleaseUnitsCall.At("shop").At(number).Do(t.Context(), c, api.None{})
		if err != nil || len(list.Units) != 1 || list.Units[0].Images["web"] != want {
			t.Errorf("release %s: got %+v, %v; want %s", number, list, err, want)
		}
	}
}

func TestRelease_KeepsANetworkThatOtherSetsUse(t *testing.T) {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha"})
	r.mustSubmit("[Network]\nDriver=overlay\n", api.TargetLaunched, "proxy-network.service")
	r.mustSubmit("[Container]\nImage=app\nNetwork=proxy.network\n", api.TargetLaunched, "blog.service", "shop.service")
	for name, set := range map[unit.Name]string{"proxy-network.service": "blog", "blog.service": "blog", "shop.service": "shop"} {
		r.change(api.Change{Name: name, Set: set})
	}
	try := func(c *api.Client) [2]error {
		_, removed := api.DryRunReleaseCall.At("blog").Do(r.ctx, c, releaseOf("blog.service", "[Container]\nImage=app\nUserNS=auto\n"))
		_, destroyed := api.DestroySetCall.At("blog").Do(r.ctx, c, api.None{})
		return [2]error{removed, destroyed}
	}
	for c, named := range map[*api.Client]bool{r.client: true, r.deployer("blog"): false} {
		for _, err := range try(c) {
			if api.ExitCode(err) != api.ExitRefused || !strings.Contains(err.Error(), "proxy.network") || strings.Contains(err.Error(), "shop") != named {
				t.Errorf("got %v; want a refusal (naming the other set: %v)", err, named)
			}
		}
	}
	r.change(api.Change{Name: "shop.service", Target: api.TargetLoaded})
	if errs := try(r.client); errs != [2]error{} {
		t.Errorf("after the other set's unit has stopped: %v", errs)
	}
}
