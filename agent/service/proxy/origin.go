package proxy

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry/ingress/inside"
)

// origin says whether a caller is a machine of the cluster, or a container on this machine.
// One of these may also pass for a trusted proxy, and name another caller. It is then the origin itself,
// unless the trusted proxies name it.
func (c caller) origin() (inside.Origin, error) {
	if peer := c.conn.Peer; peer != c.client {
		found, err := c.originOf(peer)
		if err != nil || !inside.Admits(c.table.TrustedProxies, peer, found) {
			return found, err
		}
	}
	return c.originOf(c.client)
}

func (c caller) originOf(address netip.Addr) (found inside.Origin, _ error) {
	if _, isMachine := slices.BinarySearchFunc(c.table.Machines, address, netip.Addr.Compare); isMachine {
		return inside.OfMachine(address), nil
	}
	networks, err := c.conn.ContainerNetworks()
	if err != nil {
		return found, fmt.Errorf("read the networks of containers: %w", err)
	}
	for _, n := range networks {
		isWider := !found.Network.IsValid() || n.Bits() < found.Network.Bits()
		if n.Contains(address) && isWider {
			found.Network = n
		}
	}
	return found, nil
}
