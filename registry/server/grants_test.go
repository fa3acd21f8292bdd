package server

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

func portGrant(set, port string) appcalls.Grant {
	return appcalls.Grant{Set: set, GrantItems: appcalls.GrantItems{Ports: []string{port}}}
}

func TestGrants_DeployerReadsOnlyItsOwn(t *testing.T) {
	r := newRig(t)
	admin, deployer := r.as(pki.Admin, "ann"), r.deployer("shop")
	for set, port := range map[string]string{"shop": "8080", "blog": "8081"} {
		_, err := rpc.Do(r.ctx, admin, appcalls.AddGrantCall, portGrant(set, port))
		must(t, err)
		r.put(registry.VolumeOwnerKey(set+"-data"), &registry.Owner{Set: set})
		r.put(registry.SecretKey(set+"-key"), &registry.Secret{Set: set})
	}
	list, err := rpc.Do(r.ctx, deployer, appcalls.ListGrantsCall, api.None{})
	got, _ := json.Marshal(list.Grants)
	if want := `[{"set":"shop","ports":["8080/tcp"],"volumes":["shop-data"],"secrets":["shop-key"]}]`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if _, err := rpc.Do(r.ctx, deployer, appcalls.AddGrantCall,
		portGrant("shop", "80")); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a deployer grants itself a port: %v", err)
	}
}

func TestGrants_OneSetGetsAPort(t *testing.T) {
	r := newRig(t)
	admin := r.as(pki.Admin, "ann")
	for port := 8000; port < 8020; port++ {
		var granted atomic.Int32
		var asking sync.WaitGroup
		for set := range 6 {
			asking.Go(func() {
				if _, err := rpc.Do(r.ctx, admin, appcalls.AddGrantCall,
					portGrant(fmt.Sprint("set", set), fmt.Sprint(port))); err == nil {
					granted.Add(1)
				} else if api.ExitCode(err) != api.ExitRefused {
					t.Error(err)
				}
			})
		}
		if asking.Wait(); granted.Load() != 1 {
			t.Fatalf("%d sets got port %d", granted.Load(), port)
		}
	}
	r.machine(machineC, "c", "10.0.0.3:9443")
	if _, err := rpc.Do(r.ctx, admin, appcalls.AddGrantCall,
		portGrant("shop", "9443")); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("the port of a machine's API: %v", err)
	}
}

// No engine runs here, so the release's unit has no record.
func TestGrants_ReleaseUnderWayCounts(t *testing.T) {
	r := newRig(t)
	r.setValues(r.client, "", "key=value")
	r.put(registry.VolumeKey(machineA, "data"), &registry.Volume{}) // so that the release does not claim it
	r.answers("0", r.beginRelease(r.client, releaseOf("web.service", confinedBase+"PublishPort=8080:80\nVolume=data:/x\nSecret=key\n")))
	for _, items := range []appcalls.GrantItems{{Ports: []string{"8080"}}, {Volumes: []string{"data"}}, {Secrets: []string{"key"}}} {
		done, err := rpc.Do(r.ctx, r.as(pki.Admin, "ann"), appcalls.AddGrantCall,
			appcalls.Grant{Set: "blog", GrantItems: items})
		if got := fmt.Sprint(done, err); !strings.Contains(got, "web.service") {
			t.Errorf("%v for another set: got %s, want a word of web.service", items, got)
		}
	}
}
