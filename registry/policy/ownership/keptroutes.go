package ownership

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// A route that a deployer has removed can come back without its access rule or its confirm=, since nothing
// remembers them. In an isolated set, the removal itself is therefore refused.

func (l *Ledger) keepsRoutes(set string) bool {
	g := registry.GrantOf(l.view, set)
	return g.GetIsolated() && !g.GetMayUnprotect()
}

// protectionOf returns the access rules or the confirm= that would end with a rule; empty if none would.
// next are the rules that will get the request. An access rule that the grant requires comes back with the route.
func (s *setRoutes) protectionOf(request route.Route, old unitRule, next []unitRule) string {
	guards := s.notRuledByGrant(request, old.Guards)
	switch {
	case len(next) == 0 && !guards.IsZero():
		return guards.String()
	case old.Confirm && old.Forwards() && !slices.ContainsFunc(next, unitRule.Forwards):
		return "confirm=" + old.ConfirmValue()
	}
	return ""
}

// keepsRoute refuses a deployer's change after which no route protects a request.
func (s *setRoutes) keepsRoute(set string, request route.Route) []unit.SyntaxError {
	for _, old := range s.confirmingBefore(request) {
		if lost := s.protectionOf(request, old, s.after.match(request)); lost != "" {
			what := fmt.Sprintf("a deployer may not remove %s, which has %s", old.Route, lost)
			return []unit.SyntaxError{{File: string(old.unit), What: what, Fix: UnprotectFix("keep that route", set)}}
		}
	}
	return nil
}
