package reach

import (
	"net/netip"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// Report is the result of one measurement.
type Report struct {
	Passed []string        `json:"passed,omitempty"` // the paths that work, in words
	Faults []api.PathFault `json:"faults,omitempty"`
	// Warnings are for doctor alone: nothing is broken yet.
	Warnings []api.PathFault `json:"warnings,omitempty"`
	// Untried says which paths could not be judged, and why.
	Untried []string `json:"untried,omitempty"`
	// Containers says whether the machine has a container from which to send packets.
	Containers bool `json:"containers,omitempty"`
	// DeniesByDefault says that its firewall refuses the incoming connections for which it has no rule.
	DeniesByDefault bool `json:"deniesByDefault,omitempty"`
}

// KindIncoming is the fault of a machine that accepts no connections from other machines.
const KindIncoming = "incoming"

// KindBackends is the fault of a machine whose units the proxies of others can't call encrypted.
const KindBackends = "backends"

// KindIngress is the fault of an ingress machine whose port 80 or 443 is closed.
const KindIngress = "ingress"

// PortsMax is the most ports in one [Callback].
const PortsMax = 64

// Callback asks a machine to call the machine that asks. Without an address, it calls nobody.
type Callback struct {
	Address netip.Addr `json:"address"`
	TCP     []uint16   `json:"tcp,omitempty"`
	// UDP ports get datagrams with Token. Only the caller can tell whether these arrive.
	UDP   []uint16 `json:"udp,omitempty"`
	Token uint32   `json:"token,omitempty"`
}

// Called is the answer to a [Callback].
type Called struct {
	Closed []uint16 `json:"closed,omitempty"` // the TCP ports that took no connection
	// From is the source of a request without an address.
	From netip.Addr `json:"from,omitzero"`
}

// The calls.
var (
	MeasureCall = rpc.Call[api.None, Report]{Method: "GET", Path: "/local/paths", Allow: api.ForOperators, Scope: api.EachMachine,
		Summary: "Send packets along this machine's network paths"}
	CallbackCall = rpc.Call[Callback, Called]{Method: "POST", Path: "/local/paths/callback", Allow: api.ForMachines, Scope: api.EachMachine,
		Summary: "Try ports of the machine that asks"}
)
