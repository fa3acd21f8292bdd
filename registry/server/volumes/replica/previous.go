package replica

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// restoreBackupRoute serves a control machine of 0.5, which passes [api.RestoreBackupCall] on to the
// volume's primary, without an operation.
func restoreBackupRoute(replicator *api.Client) handler.Route {
	return Relay(replicator, calls.LocalRestoreBackupCall)
}
