package status

import (
	"bytes"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// KeptRule is a route that a failed version has guarded, and that its rollback must not open again.
type KeptRule struct {
	route.Rule             // of the present version, with the access rules that it lacks
	Via        route.Route // the route of the present version that covers it
	UnixMs     int64       // when the failed version was submitted
}

// KeptRules returns the access rules that automatic rollbacks have taken from a unit since its text was
// last changed on purpose.
func (r *UnitRecords) KeptRules(name unit.Name, u *registry.Unit) []KeptRule {
	return KeptRules(u, r.view.Get, func(file string) unit.Routing { return r.RoutingIn(name, file) })
}

// KeptRules is [UnitRecords.KeptRules] for any reader of records and files.
func KeptRules(
	u *registry.Unit, get func(key string) (registry.Record, bool), routingIn func(file string) unit.Routing,
) (kept []KeptRule) {
	isUndone := false
	for _, v := range u.GetHistory() {
		if v.File == u.File {
			isUndone = false
			continue
		}
		// A rollback also undoes the versions that the failed one has superseded.
		isUndone = v.Failed != "" || isUndone && v.Unsettled
		if !isUndone {
			break
		}
		undone := routingIn(v.File).Rules
		restored := routingIn(u.File).Rules
		for _, r := range routesToCompare(undone, restored) {
			failed, _ := route.Match(undone, r) // without a match, it has no access rules
			present, covered := route.Match(restored, r)
			k := KeptRule{present, present.Route, v.SubmittedUnixMs}
			k.Route = r
			k.Guards = present.Guards.And(failed.Guards)
			adds := covered && k.Guards.String() != present.Guards.String()
			isListed := slices.ContainsFunc(kept, func(newer KeptRule) bool { return newer.Route == k.Route })
			if adds && !isListed && !k.isDropped(get) {
				kept = append(kept, k)
			}
		}
	}
	return kept
}

// routesToCompare returns the routes at which the access rules of two versions may begin to differ.
func routesToCompare(undone, restored []route.Rule) (all []route.Route) {
	for _, r := range slices.Concat(undone, restored) {
		all = append(all, r.Route)
	}
	for _, wide := range undone {
		for _, r := range restored {
			if wide.Host.IsWildcard() && wide.Host == r.Host.Wildcard() {
				all = append(all, route.Route{Host: r.Host, Path: wide.Path})
			}
		}
	}
	return all
}

func (k KeptRule) isDropped(get func(key string) (registry.Record, bool)) bool {
	record, _ := get(registry.KeptAccessRulesKey)
	guards, _ := registry.Decode[registry.KeptAccessRules](record) // without the record, none is dropped
	until, dropped := guards.GetDroppedUnixMs()[k.Route.String()]
	return dropped && k.UnixMs <= until
}

// RoutingIn returns what a file asks of the ingress. Most files ask nothing, and aren't parsed.
func (r *UnitRecords) RoutingIn(name unit.Name, file string) unit.Routing {
	if !bytes.Contains(r.view.File(unit.Hash(file)), []byte("Route")) {
		return unit.Routing{}
	}
	return r.files.About(r.view, unit.Hash(file), name).Routing
}
