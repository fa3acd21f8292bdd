package session

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The page is published while Unit is launched in Set, and the ingress is enabled.
const (
	Set            = "clusterd-web"
	Unit unit.Name = "clusterd-web.service"
)

// SocketName is the socket in clusterd's RunDir on which a token is the only credential.
const SocketName = "web.sock"

// How long a link and a session last.
const (
	LinkMinutes  = 5
	SessionHours = 12
)

// LinkCall is a call of the API. The others exist only on [SocketName], and take the code or the
// token from [api.Client.WithToken].
var (
	LinkCall = rpc.Call[api.None, Link]{Method: "POST", Path: "/web/links", Allow: api.ForViewers | api.ForDeployers,
		Audit: "web link made", Summary: "A one-time code that logs the caller in to the published web page"}
	BeginCall = rpc.Call[api.None, Begun]{Method: "POST", Path: "/web/session"}
	EndCall   = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/web/session"}
)

// Link is empty if the page is not published.
type Link struct {
	Host string `json:"host,omitempty"`
	Code string `json:"code,omitempty"`
}

// Begun is a new session.
type Begun struct {
	Token string `json:"token"`
}
