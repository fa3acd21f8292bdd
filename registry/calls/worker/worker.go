package worker

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// TokenCall is [api.CreateTokenCall] for a worker.
var TokenCall = rpc.Call[api.TokenRequest, api.TokenReply]{Method: "POST", Path: "/tokens/worker", Allow: api.ForAdmins,
	Summary: "Make a token that lets a machine join as a worker", Audit: "worker token made"}
