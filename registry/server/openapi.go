package server

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/openapi"
	"github.com/clusterd/clusterd/registry/server/route"
)

// describe returns the OpenAPI 3 document of routes.
func describe(version string, routes []route.Route) []byte {
	a := openapi.API{
		Title: "clusterd", Version: version, Error: api.Error{},
		About: "Over a unix socket, or TLS with an operator's certificate. error.exit is what clusterctl exits with.",
	}
	all := byPath(routes)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		for _, i := range all[path] {
			r := routes[i]
			if r.Upgrade != "" {
				r.Statuses = []int{http.StatusSwitchingProtocols}
			}
			a.Calls = append(a.Calls, openapi.Call{Method: r.Method, Path: path, About: r.Summary, Query: strings.Fields(r.Query),
				Takes: r.In, Gives: r.Out, Type: r.Media, Statuses: r.Statuses})
		}
	}
	return a.Document()
}
