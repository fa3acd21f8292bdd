package acknowledgements

import (
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/server/handler"
)

type handlers struct {
	*control.Env
	writer *control.Writer
}

// Routes returns the calls for acknowledgements. e is the whole cluster, also for a deployer.
func Routes(e *control.Env, w *control.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{
		handler.Action(monitorcalls.RepairCall, h.repair),
		handler.Query(monitorcalls.ListAcknowledgementsCall, h.list),
		handler.Action(monitorcalls.AcknowledgeCall, h.acknowledge),
		handler.Action(monitorcalls.UnacknowledgeCall, h.takeBack),
	}
}
