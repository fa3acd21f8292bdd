package exposure

import (
	"cmp"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// EndedGuards returns each route that is still served after a change, but without some of the access rules
// that its requests had. An access rule that only gets another value has not ended. Both lists must have all
// units of the hosts that the change concerns.
func EndedGuards(before, after []Unit) (ended []route.Rule) {
	was := tableOf(before)
	is := tableOf(after)
	for _, r := range routesOfBoth(was, is) {
		old, _ := was.match(r)
		now, isServed := is.match(r)
		if lacks := lacking(old.Guards, now.Guards); isServed && now.Forwards() && !lacks.IsZero() {
			ended = append(ended, route.Rule{Route: r, Options: route.Options{Guards: lacks}})
		}
	}
	return ended
}

func routesOfBoth(was, is table) []route.Route {
	routes := slices.AppendSeq(slices.Collect(maps.Keys(was.rules)), maps.Keys(is.rules))
	slices.SortFunc(routes, func(a, b route.Route) int { return cmp.Compare(a.String(), b.String()) })
	return slices.Compact(routes)
}

// Tightens reports whether a proxy that misses a change would serve some request that the new rules refuse,
// or answer it earlier than they do.
func Tightens(before, after []Unit) bool {
	was := tableOf(before)
	is := tableOf(after)
	for _, r := range routesOfBoth(was, is) {
		old, wasServed := was.match(r)
		now, isServed := is.match(r)
		stays := wasServed && isServed
		if stays && old.Forwards() && isTighter(old.Options, now.Options) {
			return true
		}
	}
	return len(Handovers(before, after)) > 0
}

func isTighter(old, now route.Options) bool {
	refusesMore := old.Guards.And(now.Guards).String() != old.Guards.String()
	waitsLonger := now.ConfirmAlways && !old.ConfirmAlways || now.ConfirmGet && !old.ConfirmGet
	beginsToWait := now.Confirm && !old.Confirm || old.ConfirmNo && !now.ConfirmNo
	return refusesMore || waitsLonger || beginsToWait
}

// lacking returns the access rules of old for which now has none of the same kind.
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

// Reguarded returns the routes that are new after a change, or have other access rules than before.
func Reguarded(before, after []Unit) map[string]bool {
	was := tableOf(before)
	changed := map[string]bool{}
	for r, rule := range tableOf(after).rules {
		if old, had := was.rules[r]; !had || old.Guards.String() != rule.Guards.String() {
			changed[r.String()] = true
		}
	}
	return changed
}
