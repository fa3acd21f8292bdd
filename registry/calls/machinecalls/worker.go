// This file declares the call that makes tokens for workers: machines that never get the keys
// of the cluster's authorities, and never take another machine's place.

package machinecalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// WorkerTokenCall is [api.CreateTokenCall] for a worker.
var WorkerTokenCall = rpc.Call[api.TokenRequest, api.TokenReply]{Method: "POST", Path: "/tokens/worker",
	Allow:   api.ForAdmins,
	Summary: "Make a token that lets a machine join as a worker", Audit: "worker token made"}
