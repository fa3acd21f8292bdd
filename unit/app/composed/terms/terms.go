package terms

import (
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

var (
	routePort   = lazy.Regexp(`RoutePort=(\d+|PORT)`)
	publishPort = lazy.Regexp(`PublishPort=(\d+:\d+)`)
)

// Reword replaces the keys of a unit by those of a compose file.
func Reword(message string) string {
	message = routePort().ReplaceAllString(message, "x-cluster: {RoutePort: $1}")
	message = publishPort().ReplaceAllString(message, `ports: ["$1"]`)
	return strings.NewReplacer(
		"Route= and RoutePort=", "the route", "RoutePort=", "x-cluster.RoutePort", "Route=", "a route", "PublishPort=", "ports",
		"an overlay network with Network=NAME.network", "a network of the project", "Network=", "network_mode: ",
		"Driver=overlay", "driver: overlay", "the unit", "the service",
	).Replace(message)
}
