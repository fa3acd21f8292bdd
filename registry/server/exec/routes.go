package exec

import (
	"context"
	"io"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/route"
	"github.com/clusterd/clusterd/unit"
)

// Executor runs things on the machine that the API runs on.
type Executor interface {
	// Order runs one of systemctl's verbs for a unit, writes what that says to w, and
	// returns its exit code.
	Order(ctx context.Context, name unit.Name, o api.Order, w io.Writer) (exit int, err error)
	// Exec runs a program in a unit, or with an empty name on the machine itself, until it
	// ends or the session or ctx does. It sends all that the program prints.
	Exec(ctx context.Context, name unit.Name, e api.Exec, s *api.Session) (exit int, err error)
}

type handlers struct {
	*route.Env
	executor Executor
}

// Routes are the calls that run something. The executor is nil on a machine without units.
func Routes(e *route.Env, executor Executor) []route.Route {
	h := handlers{e, executor}
	return []route.Route{
		route.Stream(api.LookCall, checkOrder(true, h.unitOrder)),
		route.Stream(api.OrderCall, checkOrder(false, h.unitOrder)),
		route.Stream(api.LocalLookCall, checkOrder(true, h.localOrder)),
		route.Stream(api.LocalOrderCall, checkOrder(false, h.localOrder)),
		route.Stream(api.ExecCall, checkExec(h.unitExec)),
		route.Stream(api.ExecOnCall, checkExec(h.machineExec)),
		route.Stream(api.LocalExecCall, checkExec(h.localExec)),
		route.Stream(api.LocalExecOnCall, checkExec(h.localExec)),
	}
}
