package server

import (
	"slices"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// The removal of a machine in Rotated.Former advises no rotation.
func TestFormerControlMachineThatGetsTheKeysAgainIsNoLongerFormer(t *testing.T) {
	r := newRig(t)
	chosen := r.owner(r.authority, pki.Machine, string(machineB))
	r.machine(machineB, "beta", "")
	r.put(registry.MemberKey(machineB), &registry.Member{})
	r.put(registry.RotatedKey, &registry.Rotated{Former: []string{string(machineB), string(machineC)}})
	_, err := rpc.Do(r.ctx, chosen.Client, calls.ControlCredentialsCall, api.ControlRequest{CSR: chosen.csr})
	must(t, err)
	found, err := r.store.Range(r.ctx, registry.Single(registry.RotatedKey))
	must(t, err)
	last, err := registry.Decode[registry.Rotated](found.Records[0])
	must(t, err)
	if !slices.Equal(last.Former, []string{string(machineC)}) {
		t.Errorf("these count as never having had the keys: %q", last.Former)
	}
}
