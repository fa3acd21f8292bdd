package catalog

import (
	copies "github.com/clusterd/clusterd/agent/copies/keeper"
	"github.com/clusterd/clusterd/agent/overlay/keeper"
	"github.com/clusterd/clusterd/agent/service"
)

// All returns every per-machine service, in the order in which an upgrade restarts them.
func All() []service.Service {
	hosted := []service.Service{
		// One line for each service with Run.
		keeper.Service(),
		copies.Service(),
	}
	return append(hosted, service.Builtin()...)
}
