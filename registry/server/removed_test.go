package server

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
)

// removeB takes machine B out of the cluster, and waits until the copy knows.
func (r *rig) removeB() {
	r.t.Helper()
	if _, err := r.client.RemoveMachine(r.ctx, machineB, true); err != nil {
		r.t.Fatal(err)
	}
	must(r.t, r.cache.Fresh(r.ctx))
}

func TestRemovedMachineIsRefusedOnEveryRoute(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	held := []*pki.Credentials{r.credentials(pki.Machine, string(machineB)), r.credentials(pki.Control, string(machineB))}
	r.removeB()

	ctx, cancel := context.WithCancel(r.ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	ordinary, _, ordinaryAt := serve(t, ctx, &running, Config{Cluster: testCluster, Machine: machineC, Credentials: r.credentials(pki.Machine, string(machineC))})
	ordinary.LearnOperators(r.cache.View())

	for kind, at := range map[string]string{"a control machine": r.tcp, "an ordinary machine": ordinaryAt} {
		for _, credentials := range held {
			client := httpClient(t, credentials.ClientTLS(pki.Machine, pki.Control))
			for path, call := range served(r.server) {
				status, e := callWith(t, client, call.Method, "https://"+at+pathParameter.ReplaceAllString(path, "none.service"))
				if status != http.StatusForbidden || !strings.Contains(e.Message, "was removed from the cluster") {
					t.Errorf("%s %s with role %s at %s: %d %s", call.Method, path, credentials.Identity().Role, kind, status, e.Message)
				}
			}
		}
	}

	// A stored copy of the mark may outlast the mark itself, and counts only for earlier certificates.
	left := registry.Encode(&registry.Removed{RemovedUnixMs: time.Now().Add(-time.Minute).UnixMilli()})
	r.write(registry.Op{Key: registry.FormerKey(machineB), Value: left}, registry.Op{Delete: registry.Single(registry.RemovedKey(machineB))})
	must(t, r.cache.Fresh(r.ctx))
	ordinary.LearnOperators(r.cache.View())
	r.server.LearnOperators(r.cache.View())
	for _, at := range []string{r.tcp, ordinaryAt} {
		if _, err := r.dial("https://"+at, r.credentials(pki.Machine, string(machineB)).ClientTLS(pki.Machine, pki.Control)).Version(r.ctx); err != nil {
			t.Errorf("after it has joined again: %v", err)
		}
	}
}

// A machine only looks up names that it knows, until it is removed.
func TestNamesForMachinesThatMayNotRead(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	onB := r.as(pki.Machine, string(machineB))
	for _, list := range []api.NamesRequest{{}, {Machine: machineA, Names: []string{"127.0.0.1"}}} {
		var last error
		for _, last = range onB.Names(r.ctx, list) {
		}
		if api.ExitCode(last) != api.ExitRefused {
			t.Errorf("%+v: %v", list, last)
		}
	}
	until := follow(t, onB, "web")
	until("web [web.service : it is on no machine]")
	r.removeB()
	until(control.RemovedError(machineB).Error())
}

func TestClientsOfMachinesThatLeftAreDropped(t *testing.T) {
	credentials := newRig(t).credentials(pki.Control, string(machineA))
	synctest.Test(t, func(t *testing.T) {
		peers := NewPeers(credentials)
		for _, m := range []registry.MachineID{machineB, machineC, machineC, machineC} {
			if _, err := peers.Client(m, "127.0.0.1:1"); err != nil {
				t.Fatal(err)
			}
			<-time.After(peerIdle * 3 / 4)
		}
		if len(peers.clients) != 1 || peers.clients[machineC] == nil {
			t.Errorf("clients are kept for %v", peers.clients)
		}
	})
}

// An ordinary machine learns of a removal, and still knows of it after a restart
// without the registry.
func TestRemovalReachesOrdinaryMachines(t *testing.T) {
	r := newRig(t)
	held := r.credentials(pki.Machine, string(machineB))
	r.put(registry.FormerKey(machineB), &registry.Removed{RemovedUnixMs: time.Now().UnixMilli()})
	must(t, r.cache.Fresh(r.ctx))
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(r.ctx, 20*time.Second)
	defer cancel()
	config := Config{Cluster: testCluster, Machine: machineC, Credentials: r.credentials(pki.Machine, string(machineC)), Keep: pki.Dir{Path: t.TempDir()}}
	unread := registry.NewCache(r.store, CacheRanges(), r.server.Log)
	for _, view := range []registry.View{r.cache.View(), unread.View()} {
		ordinary, _, at := serve(t, ctx, &running, config)
		ordinary.LearnOperators(view)
		_, err := r.dial("https://"+at, held.ClientTLS(pki.Machine, pki.Control)).Version(ctx)
		if api.IDOf(err) != "refused" || !golden.Matches(t, err, "was-removed-from-cluster") {
			t.Errorf("with the registry at revision %d: %v", view.Revision(), err)
		}
	}
}

func TestRemovalKeepsTheMachinesFencingPromise(t *testing.T) {
	r := newRig(t)
	promise := registry.Fencing{Within: 45 * time.Second}
	r.put(registry.MachineKey(machineB),
		&registry.Machine{Hostname: "beta", Facts: map[string]string{registry.FactFencing: promise.String()}})
	_, err := r.client.RemoveMachine(r.ctx, "beta", false)
	must(t, err)
	must(t, r.cache.Fresh(r.ctx))
	stored, _ := r.cache.Get(registry.RemovedKey(machineB))
	mark, err := registry.Decode[registry.Removed](stored)
	must(t, err)
	if mark.FencesWithinMs != 45_000 || mark.RemovedUnixMs == 0 || stored.Lease == 0 {
		t.Errorf("the mark is %v, with lease %v", mark, stored.Lease)
	}
}
