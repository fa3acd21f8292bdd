package acknowledgements

import (
	"github.com/clusterd/clusterd/registry/calls/problems"
	"github.com/clusterd/clusterd/registry/server/handler"
)

type handlers struct {
	*handler.Env
	writer *handler.Writer
}

// Routes returns the calls of package problems. e is the whole cluster, also for a deployer.
func Routes(e *handler.Env, w *handler.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{
		handler.Action(problems.RepairCall, h.repair),
		handler.JSON(problems.ListCall, h.list),
		handler.Action(problems.AcknowledgeCall, h.acknowledge),
		handler.Action(problems.TakeBackCall, h.takeBack),
	}
}
