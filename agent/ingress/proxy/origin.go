package proxy

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry/ingress/inside"
)

// origin says whether a caller is a machine of the cluster, or a container on this machine.
func (c caller) origin() (found inside.Origin, _ error) {
	if _, isMachine := slices.BinarySearchFunc(c.table.Machines, c.client, netip.Addr.Compare); isMachine {
		return inside.OfMachine(c.client), nil
	}
	networks, err := c.conn.ContainerNetworks()
	if err != nil {
		return found, fmt.Errorf("read the networks of containers: %w", err)
	}
	for _, n := range networks {
		isWider := !found.Network.IsValid() || n.Bits() < found.Network.Bits()
		if n.Contains(c.client) && isWider {
			found.Network = n
		}
	}
	return found, nil
}
