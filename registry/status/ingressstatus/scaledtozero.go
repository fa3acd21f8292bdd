package ingressstatus

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// ScaledToZero returns the sites of the templates that have no instance. The ingress has no route for these,
// so they are not among the routes.
func (p Sites) ScaledToZero(routes []ingress.RouteState) (sites []ingress.Site) {
	isListed := map[string]bool{}
	for _, r := range routes {
		isListed[r.Name] = true
	}
	var templates []unit.Name
	hasInstances := map[unit.Name]bool{}
	for name := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		if name.IsTemplate() {
			templates = append(templates, name)
		} else if template, isInstance := name.Template(); isInstance {
			hasInstances[template] = true
		}
	}
	for _, template := range templates {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(template))
		if hasInstances[template] || u == nil || u.Target == registry.Target_GONE {
			continue
		}
		for _, name := range p.sharedRoutes(template, unit.Hash(u.File)) {
			if !isListed[name] {
				isListed[name] = true
				sites = append(sites, ingress.Site{Name: name, Set: u.Set, Template: template})
			}
		}
	}
	return sites
}

// sharedRoutes leaves out the routes that differ between instances, since those name no site without one.
func (p Sites) sharedRoutes(template unit.Name, file unit.Hash) (names []string) {
	others := p.Files.About(p.View, file, template.InstanceOf("2")).Routing.Rules
	for _, r := range p.Files.About(p.View, file, template.InstanceOf("1")).Routing.Rules {
		isSame := func(other route.Rule) bool { return other.Route == r.Route }
		if r.Forwards() && slices.ContainsFunc(others, isSame) {
			names = append(names, r.Route.String())
		}
	}
	return names
}
