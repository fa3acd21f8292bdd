package server

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

func TestIngressSettingsOutliveARestore(t *testing.T) {
	r := newRig(t)
	r.put(registry.MachineKey(machineA), &registry.Machine{Hostname: "alpha", Api: r.tcp,
		Addresses: []string{"192.0.2.1/24"}})
	must(t, rpc.Send(r.ctx, r.client, ingress.EnableCall,
		ingress.Settings{Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.9/24")}}))
	must(t, r.cache.Fresh(r.ctx))
	saved := ingress.LastChange(r.cache.View())
	for _, key := range []string{registry.IngressKey, registry.IngressChangeKey, registry.UnitKey(unit.IngressAddress)} {
		r.write(registry.Op{Delete: registry.Single(key)})
	}
	r.put(registry.ClusterKey, &registry.Cluster{Id: testCluster, Epoch: 2})
	handBack := func(change *registry.IngressChange, answer string, addresses int) {
		t.Helper()
		err := rpc.Send(r.ctx, r.as(pki.Machine, string(machineA)), ingress.RestoreCall,
			ingress.SavedChange{Record: registry.Encode(change)})
		must(t, r.cache.Fresh(r.ctx))
		if got := registry.Lookup[registry.Ingress](r.cache.View(), registry.IngressKey); !strings.Contains(fmt.Sprint(err), answer) || len(got.GetAddresses()) != addresses {
			t.Fatalf("want %q and %d addresses, got %v and %v", answer, addresses, err, got)
		}
	}
	handBack(&registry.IngressChange{Epoch: 9, Revision: saved.Revision, Sealed: saved.Sealed}, "no settings of this cluster", 0)

	const text = "[Service]\nExecStart=/bin/true\n"
	r.put(registry.ObservedKey(machineA, "web.service"), &registry.Observed{Active: "active", File: string(unit.HashOf([]byte(text)))})
	handBack(saved, "clusterctl adopt", 0)
	r.mustSubmit(text, "launched", "web.service")
	handBack(saved, "<nil>", 1)
	if got := r.unit(unit.IngressAddress); got.Target != registry.Target_LAUNCHED {
		t.Errorf("the unit of the address is %v", got)
	}

	must(t, rpc.Send(r.ctx, r.client, ingress.DisableCall, api.None{}))
	handBack(saved, "<nil>", 0)

	// Settings may be stored without a record of their change.
	r.write(registry.Op{Delete: registry.Single(registry.IngressChangeKey)})
	r.put(registry.IngressKey, &registry.Ingress{})
	handBack(saved, "<nil>", 0)
}
