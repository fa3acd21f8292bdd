package attention

import (
	"context"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit"
)

// Subjects answers the calls by which the subjects of the API, such as routes and images, list their own problems.
// An [api.Client] asks over the network. A control machine calls the subjects' functions directly.
type Subjects interface {
	// Decode makes a call, and stores its response in out.
	Decode(ctx context.Context, call api.Spec, in, out any) error
}

func query[Out any](ctx context.Context, subjects Subjects, call rpc.Call[api.None, Out]) (out Out, err error) {
	err = subjects.Decode(ctx, api.Spec(call), api.None{}, &out)
	return out, err
}

func dataProblemsCall(of unit.Name) rpc.Call[api.None, api.DataProblems] {
	return rpc.With(rpc.Of(api.DataProblemsCall), "unit", string(of))
}
