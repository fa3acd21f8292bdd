package exposure

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Site is what the access to a unit depends on besides its file.
type Site struct {
	Firewalled []string // the machines whose firewall denies by default
	Unexamined bool     // some machine has not said whether its firewall does
	Machines   []netip.Addr
	Naming     inside.Naming
}

// MayBeOpen is false if [Access.Open] finds nothing at any site.
func (a Access) MayBeOpen() bool { return len(a.Ports)+len(a.guardedPorts()) > 0 }

// Uncovers returns the guarded routes that a unit's next file lacks, although it keeps their ports. The
// machine closes such a port only because of the access rule.
func (a Access) Uncovers(next Access, isOnMachine bool) (routes []route.Route) {
	for _, r := range a.Rules {
		port := a.portOf(r)
		isServed := slices.ContainsFunc(next.Rules, func(other route.Rule) bool { return other.Route == r.Route })
		isStillJudged := isServed || slices.Contains(next.guardedPorts(), port)
		if !r.Forwards() || !isGuarded(r) || isStillJudged {
			continue
		}
		isPublished := func(p Port) bool { return p.Reach > Local && p.leadsTo(port) }
		wasClosed := func(p Port) bool { return p.Reach == Firewalled && p.leadsTo(port) }
		wasOpen := slices.ContainsFunc(a.Ports, isPublished) && !slices.ContainsFunc(a.Ports, wasClosed)
		listensOutside := isOnMachine && !r.Loopback
		if listensOutside || !wasOpen && slices.ContainsFunc(next.Ports, isPublished) {
			routes = append(routes, r.Route)
		}
	}
	return routes
}

// Open returns the ways to a unit that depend on registry.Unit.ClosesByDefault: they are open without it,
// and closed with it.
func (a Access) Open(site Site) (open []api.OpenAccess) {
	add := func(keep, format string, args ...any) {
		found := api.OpenAccess{What: fmt.Sprintf(format, args...), Keep: keep}
		if !slices.Contains(open, found) {
			open = append(open, found)
		}
	}
	for _, p := range a.Ports {
		switch keep := "publish it as " + p.At("[::]"); {
		case p.Reach != Firewalled:
		case p.IsGuarded:
			add(keep, "%s, which is open past its route's access rule", p.Name)
		case len(site.Firewalled) > 0 || site.Unexamined:
			add(keep, "%s, which is open past the firewall", p.Name)
		case p.Database() != "":
			add(keep, "%s of %s, which is open to everybody", p.Name, p.Database())
		}
	}
	for _, r := range a.Rules {
		if a.OnMachine && r.Forwards() && isGuarded(r) {
			add("", "the port behind the access rule of %s, which is open to other hosts", r.Route)
		}
		if unnamed := inside.Unnamed(r.Allow, site.Machines); len(unnamed) > 0 && !site.Naming.Binds(r, false) {
			add("add "+strings.Join(unnamed, ",")+" to allow=", "%s, which is open to all containers of the cluster", r.Route)
		}
	}
	return open
}
