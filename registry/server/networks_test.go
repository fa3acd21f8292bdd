package server

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// overlayRig has shop.network on machines A and B, and web.service running on B.
func overlayRig(t *testing.T) *rig {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.alive(machineB)
	r.put(registry.NetworkKey("shop.network"), &registry.Network{Blocks: []string{"10.48.0.0/21"}, Pools: []string{"10.48.0.0/24"}, Range: "10.48.0.0/12"})
	r.put(registry.SubnetKey("shop.network", machineA), &registry.MachineSubnet{Prefix: "10.48.1.0/24"})
	r.put(registry.SubnetKey("shop.network", machineB), &registry.MachineSubnet{Prefix: "10.48.2.0/24"})
	r.put(registry.ServiceAddressKey("shop.network", "web"), &registry.ServiceAddress{Address: "10.48.0.2"})
	r.put(registry.TunnelKey(machineB), &registry.Tunnel{PublicKey: strings.Repeat("B", 42) + "A=", Port: overlay.Port})
	text := []byte("[Container]\nImage=web\nContainerName=web\nNetwork=shop.network\n")
	r.write(registry.Op{Key: registry.FileKey(unit.HashOf(text)), Value: text})
	r.put(registry.UnitKey("web.service"), &registry.Unit{File: string(unit.HashOf(text)), Target: registry.Target_LAUNCHED})
	r.assign(machineB, "web.service", registry.Target_LAUNCHED)
	r.reportWeb(false)
	return r
}

func (r *rig) reportWeb(withdrawn bool) {
	r.put(registry.ObservedKey(machineB, "web.service"), &registry.Observed{Active: "active", Incarnation: "boot-" + string(machineB),
		Addresses: map[string]string{"shop.network": "10.48.2.2"}, Withdrawn: withdrawn})
}

// followShop follows the network as a machine; each call of the result waits for a view or an
// error that contains the text.
func (r *rig) followShop(m registry.MachineID) (until func(want string)) {
	ctx, cancel := context.WithTimeout(r.ctx, 30*time.Second)
	next, stop := iter.Pull2(overlay.Follow(ctx, r.as(pki.Machine, string(m)), []unit.Network{"shop.network"}))
	r.t.Cleanup(func() { cancel(); stop() })
	return func(want string) {
		r.t.Helper()
		for last := ""; !strings.Contains(last, want); {
			v, err, more := next()
			if !more {
				r.t.Fatalf("not told %q, but last %q", want, last)
			}
			if last = fmt.Sprintf("%d peers %v", len(v.Peers), v.Services); err != nil {
				last = fmt.Sprintf("exit %d: %v", api.ExitCode(err), err)
			}
		}
	}
}

func TestWithdrawnUnitLeavesViewsAndNames(t *testing.T) {
	r := overlayRig(t)
	view, name := r.followShop(machineA), follow(t, r.client, "web")
	view("2 peers [{web false 10.48.0.2 [10.48.2.2] [] [] [] false}]")
	name("web [web.service beta]")
	r.reportWeb(true)
	view("2 peers [{web false 10.48.0.2 [] [] [] [] false}]")
	name("web [web.service beta: it is about to be stopped]")
}

func TestRemovedMachineLeavesViewsAndLosesItsStream(t *testing.T) {
	r := overlayRig(t)
	a, b := r.followShop(machineA), r.followShop(machineB)
	a("2 peers")
	b("2 peers")
	r.put(registry.RemovedKey(machineB), &registry.Removed{RemovedUnixMs: time.Now().UnixMilli()})
	a("1 peers [{web false 10.48.0.2 [] [] [] [] false}]")
	b("exit 5: refused: machine " + string(machineB) + " was removed")
}

func TestCheckAsksAnotherMachine(t *testing.T) {
	r := overlayRig(t)
	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	_, socket, address := serve(t, ctx, &running, Config{Cluster: testCluster, Machine: machineB, Credentials: r.credentials(pki.Machine, string(machineB)),
		Probe: func(context.Context, unit.Network) ([]overlay.Path, error) {
			return []overlay.Path{{To: machineA, MTU: 1440}}, nil
		}})
	r.machine(machineB, "beta", address)
	check, err := rpc.Do(ctx, r.client, rpc.At(overlay.CheckCall, "shop.network"), api.None{})
	must(t, err)
	if len(check.Pairs) != 2 || check.Pairs[0].Problem == "" || check.Pairs[1].From.Hostname != "beta" || check.Pairs[1].MTU != 1440 {
		t.Errorf("got %+v, want a problem from alpha, which can't probe, and a path from beta", check.Pairs)
	}
	if _, err := rpc.Do(ctx, r.dial(socket, nil), rpc.At(overlay.LocalCheckCall, "../shop.network"),
		api.None{}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("a path as a network's name: %v", err)
	}
}
