package node

import (
	"context"

	local "github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/registry/network/overlay"
	"github.com/clusterd/clusterd/unit"
)

// probeNetwork probes the tunnels from this machine to the others of an overlay network.
func probeNetwork(ctx context.Context, n unit.Network) ([]overlay.Path, error) {
	state, err := local.Networks.Get(n)
	if err != nil {
		return nil, err
	}
	return tunnelprobe.Check(ctx, state), nil
}
