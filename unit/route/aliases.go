// Package route keeps the import path under which package unit released these types. They are
// declared in package unit/ingress/route.
package route

import "github.com/clusterd/clusterd/unit/ingress/route"

type (
	Route = route.Route
	Host  = route.Host
)
