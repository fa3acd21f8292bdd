// This file declares how people log in to the published web page.
//
// A person's own client asks for a one-time code with [LoginLinkCall]. The unit that serves the page has no
// rights: on the socket [WebSocketName] it trades the code for a token, and presents that with each call.
//
// Package sessions below registry/server answers these calls.

package accesscalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// The page is published while Unit is launched in Set, and the ingress is enabled.
const (
	WebSet            = "clusterd-web"
	WebUnit unit.Name = "clusterd-web.service"
)

// WebSocketName is the socket in clusterd's RunDir on which a token is the only credential.
const WebSocketName = "web.sock"

// How long a link and a session last.
const (
	LoginLinkMinutes = 5
	SessionHours     = 12
)

// LinkCall is a call of the API. The others exist only on [WebSocketName], and take the code or the
// token from [api.Client.WithToken].
var (
	LoginLinkCall = rpc.Call[api.None, LoginLink]{Method: "POST", Path: "/web/links",
		Allow: api.ForViewers | api.ForDeployers,
		Audit: "web link made", Summary: "A one-time code that logs the caller in to the published web page"}
	BeginSessionCall = rpc.Call[api.None, Session]{Method: "POST", Path: "/web/session"}
	EndSessionCall   = rpc.Call[api.None, api.None]{Method: "DELETE", Path: "/web/session"}
)

// LoginLink is empty if the page is not published.
type LoginLink struct {
	Host string `json:"host,omitempty"`
	Code string `json:"code,omitempty"`
}

// Session is a new session.
type Session struct {
	Token string `json:"token"`
}
