package convert

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/cmd/clusterctl/compose"
	"github.com/clusterd/clusterd/unit"
)

// routes gives the services the routes that their labels ask a proxy for.
func (p *project) routes() {
	var seen []routes.Service
	byName := map[string]*service{}
	for _, s := range slices.Concat(p.services, p.left.proxies) {
		byName[s.Name] = s
		labels := maps.Collect(maps.All(s.Labels))
		for key, value := range s.Deploy.Labels { // the proxy may read either, so a guard in one of them counts
			if other, twice := labels[key]; twice && other != value {
				value += "," + other
			}
			labels[key] = value
		}
		seen = append(seen, routes.Service{Name: s.Name, Labels: labels, Variables: s.Environment.ToMapping()})
		if slices.ContainsFunc(slices.Collect(maps.Keys(s.Deploy.Labels)), func(key string) bool { return !strings.HasPrefix(key, "traefik.") && !strings.HasPrefix(key, "caddy") }) {
			p.noEffect(s.at("deploy.labels"), "only those of Traefik and Caddy are read")
		}
	}
	wishes := routes.Read(seen)
	for i, w := range wishes {
		s := byName[w.Service]
		wishes[i].Port, wishes[i].Obstacle = cmp.Or(w.Port, s.lowestPort()), cmp.Or(w.Obstacle, s.unroutable(w))
	}
	routes.Withhold(wishes)
	for _, w := range wishes {
		byName[w.Service].route(w, wishes)
	}
}

// unroutable says why the ingress can't serve a wish; empty if it can.
func (s *service) unroutable(w routes.Wish) string {
	switch {
	case slices.Contains(s.p.left.proxies, s):
		return "the service is left out"
	case w.Route.Host.IsWildcard() && !s.extends("RouteCertificate"):
		return "a wildcard needs RouteCertificate in x-cluster"
	case s.job:
		return "the service is a job"
	case strings.Contains(s.NetworkMode, ":"):
		return "the network belongs to another service, so the route must be that one's"
	case !s.isOnOverlay() && s.NetworkMode != "host" && !slices.ContainsFunc(s.Ports, func(p types.ServicePortConfig) bool {
		return p.Target == uint32(cmp.Or(w.Port, s.lowestPort())) && !strings.HasPrefix(p.HostIP, "127.")
	}):
		return "the service is on no overlay network, and does not publish the port"
	}
	return ""
}

// lowestPort is the one that Traefik would choose; 0 if only the image names ports.
func (s *service) lowestPort() uint16 {
	var ports []uint16
	for _, p := range s.Ports {
		if p.Protocol != "udp" {
			ports = append(ports, uint16(p.Target))
		}
	}
	for _, text := range s.Expose {
		if n, err := strconv.ParseUint(strings.TrimSuffix(text, "/tcp"), 10, 16); err == nil {
			ports = append(ports, uint16(n))
		}
	}
	if len(ports) == 0 {
		return 0
	}
	return slices.Min(ports)
}

func (s *service) route(w routes.Wish, all []routes.Wish) {
	at := s.placeOfWish(w.Key)
	inDoubt := w.Obstacle == "" && s.doubt() != ""
	confirmed := slices.ContainsFunc(s.cluster, func(l line) bool {
		return l.Key == "Route" && slices.Contains(strings.Fields(l.Value), w.Route.String())
	})
	switch {
	case slices.Contains(s.p.left.proxies, s):
		s.p.decide("no route", "%s of %s is not published, since that service is left out", w.Name(), s.Name)
	case inDoubt && !confirmed:
		s.p.decide("no route", "%s of %s is not published", w.Name(), s.Name)
		s.p.warn(at, w.Name()+" is not published: "+s.doubt(), "if everybody may reach it, confirm that in this service with x-cluster: {Route: ["+w.Route.String()+"]}")
	case s.extends("Route") && !inDoubt:
		s.p.noEffect(at, "Route in x-cluster takes its place")
	case w.Obstacle == "":
		if !slices.ContainsFunc(s.lines, func(l line) bool { return l.Key == "Route" && l.Value == w.Route.String() }) {
			s.set(at, cluster, "Route", w.Route.String())
		}
		s.routePort(at, w)
		s.p.decide("route", "https://%s leads to %s", w.Route, s.Name)
	case slices.ContainsFunc(all, func(other routes.Wish) bool { return other.Obstacle == "" && other.Route == w.Route }):
		s.p.noEffect(at, "the ingress redirects plain HTTP to HTTPS")
	default:
		s.p.decide("no route", "%s of %s is not published", w.Name(), s.Name)
		s.p.warn(at, w.Name()+" is not published: "+w.Obstacle, "to publish an HTTP site without that, write Route and RoutePort in x-cluster")
	}
}

// routePort writes a wish's port, or else how its proxy would choose among those of the image.
func (s *service) routePort(at compose.Place, w routes.Wish) {
	switch {
	case s.has(cluster, "RoutePort"), s.extends("RoutePort"), s.has(unit.ComposeSection, "DefaultPort"):
	case w.Port != 0:
		s.set(at, cluster, "RoutePort", strconv.Itoa(int(w.Port)))
	case w.Key == "VIRTUAL_HOST":
		s.set(at, unit.ComposeSection, "DefaultPort", "http")
	default:
		s.set(at, unit.ComposeSection, "DefaultPort", "lowest")
	}
}

func (s *service) placeOfWish(key string) compose.Place {
	if _, given := s.Deploy.Labels[key]; given {
		return s.at("deploy.labels", key)
	} else if _, given := s.Labels[key]; given {
		return s.at("labels", key)
	}
	return s.at("environment", key)
}
