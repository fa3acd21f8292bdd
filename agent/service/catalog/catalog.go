package catalog

import (
	"github.com/clusterd/clusterd/agent/ingress/backends"
	"github.com/clusterd/clusterd/agent/ingress/closed"
	"github.com/clusterd/clusterd/agent/ingress/confirmrelay"
	"github.com/clusterd/clusterd/agent/ingress/divert"
	"github.com/clusterd/clusterd/agent/network/overlay/keeper"
	"github.com/clusterd/clusterd/agent/service"
	replica "github.com/clusterd/clusterd/agent/volume/replica/keeper"
)

// All returns every per-machine service, in the order in which an upgrade restarts them.
func All() []service.Service {
	hosted := []service.Service{
		// One line for each service with Run.
		keeper.Service(),
		replica.Service(),
		confirmrelay.Service(),
		backends.SenderService(),
		backends.ReceiverService(),
		divert.Service(),
		closed.Service(),
	}
	return append(hosted, service.Builtin()...)
}
