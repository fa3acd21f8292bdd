package status

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/unit"
)

// instancesJudged is how many instances of a template stand for all in [ingress.Site.Lacks].
const instancesJudged = 3

// TroubledSites returns the served routes that lack something that their visitors need.
func (p *Snapshot) TroubledSites(routes []ingress.RouteState) (sites []ingress.Site) {
	if len(routes) == 0 {
		return nil
	}
	withData, deadProxy := p.servicesWithData(), p.deadProxy()
	parts, units := make([]map[unit.Name]ingress.Role, len(routes)), map[unit.Name]api.Unit{}
	for i, r := range routes {
		parts[i] = p.partsOf(r, withData)
		for name := range parts[i] {
			units[name] = api.Unit{}
		}
	}
	for u := range p.eachNamed(slices.Sorted(maps.Keys(units))) {
		units[u.Name] = u
	}
	for i, r := range routes {
		site := ingress.Site{Name: r.Name, Set: r.Set, Why: r.Problem, Lacks: p.lacking(parts[i], units), DeadProxy: deadProxy}
		if troubled := len(site.Lacks) > 0 || deadProxy.Machine != ""; troubled && !r.Unserved {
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

func applicationsOf(set string, about About) (all []application) {
	if set != "" {
		return []application{{set: set}}
	}
	for n := range about.Networks {
		all = append(all, application{network: n})
	}
	return all
}

// servicesWithData returns the launched services that have data and no route. Many applications use
// their database without declaring that.
func (p *Snapshot) servicesWithData() map[application][]unit.Name {
	all := map[application][]unit.Name{}
	for name, u := range p.StoredUnits() {
		if u.Target != registry.Target_LAUNCHED || u.OneOff {
			continue
		}
		about := p.Files.About(p.View, unit.Hash(u.File), name)
		if !about.staysRunning || len(about.Routing.Routes) > 0 {
			continue
		}
		for _, app := range applicationsOf(u.Set, about) {
			if p.hasOwnData(name) {
				all[app] = append(all[app], name)
			}
		}
	}
	return all
}

func (p *Snapshot) hasOwnData(name unit.Name) bool {
	for _, need := range p.needs(name) {
		if need >= datacheck.Own {
			return true
		}
	}
	return false
}

// partsOf returns the units that a route needs. Its own count only while none of them is ready.
func (p *Snapshot) partsOf(r ingress.RouteState, withData map[application][]unit.Name) map[unit.Name]ingress.Role {
	parts := map[unit.Name]ingress.Role{unit.IngressAddress: ingress.RoleAddress}
	for _, app := range applicationsOf(r.Set, p.aboutNow(r.Units[0])) {
		for _, name := range withData[app] {
			parts[name] = ingress.RoleNeighbour
		}
	}
	queue, visited := slices.Clone(r.Units), map[unit.Name]bool{}
	for i := 0; i < len(queue); i++ {
		name, isOwn := queue[i], i < len(r.Units)
		if visited[name] {
			continue
		}
		about := p.aboutNow(name)
		queue, visited[name] = append(queue, about.dependencies...), true
		switch {
		case isOwn && r.Ready == 0:
			parts[name] = ingress.RoleServer
		case isOwn, !about.staysRunning: // a migration's work is done, but its database counts
		case p.hasOwnData(name):
			parts[name] = ingress.RoleDatabase
		default:
			parts[name] = ingress.RoleDependency
		}
	}
	return parts
}

// lacking returns the parts that don't serve. The instances of a template replace each other.
func (p *Snapshot) lacking(parts map[unit.Name]ingress.Role, units map[unit.Name]api.Unit) (lacks []ingress.Lack) {
	serviceOf := func(name unit.Name) unit.Name {
		if template, ok := name.Template(); ok {
			return template
		}
		return name
	}
	isReady := func(s api.UnitState) bool { return p.notReady(s) == "" }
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

// deadProxy returns one of the ingress machines, if all of them are dead.
func (p *Snapshot) deadProxy() (dead api.MachineName) {
	settings := registry.Lookup[registry.Ingress](p.View, registry.IngressKey)
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		m := p.Machine(id)
		if settings == nil || !settings.Selects(id, m.Record, registry.EffectiveMetadata(m.Record, p.settings(id))) {
			continue
		}
		if m.State != api.StateDead {
			return api.MachineName{}
		}
		dead = api.MachineName{Machine: id, Hostname: m.Record.GetHostname()}
	}
	return dead
}

// dependenciesIn returns the services that a file needs or starts after, for About.
func dependenciesIn(name unit.Name, f *unit.File) (all []unit.Name) {
	for _, d := range f.Dependencies(name) {
		if isService(d.Unit) && slices.Contains([]string{"After", "Requires", "Requisite", "BindsTo"}, d.Kind) {
			all = append(all, d.Unit)
		}
	}
	return all
}

func isService(name unit.Name) bool { return strings.HasSuffix(string(name), ".service") }
