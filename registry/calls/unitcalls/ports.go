// This file declares the calls for the ports that a running container has published. Only its
// machine knows those that it has chosen itself; the registry has none.

package unitcalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

var (
	// PortsCall asks the machine of a unit.
	PortsCall = rpc.Call[api.None, PublishedPorts]{Method: "GET", Path: "/units/{unit}/ports", Query: "machine",
		Allow:   api.ForViewers | api.ForDeployers,
		Summary: "The ports that a unit's container has published"}
	// LocalPortsCall is answered by that machine.
	LocalPortsCall = rpc.Call[api.None, PublishedPorts]{Method: "GET", Path: "/local/ports/{unit}", Allow: api.ForControl,
		Scope:   api.EachMachine,
		Summary: "The ports that a container of this machine has published"}
)

// PublishedPorts is the answer of both calls. It is empty while no container runs.
type PublishedPorts struct {
	Ports []PublishedPort `json:"ports,omitempty"`
}

// PublishedPort is a port of a machine that leads to one of a container.
type PublishedPort struct {
	Address  string `json:"address"` // of the machine; 0.0.0.0 and :: mean all
	Port     uint16 `json:"port"`
	Inside   uint16 `json:"inside"`
	Protocol string `json:"protocol"`
}
