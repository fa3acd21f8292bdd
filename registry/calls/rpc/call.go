package rpc

import (
	"context"
	"io"
	"iter"
	"net/http"

	"github.com/clusterd/clusterd/registry/api"
)

// Call declares a call with a request of type In and a response of type Out, both JSON. The client's
// request, the server's route, the check of the client's role and the OpenAPI entry all come from it.
type Call[In, Out any] api.Spec

// untyped does the work of all calls, so that it is compiled once.
type untyped = api.Call[any, api.None]

// Of returns a call of the public client as a Call.
func Of[In, Out any](public api.Call[In, Out]) Call[In, Out] { return Call[In, Out](public) }

// Public returns a call for the functions of the public client that stream archives, sessions and progress.
func Public[In, Out any](call Call[In, Out]) api.Call[In, Out] { return api.Call[In, Out](call) }

// At returns the call with the next parameters of its path filled in.
func At[In, Out any](call Call[In, Out], values ...string) Call[In, Out] {
	filled := untyped(call)
	for _, value := range values {
		filled = filled.At(value)
	}
	return Call[In, Out](filled)
}

// With returns the call with a query parameter for each of the values.
func With[In, Out any](call Call[In, Out], key string, values ...string) Call[In, Out] {
	return Call[In, Out](untyped(call).With(key, values...))
}

// Do makes the call and returns its response.
func Do[In, Out any](ctx context.Context, c *api.Client, call Call[In, Out], in In) (out Out, err error) {
	err = c.Decode(ctx, api.Spec(call), in, &out)
	return out, err
}

// Send makes a call whose response has no content.
func Send[In, Out any](ctx context.Context, c *api.Client, call Call[In, Out], in In) error {
	return untyped(call).Send(ctx, c, in)
}

// Open is [api.Call.Open]: the caller reads and closes the body of the response.
func Open[In, Out any](ctx context.Context, c *api.Client, call Call[In, Out], in In) (*http.Response, error) {
	return untyped(call).Open(ctx, c, in)
}

// Copy is [api.Call.Copy]: it copies a streamed response to w.
func Copy[In, Out any](ctx context.Context, c *api.Client, call Call[In, Out], in In, w io.Writer) (int, error) {
	return untyped(call).Copy(ctx, c, in, w)
}

// Lines is [api.Call.Lines]: it yields the value on each line of the response.
func Lines[In, Out any](
	ctx context.Context, c *api.Client, call Call[In, Out], in In, verb string,
) iter.Seq2[Out, error] {
	return api.DecodeLines[Out](ctx, c, api.Spec(call), in, verb)
}
