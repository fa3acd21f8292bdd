package declare

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

var (
	// ListCall is open to deployers, since their own clusterctl converts their files.
	ListCall = rpc.Call[api.None, List]{Method: "GET", Path: "/ingress/declarations", Allow: api.ForViewers | api.ForDeployers,
		Summary: "What the labels of compose files refer to"}
	// ChangeCall returns the declaration as it was, without a meaning if it is new.
	ChangeCall = rpc.Call[Declaration, Declaration]{Method: "POST", Path: "/ingress/declarations", Allow: api.ForAdmins, Audit: "declaration changed",
		Summary: "Store a declaration, or remove it if it has no meaning; returns the previous one"}
)
