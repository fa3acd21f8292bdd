package findings

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// subjects implements [attention.Subjects] with the queries of the API's routes, for one caller.
type subjects struct {
	routes []handler.Route
	caller control.Caller
}

// Decode answers a call about the whole cluster. A query has no parameters, so the call's are ignored.
func (s subjects) Decode(ctx context.Context, call api.Spec, _, out any) error {
	path, _, _ := strings.Cut(call.Path, "?")
	i := slices.IndexFunc(s.routes, func(route handler.Route) bool {
		return route.Read != nil && route.Method == call.Method && route.Path == path
	})
	if i < 0 {
		return fmt.Errorf("list problems: the route of %s %s has no query", call.Method, path)
	}
	route := s.routes[i]
	if !route.Allow.Has(s.caller.ID.Role) {
		return api.Refused("%s %s: refused to %s; it requires role %s", route.Method, route.Path, s.caller, route.Allow)
	}
	response, err := route.Read(ctx, s.caller)
	if err != nil {
		return err
	}
	// The copy through JSON shares no memory with the server's indexes, and is exactly what a client would get.
	text, err := json.Marshal(response)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, out)
}
