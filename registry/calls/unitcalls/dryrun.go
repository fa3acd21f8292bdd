// This file declares the dry runs of moves, and of changes to secrets and volumes.
//
// Each call makes the checks of the call that it is named after, returns the same errors, and changes
// nothing. The dry runs of apply and of releases are in package registry/api.

package unitcalls

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

var (
	// DryRunMoveCall also fails if the engine would decline the move, which the real call leaves to the wait.
	DryRunMoveCall = rpc.Call[api.MoveRequest, api.Prospect]{
		Method: "POST", Path: "/dry-run/units/{unit}/move", Allow: api.ForViewers,
		Summary: "Make all checks of POST /units/{unit}/move, ask the engine, and change nothing",
	}
	// DryRunSetSecretsCall is not for viewers: its answer tells whether a guessed value is right.
	DryRunSetSecretsCall = rpc.Call[api.SecretValues, api.SecretsSet]{
		Method: "POST", Path: "/dry-run/secret-values", Allow: api.ForOperators | api.ForDeployers,
		Summary: "Make the checks of POST /secret-values, and change nothing",
	}
	DryRunRemoveVolumeCall = rpc.Call[api.None, api.None]{
		Method: "DELETE", Path: "/dry-run/volumes/{volume}", Query: "machine with...",
		Allow:   api.ForOperators | api.ForDeployers,
		Summary: "Make the checks of DELETE /volumes/{volume}, and change nothing",
	}
	// DryRunOperationCall returns the operation as it would begin, without an ID.
	DryRunOperationCall = rpc.Call[volumecalls.OperationRequest, volumecalls.Operation]{
		Method: "POST", Path: "/dry-run/volume-operations", Allow: api.ForOperators,
		Summary: "Make all checks of PUT /volume-operations/{operation}, and change nothing",
	}
)
