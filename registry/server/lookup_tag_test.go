package server

import (
	"context"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/images"
)

// knowsApp is a machine whose image registry has only app:1.
type knowsApp struct{ images.Store }

func (knowsApp) Volumes(_ context.Context, in calls.LocalImageQuery) (api.ImageVolumes, error) {
	if in.Offline || in.Image != "docker.io/library/app:1" {
		return api.ImageVolumes{}, api.Conflict("no such image")
	}
	return api.ImageVolumes{Digest: pushedDigest(2)}, nil
}

// The control machine can't ask any image registry.
func TestTagIsLookedUpByAnotherMachine(t *testing.T) {
	r := newRig(t)
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	t.Cleanup(func() { cancel(); running.Wait() })
	_, _, tcp := serve(t, ctx, &running, Config{Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)), Images: knowsApp{}})
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
	r.pushApp("blog", 1)
	for _, tt := range []struct {
		name, set, want string
		fails           bool
	}{
		{"app:1", "shop", pushedDigest(2), false},
		{"app:typo", "shop", "", true},
		{"app:1", "blog", "", false}, // there it is a pushed image
	} {
		got, err := api.LookUpTagCall.Do(r.ctx, r.client, api.ImageTag{Name: tt.name, Set: tt.set})
		if got.Digest != tt.want || (err != nil) != tt.fails {
			t.Errorf("%s in %s: got %q, %v", tt.name, tt.set, got.Digest, err)
		}
	}
}
