package ingressstatus

import (
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
)

// Sites says which sites lack something that their visitors need.
type Sites struct{ *status.Snapshot }

// SitesOf returns the [Sites] of a snapshot.
func SitesOf(p *status.Snapshot) Sites { return Sites{p} }

// instancesJudged is how many instances of a template stand for all in [ingress.Site.Lacks].
const instancesJudged = 3

// neighboursJudged is the same for the services with data of a set or network.
const neighboursJudged = 10

// Troubled returns the served routes that lack something that their visitors need.
func (p Sites) Troubled(routes []ingress.RouteState) (sites []ingress.Site) {
	if len(routes) == 0 {
		return nil
	}
	neighbours := p.servicesWithData(routes)
	parts, names := make([]map[unit.Name]ingress.Role, len(routes)), map[unit.Name]ingress.Role{}
	for i, r := range routes {
		parts[i] = p.partsOf(r)
		maps.Copy(names, parts[i])
	}
	for _, some := range neighbours {
		maps.Copy(names, some)
	}
	units := map[unit.Name]api.Unit{}
	for u := range unitstatus.Of(p.Snapshot).EachNamed(slices.Sorted(maps.Keys(names))) {
		units[u.Name] = u
	}
	// Neighbours are judged once for all routes, and never replace a unit that a route depends on.
	lackingIn := map[application][]ingress.Lack{}
	for app, some := range neighbours {
		lacks := p.lacking(some, units)
		lackingIn[app] = lacks[:min(len(lacks), neighboursJudged)]
	}
	deadProxy, noProxy := p.deadProxy()
	for i, r := range routes {
		site := ingress.Site{Name: r.Name, Set: r.Set, Why: r.Problem, Lacks: p.lacking(parts[i], units), NoProxy: noProxy, DeadProxy: deadProxy}
		site.Stopped = r.Stopped
		isUnusable := func(in ingress.InstanceState) bool { return in.Unusable }
		isUnplaced := r.Total > 0 && len(r.Instances) == 0
		site.HasFix = r.Problem != "" && (isUnplaced || slices.ContainsFunc(r.Instances, isUnusable))
		for _, app := range p.applicationsBehind(r) {
			for _, l := range lackingIn[app] {
				if _, isDeclared := parts[i][l.Unit.Name]; !isDeclared {
					site.Lacks = append(site.Lacks, l)
				}
			}
		}
		if troubled := len(site.Lacks) > 0 || noProxy; troubled && !r.Unserved {
			sites = append(sites, site)
		}
	}
	return sites
}

// application is a set, or a network of units that are in no set.
type application struct {
	set     string
	network unit.Network
}

func (p Sites) applicationsBehind(r ingress.RouteState) []application {
	if r.Redirect != "" || len(r.Units) == 0 {
		return nil
	}
	return applicationsOf(r.Set, p.UnitRecords.About(r.Units[0]))
}

func applicationsOf(set string, about status.About) (all []application) {
	if set != "" {
		return []application{{set: set}}
	}
	for _, n := range slices.Sorted(maps.Keys(about.Networks)) {
		all = append(all, application{network: n})
	}
	return all
}

// servicesWithData returns the launched services that have data and no route, in the applications of
// some routes. Many applications use their database without declaring that.
func (p Sites) servicesWithData(routes []ingress.RouteState) map[application]map[unit.Name]ingress.Role {
	all, sets := map[application]map[unit.Name]ingress.Role{}, map[string]bool{}
	for _, r := range routes {
		for _, app := range p.applicationsBehind(r) {
			all[app], sets[app.set] = map[unit.Name]ingress.Role{}, true
		}
	}
	for name, u := range p.UnitRecords.Stored() {
		if !sets[u.Set] || u.Target != registry.Target_LAUNCHED || u.OneOff {
			continue
		}
		about := p.Files.About(p.View, unit.Hash(u.File), name)
		if !about.StaysRunning() || about.Routing.Serves() {
			continue
		}
		for _, app := range applicationsOf(u.Set, about) {
			if all[app] != nil && p.hasOwnData(name) {
				all[app][name] = ingress.RoleNeighbour
			}
		}
	}
	return all
}

func (p Sites) hasOwnData(name unit.Name) bool {
	for _, need := range p.UnitRecords.DataNeeds(name) {
		if need >= datacheck.Own {
			return true
		}
	}
	return false
}

// partsOf returns the units that a route needs. Its own count only while none of them is ready.
func (p Sites) partsOf(r ingress.RouteState) map[unit.Name]ingress.Role {
	parts := map[unit.Name]ingress.Role{unit.IngressAddress: ingress.RoleAddress}
	if r.Redirect != "" {
		return parts
	}
	queue, visited := slices.Clone(r.Units), map[unit.Name]bool{}
	for i := 0; i < len(queue); i++ {
		name, isOwn := queue[i], i < len(r.Units)
		if visited[name] {
			continue
		}
		about := p.UnitRecords.About(name)
		queue, visited[name] = append(queue, about.Dependencies...), true
		switch {
		case isOwn && r.Ready == 0:
			parts[name] = ingress.RoleServer
		case isOwn, !about.StaysRunning(): // a migration's work is done, but its database counts
		case p.hasOwnData(name):
			parts[name] = ingress.RoleDatabase
		default:
			parts[name] = ingress.RoleDependency
		}
	}
	return parts
}

// lacking returns the parts that don't serve. The instances of a template replace each other.
func (p Sites) lacking(parts map[unit.Name]ingress.Role, units map[unit.Name]api.Unit) (lacks []ingress.Lack) {
	serviceOf := func(name unit.Name) unit.Name {
		if template, ok := name.Template(); ok {
			return template
		}
		return name
	}
	isReady := func(s api.UnitState) bool { return unitstatus.WhyNotReady(s) == "" }
	served, launched, listed := map[unit.Name]bool{}, map[unit.Name]bool{}, map[unit.Name]int{}
	for name, role := range parts {
		service, u := serviceOf(name), units[name]
		served[service] = served[service] || role != ingress.RoleServer && slices.ContainsFunc(u.States, isReady)
		launched[service] = launched[service] || u.Target == api.TargetLaunched
	}
	for _, name := range slices.Sorted(maps.Keys(parts)) {
		service, u := serviceOf(name), units[name]
		isSpare := launched[service] && u.Target != api.TargetLaunched
		if !u.Known || served[service] || isSpare {
			continue
		}
		if listed[service]++; listed[service] <= instancesJudged {
			lacks = append(lacks, ingress.Lack{Role: parts[name], Unit: u})
		}
	}
	order := []ingress.Role{ingress.RoleAddress, ingress.RoleDatabase, ingress.RoleServer, ingress.RoleDependency, ingress.RoleNeighbour}
	slices.SortStableFunc(lacks, func(a, b ingress.Lack) int { return slices.Index(order, a.Role) - slices.Index(order, b.Role) })
	return lacks
}

// deadProxy returns one of the ingress machines, if all of them are dead. noneAlive is also true if
// the last one was removed.
func (p Sites) deadProxy() (dead api.MachineName, noneAlive bool) {
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	if settings == nil { // a deployer does not see them
		return dead, false
	}
	for _, id := range Machines(p.Snapshot) {
		m := p.Machine(id)
		if !p.IsLost(id) {
			return api.MachineName{}, false
		}
		dead = api.MachineName{Machine: id, Hostname: m.Record.GetHostname()}
	}
	return dead, true
}
