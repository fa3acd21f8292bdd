package routes

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// claim is a route as one version of a unit has it.
type claim struct {
	route.Rule
	via     route.Route // the route of the unit's file that serves it
	version version
}

type version uint8

const (
	newest     version = iota
	previous           // a rollout is replacing it
	rolledBack         // only its access rules remain
	unreadable         // it may have access rules that this release doesn't know
)

// routing is what the versions of a unit that count ask of the ingress.
type routing struct {
	claims      []claim // those of the newest version first
	certificate string
	port        uint16 // RoutePort=
	byDefault   bool   // see [registry.Unit.ConfirmsByDefault]
	isClosed    bool   // see [registry.IsClosed]
	rollout     uint64 // the generation of the update that is under way; zero: there is none
}

// routingOf returns the routes of a unit's newest file and, during a rollout, of the one before.
// A unit that is being destroyed keeps its last routes, so that its requests can end.
func routingOf(p *status.Snapshot, name unit.Name, u *registry.Unit) (all routing) {
	if _, standIn := name.StandsInFor(); u == nil || standIn || name.IsTemplate() {
		return all
	}
	all.byDefault = u.ConfirmsByDefault
	all.isClosed = registry.IsClosed(u, u.File)
	all.add(p, name, u.GetFile(), newest)
	if len(all.claims) == 0 {
		all.claims = unreadableClaims(name, p.View.File(unit.Hash(u.GetFile())))
	}
	if registry.UnderWay(u) {
		all.rollout = u.Generation
		all.add(p, name, u.GetRollout().GetBefore().GetFile(), previous)
		all.yieldPorts(p.Files.About(p.View, unit.Hash(u.GetFile()), name).Ports())
	}
	for _, k := range p.UnitRecords.KeptRules(name, u) {
		all.keep(k)
	}
	return all
}

// keep adds the access rules that a rollback has taken. Their password= and auth= replace those that it has brought
// back, since a route with two of one kind is not served.
func (r *routing) keep(k status.KeptRule) {
	for i := range r.claims {
		if c := &r.claims[i]; c.version == newest && c.Route == k.Route {
			c.Password = k.Password
			c.Auth = k.Auth
		}
	}
	r.claims = append(r.claims, claim{k.Rule, k.Via, rolledBack})
}

func (r *routing) add(p *status.Snapshot, name unit.Name, hash string, v version) {
	file := p.UnitRecords.RoutingIn(name, hash)
	if len(r.claims) == 0 {
		r.certificate, r.port = file.Certificate, file.Port
	}
	for _, rule := range file.Rules {
		r.claims = append(r.claims, claim{rule, rule.Route, v})
	}
}

// waits says whether the responses of one of the unit's rules wait for its datasets.
func (r *routing) waits(rule route.Rule) bool {
	return rule.Confirm || r.byDefault && rule.ImpliesConfirm()
}

// yieldPorts gives up the previous version's TCP routes whose ports the newest version publishes, as in the
// rollback of a change from a published port to a route. It could not start while the proxy has them.
func (r *routing) yieldPorts(published []unit.Port) {
	r.claims = slices.DeleteFunc(r.claims, func(c claim) bool {
		isFormer := c.version == previous && c.Host.IsTCP()
		return isFormer && slices.ContainsFunc(published, unit.TCPPort(c.Host.TCPPort()).Clashes)
	})
}

// unreadableClaims closes the routes with options of a file that a later release has accepted, and
// this one can't read.
func unreadableClaims(name unit.Name, text []byte) (claims []claim) {
	if !unit.MayHaveFrontend(text) {
		return nil
	}
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return nil
	}
	if _, err := f.Options(name); err == nil {
		return nil
	}
	closed := route.Options{Guards: route.Guards{Allow: []netip.Prefix{{}}}}
	for _, line := range slices.Concat(f.Values("X-Cluster", "Route"), f.Values("X-Fleet", "Route")) {
		words := strings.Fields(line.Text)
		for _, word := range words[:max(0, slices.IndexFunc(words, route.IsOption))] {
			word, _ = name.Expand(strings.Trim(word, `"'`)) // it is no route then
			if r, err := route.Parse(word); err == nil {
				claims = append(claims, claim{route.Rule{Route: r, Options: closed}, r, unreadable})
			}
		}
	}
	return claims
}

// claimsOn returns the claims that some units have on a route.
func claimsOn(name route.Route, units ...*routed) (all []claim) {
	for _, u := range units {
		for _, c := range u.claims {
			if c.Route == name {
				all = append(all, c)
			}
		}
	}
	return all
}

func hasVersion(claims []claim, v version) bool {
	return slices.ContainsFunc(claims, func(c claim) bool { return c.version == v })
}

// redirectOf returns where a route redirects to; empty if a launched unit serves it.
func redirectOf(name route.Route, units []*routed) (to route.Host) {
	for _, u := range slices.Backward(units) {
		switch c := claimsOn(name, u)[0]; {
		case !c.Forwards():
			to = c.Redirect
		case u.launched():
			return ""
		}
	}
	return to
}
