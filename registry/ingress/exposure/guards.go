package exposure

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// EndedGuards returns each route that is still served after a change, but without some of the guards
// that its requests had. A guard that only gets another value has not ended. Both lists must have all
// units of the hosts that the change concerns.
func EndedGuards(before, after []Unit) (ended []route.Rule) {
	was := tableOf(before)
	is := tableOf(after)
	routes := slices.AppendSeq(slices.Collect(maps.Keys(was.rules)), maps.Keys(is.rules))
	slices.SortFunc(routes, func(a, b route.Route) int { return cmp.Compare(a.String(), b.String()) })
	for _, r := range slices.Compact(routes) {
		old, _ := was.match(r)
		now, isServed := is.match(r)
		if lacks := lacking(old.Guards, now.Guards); isServed && now.Forwards() && !lacks.IsZero() {
			ended = append(ended, route.Rule{Route: r, Options: route.Options{Guards: lacks}})
		}
	}
	return ended
}

// lacking returns the guards of old for which now has none of the same kind.
func lacking(old, now route.Guards) (lacks route.Guards) {
	limitsNetworks := func(g route.Guards) bool {
		return isGuarded(route.Rule{Options: route.Options{Guards: route.Guards{Allow: g.Allow}}})
	}
	if limitsNetworks(old) && !limitsNetworks(now) {
		lacks.Allow = old.Allow
	}
	if now.Password == "" {
		lacks.Password = old.Password
	}
	if now.Auth.URL == "" {
		lacks.Auth.URL = old.Auth.URL
	}
	return lacks
}

// NewlyPublic returns the routes that anybody can call after a change, and not before.
func NewlyPublic(before, after []Unit) map[string]bool {
	was := tableOf(before)
	is := tableOf(after)
	public := map[string]bool{}
	for r, rule := range is.rules {
		if old, had := was.rules[r]; isPublic(rule) && !(had && isPublic(old)) {
			public[r.String()] = true
		}
	}
	return public
}
