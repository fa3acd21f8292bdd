package overlay

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// Path is what one machine finds when it probes the tunnel to another.
type Path struct {
	To        registry.MachineID `json:"to"`
	Hostname  string             `json:"hostname"`
	Handshake time.Time          `json:"handshake,omitzero"`     // the latest; zero: there was none
	RoundTrip time.Duration      `json:"round_trip_ns,omitzero"` // zero: no answer
	MTU       int                `json:"mtu,omitzero"`           // of the largest packet that got through the tunnel
	Problem   string             `json:"problem,omitempty"`
	Fix       string             `json:"fix,omitempty"`
}

// AskedMax is how many machines one check asks. Each probes all others, so every machine of a
// larger network is still probed.
const AskedMax = 32

// Check is the answer of [CheckCall].
type Check struct {
	Network  unit.Network `json:"network"`
	Machines int          `json:"machines"` // that have a machine subnet
	Asked    int          `json:"asked"`    // how many of them
	Pairs    []Pair       `json:"pairs"`
}

// Pair is the path from one machine to another. If the first gave no answer, it has one pair, with
// only a problem and a fix.
type Pair struct {
	From api.MachineName `json:"from"`
	Path
}

// Paths is the answer of [LocalCheckCall].
type Paths struct {
	Paths []Path `json:"paths"`
}

// The calls that probe tunnels.
var (
	// CheckCall asks up to [AskedMax] machines of a network, or only the given one.
	CheckCall = rpc.Call[api.None, Check]{Method: "GET", Path: "/networks/{network}/check", Query: "machine", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Probe the tunnels between the machines of an overlay network"}
	LocalCheckCall = rpc.Call[api.None, Paths]{Method: "GET", Path: "/local/networks/{network}/check", Allow: api.ForViewers | api.ForControl, Scope: api.EachMachine,
		Summary: "Probe the tunnels from this machine to the others of an overlay network"}
)
