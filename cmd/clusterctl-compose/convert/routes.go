package convert

import (
	"cmp"
	"errors"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/ingress/routes"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/replaced"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// routes gives the services the routes that their labels ask a proxy for.
func (p *project) routes() {
	seen := routes.Project{Declared: p.declared(), ReadFile: p.readProxyFile, SecretName: func(of string) string { return p.Name + "-users." + paths.Slug(of) }}
	seen.EntryMiddlewares = map[string][]string{}
	for _, proxy := range p.left.proxies {
		for entry, names := range replaced.EntryMiddlewares(proxy.ServiceConfig) {
			seen.EntryMiddlewares[entry] = append(seen.EntryMiddlewares[entry], names...)
		}
	}
	byName := map[string]*service{}
	for _, s := range slices.Concat(p.services, p.left.proxies) {
		byName[s.Name] = s
		seen.Services = append(seen.Services, routes.Service{Name: s.Name, Aliases: s.publisher.otherNames(), Labels: routes.MergeLabels(s.Labels, s.Deploy.Labels), Variables: s.Environment.ToMapping()})
		if slices.ContainsFunc(slices.Collect(maps.Keys(s.Deploy.Labels)), func(key string) bool { return !strings.HasPrefix(key, "traefik.") && !strings.HasPrefix(key, "caddy") }) {
			p.noEffect(s.at("deploy.labels"), "only those of Traefik and Caddy are read")
		}
	}
	wishes := seen.Read()
	for i, w := range wishes {
		s := byName[w.Service]
		w.Port = cmp.Or(w.Port, lowestPort(&s.ServiceConfig))
		w.ClusterCertificate = w.ClusterCertificate && !s.xCluster.has("RouteCertificate")
		w.Obstacle = cmp.Or(w.Obstacle, s.publisher.unroutable(w))
		wishes[i] = w
	}
	wishes = routes.Settle(wishes, func(w routes.Wish) (why, fix string) { return byName[w.Service].publisher.hold(w) })
	ports := defaultPorts(wishes)
	for _, w := range wishes {
		if s := byName[w.Service]; w.Obstacle == "" {
			s.publisher.publishRoute(w, ports[w.Service])
		} else {
			s.publisher.reportWithheld(w, wishes)
		}
	}
	p.noteDroppedGuards(wishes)
}

// otherNames are those by which a proxy could call the service.
func (pub *publisher) otherNames() []string {
	names := []string{pub.ContainerName, pub.Hostname, pub.p.Name + "_" + pub.Name, pub.p.Name + "-" + pub.Name + "-1"}
	for _, member := range pub.Networks {
		if member != nil {
			names = append(append(names, member.Aliases...), member.Ipv4Address)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// readProxyFile reads a file that the project's only proxy gets from beside the compose file.
func (p *project) readProxyFile(inside string) ([]byte, error) {
	source := ""
	if len(p.left.proxies) == 1 {
		source = p.left.proxies[0].publisher.sourceOf(path.Join("/", inside))
	}
	if source == "" {
		return nil, errors.New("no proxy of this project mounts " + inside + " from beside the compose file")
	}
	f, err := paths.ReadAs(p.Abs(source), source)
	return f.Content, err
}

// sourceOf returns the file on this computer that the container has at a path; empty: none.
func (pub *publisher) sourceOf(inside string) (source string) {
	for _, ref := range pub.Secrets {
		if target := cmp.Or(ref.Target, ref.Source); inside == target || inside == "/run/secrets/"+target {
			return pub.p.Secrets[ref.Source].File
		}
	}
	closest := ""
	for _, v := range pub.Volumes {
		target := path.Clean(v.Target)
		if !strings.HasPrefix(inside+"/", target+"/") || len(target) < len(closest) {
			continue
		}
		if closest, source = target, ""; v.Type == types.VolumeTypeBind && !filepath.IsAbs(v.Source) {
			source = v.Source + inside[len(target):]
		}
	}
	return source
}

// defaultPorts returns the port that needs no port=, by service: the image's own, or else the first.
func defaultPorts(wishes []routes.Wish) map[string]uint16 {
	ports := map[string]uint16{}
	for _, w := range wishes {
		if w.Obstacle != "" || !w.Forwards() {
			continue
		}
		if _, known := ports[w.Service]; !known || w.Port == 0 {
			ports[w.Service] = w.Port
		}
	}
	return ports
}

// unroutable says why the ingress can't serve a wish; empty if it can.
func (pub *publisher) unroutable(w routes.Wish) string {
	switch {
	case slices.Contains(pub.p.left.proxies, pub.service):
		return "the service is left out"
	case w.Route.Host.IsWildcard() && !pub.xCluster.has("RouteCertificate"):
		return "a wildcard needs RouteCertificate in x-cluster"
	case pub.job:
		return "the service is a job"
	case !w.Forwards():
	case strings.Contains(pub.NetworkMode, ":"):
		return "the network belongs to another service, so the route must be that one's"
	case pub.NetworkMode == "none":
		return "the service has no network"
	}
	return ""
}

// lowestPort is the one that Traefik would choose; 0 if only the image names ports.
func lowestPort(s *types.ServiceConfig) uint16 {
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

func (pub *publisher) publishRoute(w routes.Wish, defaultPort uint16) {
	at, rule := pub.placeOfWish(w.Key), route.Rule{Route: w.Route, Options: w.Options}
	hasDefaultPort := w.Forwards() && w.Port == defaultPort
	if hasDefaultPort {
		rule.Port = 0
	}
	value := strings.ReplaceAll(rule.String(), "%", "%%")
	if !slices.ContainsFunc(pub.lines, func(l line) bool { return l.Key == "Route" && l.Value == value }) {
		pub.set(at, cluster, "Route", value)
	}
	if hasDefaultPort {
		pub.routePort(at, w)
	}
	if w.Users != "" {
		pub.p.secret(at, strings.TrimPrefix(w.Password, pub.p.Name+"-"), []byte(w.Users))
	}
	for _, n := range w.Notes {
		pub.p.warnings.add(pub.placeOfWish(n.Key), n.Text)
	}
	target := "leads to " + pub.Name
	if !w.Forwards() {
		target, rule.Redirect = "redirects to "+string(w.Redirect), ""
	}
	pub.p.decide("route", "https://%s %s", w.Route, strings.TrimSuffix(target+", with "+rule.Options.String(), ", with "))
}

func (pub *publisher) reportWithheld(w routes.Wish, all []routes.Wish) {
	at := pub.placeOfWish(w.Key)
	inDoubt := w.Held && pub.doubt() != ""
	confirmed := slices.ContainsFunc(pub.xCluster.ownRules(), func(r route.Rule) bool { return r.Route == w.Route })
	switch {
	case slices.Contains(pub.p.left.proxies, pub.service):
		pub.p.decide("no route", "%s of %s is not published, since that service is left out", w.Name(), pub.Name)
	case inDoubt && confirmed:
		pub.routePort(at, w)
		pub.p.decide("route", "https://%s leads to %s", w.Route, pub.Name)
	case pub.xCluster.hasOwnSites() && !inDoubt:
		pub.p.noEffect(at, "Route in x-cluster takes its place")
	case pub.consent == declined:
		pub.p.decide("no route", "%s of %s is not published, since it has Publish: false", w.Name(), pub.Name)
	case !w.Held && slices.ContainsFunc(all, func(other routes.Wish) bool { return other.Obstacle == "" && other.Route == w.Route }):
		pub.p.noEffect(at, "the ingress redirects plain HTTP to HTTPS")
	default:
		pub.p.decide("no route", "%s of %s is not published", w.Name(), pub.Name)
		pub.p.warn(at, w.Name()+" is not published: "+w.Obstacle, cmp.Or(w.Fix, "see clusterctl help labels"))
	}
}

// routePort writes a wish's port, or else how its proxy would choose among those of the image.
func (pub *publisher) routePort(at compose.Place, w routes.Wish) {
	switch {
	case pub.has(cluster, "RoutePort"), pub.xCluster.has("RoutePort"), pub.has(unit.ComposeSection, "DefaultPort"):
	case w.Port != 0:
		pub.set(at, cluster, "RoutePort", strconv.Itoa(int(w.Port)))
	case w.Key == "VIRTUAL_HOST":
		pub.set(at, unit.ComposeSection, "DefaultPort", "http")
	default:
		pub.set(at, unit.ComposeSection, "DefaultPort", "lowest")
	}
}

func (pub *publisher) placeOfWish(key string) compose.Place {
	if _, given := pub.Deploy.Labels[key]; given {
		return pub.at("deploy.labels", key)
	} else if _, given := pub.Labels[key]; given {
		return pub.at("labels", key)
	} else if _, given := pub.Environment[key]; !given { // another service's label for the same site
		return pub.at("labels")
	}
	return pub.at("environment", key)
}
