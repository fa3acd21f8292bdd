package ownership

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// judgeNamed refuses a deployer's allow= that begins to name containers or machines. That
// weakens the access rule, although the networks are within those that the route has, or must have.
func (l *Ledger) judgeNamed(set string) (refused []unit.SyntaxError) {
	s := l.routesOf(set)
	if len(s.after.guarded()) == 0 {
		return nil
	}
	machines := inside.MachineAddresses(l.view)
	for _, request := range s.requests() {
		for _, r := range s.after.match(request) {
			for _, bound := range s.boundsOf(l.view, request, r) {
				if named, found := inside.NewlyNamed(bound.Allow, r.Allow, machines); found {
					refused = append(refused, unit.SyntaxError{File: string(r.unit), Line: r.line,
						What: fmt.Sprintf("allow=%s lets the cluster's containers call %s, which refuses them now", named, request),
						Fix:  "leave that network out, or ask an operator to make this change"})
				}
			}
		}
	}
	return refused
}

// boundsOf returns the access rules that a rule may not weaken for a request; none if its allow= stays as it is.
func (s *setRoutes) boundsOf(view registry.View, request route.Route, next unitRule) (bounds []route.Guards) {
	for _, old := range s.before.match(request) {
		if old.unit == next.unit && slices.Equal(old.Allow, next.Allow) {
			return nil
		}
		u := registry.Lookup[registry.Unit](view, registry.UnitKey(old.unit))
		if inside.NamingOf(view).Binds(old.Rule, registry.IsClosed(u, u.GetFile())) && !s.grant.GetMayUnprotect() {
			bounds = append(bounds, s.notRuledByGrant(request, old.Guards))
		}
	}
	for _, required := range s.required {
		if Covers(required.Route, request) {
			bounds = append(bounds, required.Guards)
		}
	}
	return bounds
}
