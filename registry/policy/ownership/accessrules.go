package ownership

import (
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// setRoutes are the routes of a set before and after a change.
type setRoutes struct {
	before, after routeTable
	grant         *registry.Grant
	required      []route.Rule // one without access rules is an exception

	waitsByDefault func(unit.Name) bool
}

// routeTable has routes by their hosts and paths. Several units may have the same one.
type routeTable map[route.Host]map[string][]unitRule

type unitRule struct {
	route.Rule
	unit unit.Name
	line int
}

func (t routeTable) add(name unit.Name, front unit.Frontend) {
	for _, r := range front.Rules {
		if t[r.Value.Host] == nil {
			t[r.Value.Host] = map[string][]unitRule{}
		}
		paths := t[r.Value.Host]
		isAlike := func(has unitRule) bool { return has.unit.Prefix() == name.Prefix() && has.String() == r.Value.String() }
		if !slices.ContainsFunc(paths[r.Value.Path], isAlike) {
			paths[r.Value.Path] = append(paths[r.Value.Path], unitRule{r.Value, name, r.Line})
		}
	}
}

func (t routeTable) pathsOf(host route.Host) map[string][]unitRule {
	if t[host] != nil {
		return t[host]
	}
	return t[host.Wildcard()]
}

// match is [route.Match] with an index, and returns the rules of all units that share the route.
func (t routeTable) match(request route.Route) []unitRule {
	paths, at := t.pathsOf(request.Host), request.Path
	for paths[at] == nil && at != "/" {
		at = path.Dir(at)
	}
	return paths[at]
}

func (l *Ledger) routesOf(set string) *setRoutes {
	if known := l.routes[set]; known != nil {
		return known
	}
	s := &setRoutes{before: routeTable{}, after: routeTable{}, grant: registry.GrantOf(l.view, set)}
	s.waitsByDefault = l.waitsByDefault
	s.required = RequiredGuards(s.grant)
	stays := map[unit.Name]bool{}
	for _, u := range l.unitsOf(set) {
		s.before.add(u.name, u.front)
		m, changed := l.changed[u.name]
		stays[u.name] = !changed || m.Set == set && unit.HashOf(m.Text) == u.file
		if stays[u.name] {
			s.after.add(u.name, u.front)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.changed)) {
		if m := l.changed[name]; m.Set == set && !stays[name] && unit.MayHaveFrontend(m.Text) {
			if f, err := unit.Parse(string(name), m.Text); err == nil { // Judge reports the error
				s.after.add(name, f.Frontend(name))
			}
		}
	}
	if l.routes == nil {
		l.routes = map[string]*setRoutes{}
	}
	l.routes[set] = s
	return s
}

// RequiredGuards reads the access rules of a grant. A rule without access rules is an exception from those above it.
func RequiredGuards(g *registry.Grant) (all []route.Rule) {
	for _, line := range g.GetGuards() {
		rules, _ := route.ParseLine(strings.Fields(line)) // they were checked when they were granted
		all = append(all, rules...)
	}
	return all
}

// guardedPort returns the access rule that a set's grant requires for a TCP route on one of some ports.
func (l *Ledger) guardedPort(set string, ports unit.Port) (route.Rule, bool) {
	for _, r := range RequiredGuards(registry.GrantOf(l.view, set)) {
		if r.Host.IsTCP() && ports.Clashes(unit.TCPPort(r.Host.TCPPort())) {
			return r, true
		}
	}
	return route.Rule{}, false
}

// Covers says whether a route of a grant includes another route.
func Covers(outer, inner route.Route) bool {
	return outer.Host.Includes(inner.Host) && (outer.Path == "/" || strings.HasPrefix(inner.Path+"/", outer.Path+"/"))
}

// enforces says whether guards admit no caller whom the required ones would refuse.
func enforces(has, required route.Guards) bool {
	if has.AllowsNobody() {
		return true
	}
	isOutside := func(p netip.Prefix) bool {
		return !slices.ContainsFunc(required.Allow, func(outer netip.Prefix) bool { return outer.Bits() <= p.Bits() && outer.Contains(p.Addr()) })
	}
	networks := len(required.Allow) == 0 || len(has.Allow) > 0 && !slices.ContainsFunc(has.Allow, isOutside)
	password := required.Password == "" || has.Password == required.Password
	auth := required.Auth.URL == "" || has.Auth.URL == required.Auth.URL && has.Auth.Headers == required.Auth.Headers
	return networks && password && auth
}

// requests returns one request for each host and path at which routes or requirements begin.
func (s *setRoutes) requests() (all []route.Route) {
	hosts := slices.AppendSeq(slices.Collect(maps.Keys(s.before)), maps.Keys(s.after))
	for _, r := range s.required {
		hosts = append(hosts, r.Host)
	}
	slices.Sort(hosts)
	for _, host := range slices.Compact(hosts) {
		paths := slices.AppendSeq(slices.Collect(maps.Keys(s.before.pathsOf(host))), maps.Keys(s.after.pathsOf(host)))
		for _, r := range s.required {
			if r.Host.Includes(host) {
				paths = append(paths, r.Path)
			}
		}
		slices.Sort(paths)
		for _, at := range slices.Compact(paths) {
			all = append(all, route.Route{Host: host, Path: at})
		}
	}
	return all
}

// lacking returns the first of the grant's guards that a rule omits for a request; false if there is none.
func (s *setRoutes) lacking(request route.Route, serving unitRule) (route.Guards, bool) {
	for _, r := range s.required {
		isException := func(e route.Rule) bool {
			return e.Guards.IsZero() && Covers(r.Route, e.Route) && Covers(e.Route, request)
		}
		if Covers(r.Route, request) && !enforces(serving.Guards, r.Guards) && !slices.ContainsFunc(s.required, isException) {
			return r.Guards, true
		}
	}
	return route.Guards{}, false
}

func (r unitRule) without(request route.Route, guards route.Guards, fix string) unit.SyntaxError {
	return unit.SyntaxError{File: string(r.unit), Line: r.line, What: fmt.Sprintf("it serves %s without %s, which an admin requires", request, guards), Fix: fix}
}

// Unguarded returns the present routes of a set that lack an access rule of this grant.
func Unguarded(view registry.View, set string, g *registry.Grant) (found []unit.SyntaxError) {
	s := New(view, nil).routesOf(set)
	s.required = RequiredGuards(g)
	for _, request := range s.requests() {
		for _, r := range s.before.match(request) {
			if guards, lacks := s.lacking(request, r); lacks {
				found = append(found, r.without(request, guards, "the route stays as it is until the unit is applied with that access rule"))
			}
		}
	}
	return found
}

// JudgeGuards refuses a deployer's change that serves a request without an access rule which the set's
// grant requires, or which it has now.
func (l *Ledger) JudgeGuards(set string) (refused []unit.SyntaxError) {
	s := l.routesOf(set)
	if all := s.after.guarded(); len(all) > max(guardedMax, len(s.before.guarded())) {
		return []unit.SyntaxError{{File: string(all[guardedMax].unit), Line: all[guardedMax].line,
			What: fmt.Sprintf("the application %s would have more than %d protected routes, the limit for a deployer", set, guardedMax), Fix: "protect a common path or a wildcard"}}
	}
	refused = l.judgeNamed(set)
	keepsRoutes := l.keepsRoutes(set)
	for _, request := range s.requests() {
		was, is := s.before.match(request), s.after.match(request)
		for _, r := range is {
			_, changed := l.changed[r.unit]
			isAsBefore := !changed && len(was) > 0 && was[0].Route == r.Route
			if guards, lacks := s.lacking(request, r); lacks && !isAsBefore {
				refused = append(refused, r.without(request, guards, fmt.Sprintf("write Route=%s %s", request, guards)))
			}
		}
		for _, old := range was {
			refused = append(refused, l.keepsGuards(set, request, old)...)
		}
		refused = append(refused, s.keepsConfirm(set, request)...)
		if keepsRoutes {
			refused = append(refused, s.keepsRoute(set, request)...)
		}
	}
	return slices.Compact(refused)
}

// guardedMax bounds a deployer's share of the ingress's table, in which each route has its own copy
// of its users and networks.
const guardedMax = 250

// guarded returns one rule for each route that has access rules.
func (t routeTable) guarded() (all []unitRule) {
	for _, host := range slices.Sorted(maps.Keys(t)) {
		for _, at := range slices.Sorted(maps.Keys(t[host])) {
			if i := slices.IndexFunc(t[host][at], func(r unitRule) bool { return !r.Guards.IsZero() }); i >= 0 {
				all = append(all, t[host][at][i])
			}
		}
	}
	return all
}

func withoutNetworks(g route.Guards) route.Guards {
	g.Allow = nil
	return g
}
