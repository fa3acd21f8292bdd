package server

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/server/handler"
)

// routesForPrevious are the calls that only clusterctl 0.5 makes.
func routesForPrevious() []handler.Route {
	isStrict := func(*handler.Request, api.None) (*api.PreviousStrict, error) {
		return &api.PreviousStrict{Strict: true}, nil
	}
	return []handler.Route{handler.JSON(rpc.Of(api.PreviousStrictCall), isStrict)}
}
