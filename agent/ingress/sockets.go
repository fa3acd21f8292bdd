package ingress

import (
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/route"
)

// Paths on an ingress machine.
const (
	// RelayDir lies in a directory that only root may enter. The proxy's unit binds it to
	// RelayDirInside. It outlasts clusterd, and has RelaySocket while clusterd runs.
	RelayDir       = "/run/clusterd/ingress/relay"
	RelayDirInside = "/run/clusterd-relay"
	RelaySocket    = "api.sock"
	// ControlSocket is held by systemd, and only root may connect.
	ControlSocket = "/run/clusterd-ingress.sock"
	// RunDir belongs to the proxy's user, by which the machine's rules know its connections.
	RunDir = "/run/clusterd-ingress"
)

// DrainMax is how long a stop waits for the requests that an instance has under way.
const DrainMax = 90 * time.Second

// Status is the answer of [StatusCall].
type Status struct {
	Revision int64                 `json:"revision"`           // of its table
	Heard    time.Time             `json:"heard,omitzero"`     // when a control machine last answered
	Problems map[route.Host]string `json:"problems,omitempty"` // why a host's certificate is missing or not renewed
}

// The calls on [ControlSocket].
var (
	// WithdrawnCall returns when the proxy sends no new requests to a copy.
	WithdrawnCall = api.Call[ingress.Copy, api.None]{Method: "POST", Path: "/withdrawn"}
	// DrainedCall returns when the copy also has no requests under way that are worth waiting for.
	DrainedCall = api.Call[ingress.Copy, api.None]{Method: "POST", Path: "/drained"}
	// ShedCall ends the connections that came to a floating address, each after its requests under
	// way. It returns when they are gone, or after two seconds.
	ShedCall   = api.Call[api.None, api.None]{Method: "POST", Path: "/shed/{address}"}
	StatusCall = api.Call[api.None, Status]{Method: "GET", Path: "/status"}
	// MetricsCall answers in Prometheus's text format.
	MetricsCall = api.Call[api.None, api.None]{Method: "GET", Path: "/metrics", Media: api.MediaText}
)
