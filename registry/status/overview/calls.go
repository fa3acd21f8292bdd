package overview

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
)

// The calls.
var (
	Call = rpc.Call[api.None, Overview]{Method: "GET", Path: "/overview", Allow: api.ForViewers | api.ForDeployers,
		Summary: "Problems, machines and applications, with their units counted by state"}
	ChangesCall = rpc.Call[api.None, Change]{Method: "GET", Path: "/changes", Allow: api.ForViewers | api.ForDeployers, Media: api.MediaLines,
		Summary: "A line now, and another whenever the cluster store has changed"}
	CallerCall = rpc.Call[api.None, Caller]{Method: "GET", Path: "/caller", Allow: api.ForViewers | api.ForDeployers,
		Summary: "The caller's name and role"}
)

// Change says that the registry has reached a revision.
type Change struct {
	Revision registry.Revision `json:"revision"`
	// Stale says that the registry doesn't answer. Such lines are repeated until it does.
	Stale bool `json:"stale,omitempty"`
}

// Caller is who has made a call.
type Caller struct {
	Name string   `json:"name"`
	Role pki.Role `json:"role"`
	Sets []string `json:"sets,omitempty"` // of a deployer
}

// May says whether the caller's role is among those that a call allows.
func (c Caller) May(allow api.Roles) bool { return allow.Has(c.Role) }
