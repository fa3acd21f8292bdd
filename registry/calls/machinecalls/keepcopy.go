// This file declares the call that makes one of two machines an ordinary machine with a copy
// of the registry.

package machinecalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// DemoteCall is [api.DemoteCall] for a machine that is to keep a copy of the registry.
var DemoteCall = rpc.Call[api.None, api.None]{Method: "POST", Path: "/machines/{machine}/keep-copy",
	Allow:   api.ForAdmins,
	Summary: "Make one of two machines an ordinary machine with a copy of the cluster store", Audit: "machine demoted"}
