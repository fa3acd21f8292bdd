package ownership

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/appcalls"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// judgeRoutes refuses the password= and auth= that a set may not use, unless the route has them already.
func (l *Ledger) judgeRoutes(m Member, rules []unit.AtLine[route.Rule]) (refused []unit.SyntaxError) {
	for _, r := range rules {
		if what, fix := l.judgeRoute(m.Set, r.Value); what != "" {
			refused = append(refused, unit.SyntaxError{File: string(m.Name), Line: r.Line, What: what, Fix: fix})
		}
	}
	return slices.Compact(append(refused, l.judgeConfirmWith(m, rules)...))
}

func (l *Ledger) judgeRoute(set string, r route.Rule) (what, fix string) {
	routes, ask := l.routesOf(set), "ask an admin to run: clusterctl grant --set "+set
	isNewHost := routes.before[r.Host] == nil && !slices.Contains(routes.grant.GetHosts(), string(r.Host))
	if isNewHost && routes.grant.CoversHost(r.Host) && l.decidesLogins(set, r.Host) {
		return fmt.Sprintf("the host %s answers the auth= of other routes, so a grant of a wildcard does not cover it", r.Host),
			fmt.Sprintf("choose another name, or %s --host %s", ask, appcalls.Quoted(string(r.Host)))
	}
	foreign := l.foreignGuards(set, r, routes.after)
	for _, old := range routes.before.match(r.Route) {
		if enforces(withoutNetworks(old.Guards), foreign) {
			return "", ""
		}
	}
	switch {
	case foreign.Password != "":
		return fmt.Sprintf("the application %s has no secret %s", set, r.Password),
			fmt.Sprintf("set it first with clusterctl secret set --set %s %s, or %s --route-option password=%[2]s", set, r.Password, ask)
	case foreign.Auth.URL != "":
		return "with auth=" + r.Auth.URL + ", the ingress would call an address outside the application",
			fmt.Sprintf("write /PATH or https://HOST/PATH with a host that the application routes, or %s --route-option 'auth=%s'", ask, r.Auth.URL)
	}
	return "", ""
}

// foreignGuards returns the access rules of a rule that a deployer could not add. own are the set's routes.
func (l *Ledger) foreignGuards(set string, r route.Rule, own routeTable) (foreign route.Guards) {
	routes := l.routesOf(set)
	isAllowed := func(option string) bool {
		hasIt := func(required route.Rule) bool {
			return required.Host.Includes(r.Host) && slices.Contains(strings.Fields(required.Guards.String()), option)
		}
		return slices.Contains(routes.grant.GetRouteOptions(), option) || slices.ContainsFunc(routes.required, hasIt)
	}
	isOwnSecret := l.assumed[r.Password] || registry.Lookup[registry.Secret](l.view, registry.SecretKey(r.Password)).GetSet() == set
	if !isOwnSecret && !isAllowed("password="+r.Password) {
		foreign.Password = r.Password
	}
	// The proxy answers these from its table. It dials any other address from its machine.
	host := AuthHost(r.Auth.URL)
	isOwnHost := strings.HasPrefix(r.Auth.URL+"/", "https://"+string(host)+"/") && own[host] != nil && routes.grant.CoversHost(host)
	if !strings.HasPrefix(r.Auth.URL, "/") && !isOwnHost && !isAllowed("auth="+r.Auth.URL) {
		foreign.Auth = r.Auth
	}
	return foreign
}

// AuthHost returns the host name in the value of auth=; empty for a path or an IP address.
func AuthHost(url string) route.Host {
	if strings.HasPrefix(url, "/") {
		return ""
	}
	_, rest, _ := strings.Cut(url, "://")
	host, _ := route.ParseHost(rest[:strings.IndexAny(rest+"/", ":/?")])
	return host
}

// decidesLogins says whether whoever routes a host decides who passes an access rule that is not the set's own.
func (l *Ledger) decidesLogins(set string, host route.Host) bool {
	if l.authHosts == nil {
		l.authHosts = map[route.Host][]string{}
		note := func(url, user string) {
			asked := AuthHost(url)
			for _, h := range []route.Host{asked, asked.Wildcard()} {
				l.authHosts[h] = append(l.authHosts[h], user)
			}
		}
		for h := range NewFrontendReader(l.view.File).Claimants(l.view) {
			for _, r := range h.Rules {
				note(r.Value.Auth.URL, h.Set)
			}
		}
		for _, option := range adminsOptions(l.view) {
			if url, ok := strings.CutPrefix(option, "auth="); ok {
				note(url, "")
			}
		}
	}
	return slices.ContainsFunc(l.authHosts[host], func(user string) bool { return user != set })
}

// adminsOptions returns the words of the route options in all grants and declarations.
func adminsOptions(view registry.View) []string {
	lines := slices.Collect(maps.Values(registry.Lookup[registry.Declarations](view, registry.DeclarationsKey).GetMeanings()))
	for rec := range view.Range(registry.Prefix(registry.GrantsPrefix)) {
		g, _ := registry.Decode[registry.Grant](rec) // one that can't be read grants nothing
		lines = append(append(lines, g.GetGuards()...), g.GetRouteOptions()...)
	}
	return strings.Fields(strings.Join(lines, " "))
}
