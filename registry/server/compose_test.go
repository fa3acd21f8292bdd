package server

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/unit"
)

// removingVolumes is a machine that reports each removal at once.
type removingVolumes struct {
	volumes.Store
	r *rig
}

func (v removingVolumes) Remove(name string) error {
	v.r.write(registry.Op{Delete: registry.Single(registry.VolumeKey(machineB, name))})
	return nil
}

// serveBeta starts machine B with the given parts.
func (r *rig) serveBeta(c Config) {
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	c.Version, c.Cluster, c.Machine, c.Credentials = "test", testCluster, machineB, r.credentials(pki.Machine, string(machineB))
	_, _, tcp := serve(r.t, ctx, &running, c)
	r.machine(machineB, "beta", tcp)
	r.alive(machineB)
}

func TestDeployerRemovesOnlyIdlePlainVolumesOfItsSet(t *testing.T) {
	for _, c := range []struct {
		name, owner string
		prepare     func(*rig)
		exit        int
	}{
		{"its own", "shop", nil, 0},
		{"of another set", "zebra", nil, api.ExitUnknown},
		{"of no set", "", nil, api.ExitUnknown},
		{"with copies", "shop", func(r *rig) { r.heldBy(machineB, "data") }, api.ExitRefused},
		{"used by a hidden unit", "shop", func(r *rig) { r.has(otherUnit, "running", "[Container]\nImage=busybox\nVolume=data:/d\n") }, api.ExitFailed},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.serveBeta(Config{Volumes: removingVolumes{r: r}})
			r.put(registry.VolumeKey(machineB, "data"), &registry.Volume{})
			if c.owner != "" {
				r.put(registry.VolumeOwnerKey("data"), &registry.Owner{Set: c.owner})
			}
			if c.prepare != nil {
				c.prepare(r)
			}
			err := r.deployer("shop").RemoveVolume(r.ctx, "data", machineB)
			if api.ExitCode(err) != c.exit || err != nil && strings.Contains(err.Error(), planted) {
				t.Errorf("got exit code %d, want %d and no hidden name: %v", api.ExitCode(err), c.exit, err)
			}
			left, err := r.store.Range(r.ctx, registry.Single(registry.VolumeKey(machineB, "data")))
			must(t, err)
			if gone := len(left.Records) == 0; gone != (c.exit == 0) {
				t.Errorf("the volume is gone: %v", gone)
			}
		})
	}
}

func TestPortsComeFromTheUnitsMachine(t *testing.T) {
	r, want := newRig(t), unitcalls.PublishedPort{Address: "0.0.0.0", Port: 32768, Inside: 80, Protocol: "tcp"}
	r.serveBeta(Config{Ports: func(name unit.Name) ([]unitcalls.PublishedPort, error) {
		return map[unit.Name][]unitcalls.PublishedPort{ownUnit: {want}}[name], nil
	}})
	r.has(ownUnit, "running", ownText)
	got, err := rpc.Do(r.ctx, r.as(pki.Viewer, "vera"), rpc.At(unitcalls.PortsCall, string(ownUnit)), api.None{})
	if err != nil || len(got.Ports) != 1 || got.Ports[0] != want {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestKeptUnitDoesNotTakeTheLatestPush(t *testing.T) {
	for keep, changes := range map[bool]int{true: 0, false: 1} {
		r := newRig(t)
		r.pushApp("shop", 1)
		r.applyTo("shop", ownUnit, runsApp)
		r.pushApp("shop", 2)
		request := releaseOf(ownUnit, runsApp)
		request.Units[0].Keep = keep
		checked, err := api.DryRunReleaseCall.At("shop").Do(r.ctx, r.client, request)
		must(t, err)
		released, err := api.ReleaseCall.At("shop").Do(r.ctx, r.client, request)
		must(t, err)
		if checked.Keeps != keep || len(released.Changes) != changes {
			t.Errorf("with Keep %v: Keeps is %v, and the release changes %v", keep, checked.Keeps, released.Changes)
		}
	}
}
