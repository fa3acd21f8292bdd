package server

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/images"
)

// publicRegistry is a machine whose image registry serves some images to anybody.
type publicRegistry struct {
	images.Store
	public []string
	down   atomic.Bool
	asked  atomic.Int32
}

func (s *publicRegistry) Access(_ context.Context, image string) (calls.ImageAccess, error) {
	s.asked.Add(1)
	if s.down.Load() {
		return calls.ImageAccess{}, errors.New("rate limit reached")
	}
	return calls.ImageAccess{Public: slices.Contains(s.public, image)}, nil
}

func (*publicRegistry) Volumes(context.Context, calls.LocalImageQuery) (api.ImageVolumes, error) {
	return api.ImageVolumes{}, nil
}

// servesToAll makes these images public, and all others private. Without it, no image registry answers.
func (r *rig) servesToAll(public ...string) *publicRegistry {
	s := &publicRegistry{public: public}
	r.server.Images = s
	r.reconfigure()
	return s
}

const publicApp = "docker.io/library/app"

func confinedWith(image string) string {
	return "[Container]\nUserNS=auto\nNetwork=none\nImage=" + image + "\n"
}

func TestADeployerRunsPublicImages(t *testing.T) {
	r := newPolicyRig(t)
	hub := r.servesToAll(publicApp+":1", publicApp+":2", publicApp+"@"+pushedDigest(1), publicApp+"@"+pushedDigest(6))
	r.hasPush("hidden", "docker.io/library/secret:1", "6")
	r.mustAllow(appcalls.Policy{Isolated: true})
	runs := func(image string) string {
		return r.applies(r.ci, intoSet("shop", "shop-web.service", confinedWith(image)))
	}
	changes := func(c api.Change) string {
		c.Name = "shop-web.service"
		return r.applies(r.ci, api.Apply{Changes: []api.Change{c}})
	}
	pins := func(n int) string { return changes(api.Change{Images: map[string]string{"app:1": pushedDigest(n)}}) }

	r.expect("a public image", runs("app:1"), "0 !the image")
	if asked := hub.asked.Load(); asked > 2 { // a dry run, and the change
		t.Errorf("its image registry was asked %d times", asked)
	}
	r.expect("a public digest", pins(1), "0 !the image")
	r.expect("a foreign digest", pins(9), "5 without a login")
	r.expect("another set's push", pins(6), "5 does not belong")
	must(t, r.pullApp(r.ci, "shop", 9))
	r.expect("a foreign digest, recorded as pulled", changes(api.Change{NewImages: true}), "5 without a login")
	must(t, r.pullApp(r.ci, "shop", 1))
	r.expect("a foreign digest in the text", runs("app:1@"+pushedDigest(9)), "5 without a login")
	r.expect("the machine's image of that name", runs("app:2\nPull=never"), "5 remove Pull=never")
	r.expect("a private image", runs("r.example/bank/app:1"), "5 --run-image r.example/bank/app")
	r.expect("a private mount", runs("app:1\nMount=type=image,target=/x,source=bank"), "5 the image bank")
	r.expect("the next version", runs("app:2"), "0")

	hub.down.Store(true)
	r.expect("a rollback while it is down", changes(api.Change{Version: 2}), "0")
	r.expect("a new text with an earlier image", runs("app:2\nExec=serve"), "0")
	r.expect("a new image", runs("app:3"), "7 rate limit reached); try again")
	r.expect("a new digest", runs("app:2@"+pushedDigest(8)), "7 try again")
	r.expect("a template is not judged", r.applies(r.ci, intoSet("shop", "shop-w@.service", confinedWith("bank"))), "0")
	instance := api.Apply{Changes: []api.Change{{Name: "shop-w@1.service"}}}
	r.expect("so its image counts for no instance", r.applies(r.ci, instance), "7 try again")

	hub.asked.Store(0)
	r.mustAllow(appcalls.Policy{RunImages: []string{publicApp}})
	r.expect("a granted image", runs("app:3"), "0")
	if asked := hub.asked.Load(); asked > 0 {
		t.Errorf("its image registry was asked %d times", asked)
	}
}

func TestVerifyJudgesImages(t *testing.T) {
	r := newPolicyRig(t)
	hub := r.servesToAll(publicApp + ":1")
	r.hasPush("shop", "docker.io/library/own:1", "1")
	r.mustAllow(appcalls.Policy{Isolated: true})
	verifies := func(c *api.Client, image string) string {
		files := []api.VerifyFile{{Name: "shop-web.service", File: []byte(confinedWith(image))}}
		answer, err := api.VerifyConfinedCall.Do(r.ctx, c, api.ConfinedRequest{Set: "shop", Files: files})
		for _, line := range answer.Refused {
			return "5 " + line.What
		}
		return answered(answer.Warnings, err)
	}
	r.expect("a public image", verifies(r.client, "app:1"), "0 !the image")
	r.expect("a pushed image", verifies(r.ci, "own:1"), "0 !the image")
	r.expect("a private image", verifies(r.ci, "bank:1"), "0 refused unless this apply builds it")
	r.expect("a private digest", verifies(r.client, "app@"+pushedDigest(9)), "5 without a login")
	hub.down.Store(true)
	r.expect("no answer", verifies(r.ci, "app@"+pushedDigest(9)), "7 try again")
}

func TestAnotherMachineAsksWhetherAnImageIsPublic(t *testing.T) {
	r := newRig(t)
	r.servesToAll().down.Store(true)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	t.Cleanup(func() {
		cancel()
		running.Wait()
	})
	_, _, tcp := serve(t, ctx, &running, Config{
		Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)),
		Local: fakeLocal{"B"}, Images: &publicRegistry{public: []string{publicApp + ":1"}},
	})
	facts := map[string]string{registry.FactImages: registry.ImagesAll}
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta", Api: tcp, Facts: facts})
	r.alive(machineB)
	r.put(registry.GrantKey("shop"), &registry.Grant{Isolated: true})
	ci := r.deployer("shop")
	for image, want := range map[string]string{"app:1": "0 ", "bank:1": "5 "} {
		applied, err := ci.Apply(r.ctx, intoSet("shop", "shop-web.service", confinedWith(image)))
		if got := answered(applied.Notes, err); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s", image, got)
		}
	}
}
