package ingress

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// Site is a route that lacks something that its visitors need.
type Site struct {
	Name string `json:"name"` // as in Route=
	Set  string `json:"set,omitempty"`
	// Why says why no instance is ready; empty: one is. A fix may follow a semicolon.
	Why string `json:"why,omitempty"`
	// HasFix says that the cause in Why lasts until somebody acts.
	HasFix bool `json:"hasFix"`
	// Stopped is one of its units, if none of them is launched or has a launched socket.
	Stopped unit.Name `json:"stopped,omitempty"`
	// Template has the route, and no instances. The ingress then lacks the route.
	Template unit.Name `json:"template,omitempty"`
	// Lacks are the units that don't serve, sorted by role.
	Lacks []Lack `json:"lacks,omitempty"`
	// NoProxy says that the ingress has no machine, or only dead ones.
	NoProxy bool `json:"noProxy,omitempty"`
	// DeadProxy is one of the ingress machines, if all of them are dead.
	DeadProxy api.MachineName `json:"deadProxy,omitzero"`
	// Outage is set while its requests fail, whatever its units report.
	Outage Outage `json:"outage,omitzero"`
}

// Lack is a unit that serves on no machine. Neither does another instance of its template.
type Lack struct {
	Role Role     `json:"role"`
	Unit api.Unit `json:"unit"`
}

// Role is what a unit is to a site.
type Role string

// The roles, beginning with the most likely cause of an outage.
const (
	RoleAddress    Role = "address"    // it has the floating addresses of the ingress
	RoleDatabase   Role = "database"   // the site depends on it, and it has data
	RoleServer     Role = "server"     // it has the route
	RoleDependency Role = "dependency" // the site depends on it, and it has no data
	RoleNeighbour  Role = "neighbour"  // it has data, and shares the site's set or network
)

// EffectDown is the kind of an [api.RouteEffect] that stops the last units of a route.
const EffectDown = "down"

// GoesDown returns the line of a plan for a route whose last units stop.
func GoesDown(route string) api.RouteEffect {
	return api.RouteEffect{Kind: EffectDown, Route: route, Text: route + " goes down: none of its units keeps running"}
}
