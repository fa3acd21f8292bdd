package overlay

import (
	"net/netip"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The calls that describe networks to people. A deployer sees those whose units are in its sets.
var (
	// ListCall lists all overlay networks, or the named one.
	ListCall = rpc.Call[api.None, Networks]{Method: "GET", Path: "/networks", Query: "name", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Overlay networks with their machines, members and names"}
	// ProblemsCall reads no unit, and so costs next to nothing.
	ProblemsCall = rpc.Call[api.None, Problems]{Method: "GET", Path: "/network-problems", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Problems of overlay networks"}
)

// Networks is the answer of [ListCall], by name.
type Networks struct {
	Networks []Network     `json:"networks"`
	Stale    time.Duration `json:"stale,omitempty"` // how old it is, if the registry doesn't answer
}

// Network describes an overlay network.
type Network struct {
	Name     unit.Network   `json:"name"`
	Blocks   []netip.Prefix `json:"blocks"`
	Internal bool           `json:"internal,omitempty"`
	Machines []Machine      `json:"machines"`
	Members  []Member       `json:"members"`
	Names    []Service      `json:"names"`
	Problems []Problem      `json:"problems,omitempty"`
	Notes    []string       `json:"notes,omitempty"` // what it waits for
}

// Machine is a machine with a machine subnet of a network.
type Machine struct {
	Peer
	State string `json:"state"` // as [api.Machine.State]
}

// Member is a unit of a network on one machine, or on none.
type Member struct {
	Unit      unit.Name       `json:"unit"`
	On        api.MachineName `json:"on,omitzero"`
	Address   netip.Addr      `json:"address,omitzero"`
	InService bool            `json:"inService"`     // one of its names leads to it
	Why       string          `json:"why,omitempty"` // it is not in service
}

// Problems is the answer of [ProblemsCall].
type Problems struct {
	Problems []Problem `json:"problems"`
}

// Problem is something about a network that needs an operator's attention.
type Problem struct {
	// Kind stays the same while the problem lasts, and differs from the network's others.
	Kind string `json:"kind"`

	Network  unit.Network `json:"network"`
	Text     string       `json:"text"`
	Fix      string       `json:"fix,omitempty"`
	Unusable bool         `json:"unusable,omitempty"` // no machine can have the network
}
