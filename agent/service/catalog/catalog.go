package catalog

import (
	"github.com/clusterd/clusterd/agent/service"
)

// All returns every per-machine service, in the order in which an upgrade restarts them.
func All() []service.Service {
	hosted := []service.Service{
		// One line for each service with Run.
	}
	return append(hosted, service.Builtin()...)
}
