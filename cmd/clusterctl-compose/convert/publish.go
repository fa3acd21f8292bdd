package convert

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// publishKey is the key of x-cluster that asks for the routes of a service's labels, or declines them.
const publishKey = "Publish"

const askToPublish = "if its labels have all its access rules, confirm that in this service with x-cluster: {Publish: true}"

// consent is what a service says with publishKey.
type consent int

const (
	unstated consent = iota
	requested
	declined
)

// publisher decides which routes of a service's labels are published, and writes or reports each one.
type publisher struct {
	*service
	consent consent
}

// readConsent takes publishKey out of x-cluster.
func (pub *publisher) readConsent() {
	for _, l := range pub.xCluster.lines {
		switch value := strings.ToLower(l.Value); {
		case l.Key != publishKey:
		case value == "true", value == "yes":
			pub.consent = max(pub.consent, requested)
		case value == "false", value == "no":
			pub.consent = declined
		default:
			pub.p.fail(l.place, "it is neither true nor false", "write true to publish the routes of the service's labels")
		}
	}
	pub.xCluster.lines = slices.DeleteFunc(pub.xCluster.lines, func(l line) bool { return l.Key == publishKey })
}

func (p *project) declared() declare.List {
	if p.request.Declared == nil {
		return declare.List{}
	}
	return *p.request.Declared
}

// hold says why a route that could be published is not; empty if it is.
func (pub *publisher) hold(w routes.Wish) (why, fix string) {
	switch policy := pub.p.declared().Meaning(declare.Publish, ""); {
	case pub.xCluster.hasOwnSites():
		return "Route in x-cluster takes its place", ""
	case pub.consent == declined:
		return "the service has Publish: false", ""
	case pub.consent == requested:
	case pub.doubt() != "":
		return pub.doubt(), askToPublish
	case policy == declare.Always:
	case policy != "":
		return "this cluster publishes only on request", askToPublish
	case len(pub.p.left.proxies) == 0 && !pub.isPublished(w):
		return "its proxy is not in this project, and may protect it in a way that labels don't show", askToPublish
	case w.Declared && !w.Sticky: // an admin has removed its obstacle; no declaration covers a cookie
	case pub.isDeployed() && !pub.isPublished(w): // an earlier conversion may have withheld it
		return "the service is deployed without it", askToPublish
	}
	return "", ""
}

// isPublished says whether a service has a route already. A new guard on a host of the project counts,
// too: to hold it back would take the host's other routes with it.
func (pub *publisher) isPublished(w routes.Wish) bool {
	for name, deployed := range pub.p.deployed().Services {
		for text := range strings.Lines(deployed.Text) {
			value, isRoute := strings.CutPrefix(text, "Route=")
			if !isRoute {
				continue
			}
			rules, _ := route.ParseLine(strings.Fields(strings.ReplaceAll(value, "%%", "%"))) // the cluster has accepted it
			for _, r := range rules {
				isSame := name == pub.Name && r.Route == w.Route
				if isSame || w.IsGuarded() && r.Host == w.Route.Host {
					return true
				}
			}
		}
	}
	return false
}

func (pub *publisher) isDeployed() bool {
	_, is := pub.p.deployed().Services[pub.Name]
	return is
}

// hasOwnSites says whether Route in x-cluster takes the place of the labels. TCP routes alone only add to them.
func (x *clusterSettings) hasOwnSites() bool {
	rules := x.ownRules()
	isSite := func(r route.Rule) bool { return !r.Host.IsTCP() }
	return x.has("Route") && (len(rules) == 0 || slices.ContainsFunc(rules, isSite))
}

// ownRules returns the routes of x-cluster. Their mistakes are reported with those of the unit.
func (x *clusterSettings) ownRules() (all []route.Rule) {
	for _, l := range x.lines {
		if l.Key == "Route" {
			rules, _ := route.ParseLine(strings.Fields(strings.ReplaceAll(l.Value, "%%", "%")))
			all = append(all, rules...)
		}
	}
	return all
}
