package dryrun

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
)

var (
	// MoveCall also fails if the engine would decline the move, which the real call leaves to the wait.
	MoveCall = rpc.Call[api.MoveRequest, api.Prospect]{
		Method: "POST", Path: "/dry-run/units/{unit}/move", Allow: api.ForViewers,
		Summary: "Make all checks of POST /units/{unit}/move, ask the engine, and change nothing",
	}
	// SetSecretsCall is not for viewers: its answer tells whether a guessed value is right.
	SetSecretsCall = rpc.Call[api.SecretValues, api.SecretsSet]{
		Method: "POST", Path: "/dry-run/secret-values", Allow: api.ForOperators | api.ForDeployers,
		Summary: "Make the checks of POST /secret-values, and change nothing",
	}
	RemoveVolumeCall = rpc.Call[api.None, api.None]{
		Method: "DELETE", Path: "/dry-run/volumes/{volume}", Query: "machine with...",
		Allow:   api.ForOperators | api.ForDeployers,
		Summary: "Make the checks of DELETE /volumes/{volume}, and change nothing",
	}
	// OperationCall returns the operation as it would begin, without an ID.
	OperationCall = rpc.Call[volumeop.Request, volumeop.Operation]{
		Method: "POST", Path: "/dry-run/volume-operations", Allow: api.ForOperators,
		Summary: "Make all checks of PUT /volume-operations/{operation}, and change nothing",
	}
)
