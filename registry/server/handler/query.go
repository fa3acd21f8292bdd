package handler

import (
	"context"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status"
)

// Query is the route of a call that only reads, and needs nothing of its request but the caller. Code in this
// process can get the same response from [Route.Read].
func Query[Out any](call rpc.Call[api.None, Out], read func(context.Context, control.Caller) (*Out, error)) Route {
	route := JSON(call, func(r *Request, _ api.None) (*Out, error) { return read(r.Context(), r.Caller) })
	route.Read = func(ctx context.Context, caller control.Caller) (any, error) { return read(ctx, caller) }
	return route
}

// StatusQuery is [Query] for a response that follows from a recent snapshot alone.
func StatusQuery[Out any](
	e *control.Env, call rpc.Call[api.None, Out], read func(*status.Snapshot) (*Out, error),
) Route {
	return Query(call, func(ctx context.Context, _ control.Caller) (*Out, error) {
		p, err := e.Recent(ctx)
		if err != nil {
			return nil, err
		}
		return read(p)
	})
}
