package server

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// routed lets machine A run a unit with routes, past the checks of the API.
func (r *rig) routed(name unit.Name, set, routes string, backend *registry.Backend) {
	text := []byte("[Service]\nExecStart=/bin/web\n[X-Cluster]\nRoutePort=8080\nRoute=" + routes + "\n")
	r.write(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	r.put(registry.UnitKey(name), &registry.Unit{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED, Set: set})
	r.assign(machineA, name, registry.Target_LAUNCHED)
	r.put(registry.ObservedKey(machineA, name), &registry.Observed{Active: "active", Incarnation: "boot-" + string(machineA), Backend: backend})
}

func TestIngressMachineFollowsTheTable(t *testing.T) {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Address: "192.0.2.1"})
	r.put(registry.MachineKey(machineB), &registry.Machine{Hostname: "beta"})
	r.put(registry.IngressKey, &registry.Ingress{})
	r.routed("web.service", "", "shop.test", &registry.Backend{Port: 8080})
	ctx, cancel := context.WithTimeout(r.ctx, 30*time.Second)
	defer cancel()
	next, stop := iter.Pull2(rpc.Lines(ctx, r.as(pki.Machine, string(machineB)), ingress.FollowCall, api.None{}, "follow"))
	defer stop()
	expect := func(want string) {
		t.Helper()
		if table, err, _ := next(); !strings.Contains(fmt.Sprint(table.Hosts, err), want) {
			t.Fatalf("got %v, %v; want %s", table.Hosts, err, want)
		}
	}
	expect("192.0.2.1:8080 true")
	r.assign(machineA, "web.service", registry.Target_GONE)
	expect("192.0.2.1:8080 false")
	r.put(registry.IngressKey, &registry.Ingress{MachineIds: []string{string(machineA)}})
	expect("is not an ingress machine")
}

func TestDeployerListsItsOwnRoutes(t *testing.T) {
	r := twoSets(t)
	status, answer := answerTo(t, httpClient(t, r.deployerCredentials("shop").ClientTLS()), api.Spec(ingress.ListCall), "https://"+r.tcp+api.PathPrefix+ingress.ListCall.Path, nil)
	if strings.Count(answer, `"name":`) != 2 || !strings.Contains(answer, `"name":"api.test"`) {
		t.Errorf("got %d %s", status, answer)
	}
}
