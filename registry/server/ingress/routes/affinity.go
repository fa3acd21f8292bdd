package routes

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// isSticky reports whether a unit of a route has sticky=yes for it.
func isSticky(name route.Route, units []*routed) bool {
	return slices.ContainsFunc(units, func(u *routed) bool { return claimsOn(name, u)[0].Sticky })
}

// isChangingVersion reports whether an outgoing version serves beside another one. Different units
// that share a route for good are no such case.
func isChangingVersion(all []instance) bool {
	n := slices.IndexFunc(all, func(in instance) bool { return in.ready && in.Version.Outgoing })
	return n >= 0 && slices.ContainsFunc(all, func(in instance) bool {
		return in.ready && in.Version.ID != all[n].Version.ID
	})
}

// serviceOf returns ingress.Route.Service. It stays the same when replicas come and go.
func serviceOf(units []*routed) string {
	template, _ := units[0].name.Template()
	return string(unit.HashOf([]byte(cmp.Or(template, units[0].name))))[:8]
}
