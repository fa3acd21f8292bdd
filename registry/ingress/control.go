package ingress

import (
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Local is what a machine's API needs for the calls about its own part in the ingress.
type Local struct {
	Proxy     *api.Client                  // on the proxy's control socket; nil: the machine runs no units
	Listening func(port uint16) bool       // whether something listens on a TCP port
	Ports     func() registry.IngressPorts // with which the proxy is installed

	LoginPorts func() []uint16 // by which administrators log in
}

// DrainMax is how long a stop waits for the requests that an instance has under way.
const DrainMax = 90 * time.Second

// ShedMax is the same for a floating address that leaves its machine.
const ShedMax = 30 * time.Second

// SilenceMax is how long a proxy may hear nothing from the control machines before that is a problem.
const SilenceMax = 5 * api.WatchBeat

// Status is the answer of [StatusCall].
type Status struct {
	Revision int64                 `json:"revision"`           // of its table
	Silent   time.Duration         `json:"silent"`             // since a control machine last answered, or since its start
	Problems map[route.Host]string `json:"problems,omitempty"` // why a host's certificate is missing or not renewed

	Guards       AccessRuleSum `json:"guards,omitempty"`       // of its table
	Unsaved      string        `json:"unsaved,omitempty"`      // why its disk lacks that table
	SavedIsStale bool          `json:"savedIsStale,omitempty"` // its disk has a table with other access rules

	Failing []RouteFailure `json:"failing,omitempty"` // sorted by route

	TCP TCPPorts `json:"tcp,omitzero"`
}

// TCPPorts are the ports of a proxy's TCP routes.
type TCPPorts struct {
	Routed    []uint16 `json:"routed,omitempty"`
	Listening []uint16 `json:"listening,omitempty"` // the proxy's own sockets, which may include [DivertedPort]
	Public    []uint16 `json:"public,omitempty"`    // those of Listening that have a route without allow=
	// LacksPrivilege says that it may not open a port below 1024. Its service has run since before its
	// unit file granted that, and only a restart helps.
	LacksPrivilege bool `json:"lacksPrivilege,omitempty"`
}

// The calls on the proxy's control socket.
var (
	// WithdrawnCall returns when the proxy sends no new requests to a copy.
	WithdrawnCall = rpc.Call[InstanceID, api.None]{Method: "POST", Path: "/withdrawn"}
	// DrainedCall returns when the copy also has no requests under way that are worth waiting for.
	DrainedCall = rpc.Call[InstanceID, api.None]{Method: "POST", Path: "/drained"}
	// ShedCall ends the connections that came to a floating address, each after its requests under
	// way. It returns when they are gone, or after [ShedMax].
	ShedCall   = rpc.Call[api.None, api.None]{Method: "POST", Path: "/shed/{address}"}
	StatusCall = rpc.Call[api.None, Status]{Method: "GET", Path: "/status"}
	// MetricsCall answers in Prometheus's text format.
	MetricsCall = rpc.Call[api.None, api.None]{Method: "GET", Path: "/metrics", Media: api.MediaText}
)
