package server

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

func TestATokenReplacesOneSilentMachine(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.machine(machineC, "gamma", "127.0.0.1:2")
	token := r.token(0)
	refused := func(request api.JoinRequest, pin string) {
		t.Helper()
		request.Replace = true
		if _, err := r.join(request, token); !golden.Matches(t, err, pin) {
			t.Errorf("%s: want %q, got %v", request.Hostname, pin, err)
		}
	}
	refused(api.JoinRequest{Machine: machineA, Hostname: "alpha"}, "alive")
	r.put(registry.MachineKey(machineC), &registry.Machine{Hostname: "gamma", Address: "10.0.0.3"})
	r.put(registry.AwayKey(machineC), &registry.Away{SinceUnixMs: time.Now().UnixMilli()})
	refused(api.JoinRequest{Machine: machineC, Hostname: "gamma"}, "away gamma")
	r.write(registry.Op{Delete: registry.Single(registry.AwayKey(machineC))})
	// The join fails after the removal, so the token is not spent.
	r.control.leave = 1
	r.reconfigure()
	r.put(registry.MemberKey(machineA), &registry.Member{EtcdId: 6, Promoted: true})
	r.put(registry.MemberKey(machineB), &registry.Member{EtcdId: 7})
	refused(api.JoinRequest{Machine: machineB, Hostname: "beta"}, "member-not-removed")
	refused(api.JoinRequest{Machine: machineC, Hostname: "gamma"}, "token-spent")

	r.write(registry.Op{Delete: registry.Single(registry.MemberKey(machineB))})
	if joined, err := r.join(api.JoinRequest{Machine: machineB, Hostname: "beta", Replace: true}, token); err != nil || joined.Replaced != machineB {
		t.Errorf("the second try replaced %q: %v", joined.Replaced, err)
	}
	newID := registry.MachineID(strings.Repeat("d", 32))
	if joined, err := r.join(api.JoinRequest{Machine: newID, Hostname: "gamma"}, r.token(0)); err != nil || joined.Namesake != machineC || joined.Replaced != "" {
		t.Errorf("without --replace: namesake %q, replaced %q: %v", joined.Namesake, joined.Replaced, err)
	}
}

func TestAnAwayMachineWithAFencedUnitIsNotRemoved(t *testing.T) {
	r := newRig(t)
	r.machine(machineB, "beta", "127.0.0.1:1")
	r.mustSubmit("[Service]\nExecStart=/bin/true\n[X-Cluster]\nFencing=lease\n", "launched", "db.service")
	r.put(registry.AssignmentKey(machineB, "db.service"), &registry.Assignment{File: r.unit("db.service").File, Target: registry.Target_LAUNCHED})
	r.put(registry.AwayKey(machineB), &registry.Away{SinceUnixMs: time.Now().UnixMilli()})
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); api.IDOf(err) != "failed" || !golden.Matches(t, err, "which-has-may-still-run db.service Fencing=") {
		t.Errorf("while it is away: %v", err)
	}
	must(t, r.client.ConfirmDead(r.ctx, "beta"))
	if _, err := r.client.RemoveMachine(r.ctx, "beta", false); err != nil {
		t.Errorf("once it is dead: %v", err)
	}
}
