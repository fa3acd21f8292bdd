package catalog

import (
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/backends"
	"github.com/clusterd/clusterd/agent/service/closed"
	"github.com/clusterd/clusterd/agent/service/confirmrelay"
	"github.com/clusterd/clusterd/agent/service/divert"
	"github.com/clusterd/clusterd/agent/service/overlayd"
	"github.com/clusterd/clusterd/agent/service/replicator"
)

// All returns every per-machine service, in the order in which an upgrade restarts them.
func All() []service.Service {
	hosted := []service.Service{
		// One line for each service with Run.
		overlayd.Service(),
		replicator.Service(),
		confirmrelay.Service(),
		backends.SenderService(),
		backends.ReceiverService(),
		divert.Service(),
		closed.Service(),
	}
	return append(hosted, service.Builtin()...)
}
