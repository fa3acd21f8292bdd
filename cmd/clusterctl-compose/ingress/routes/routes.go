package routes

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Wish is a route that a label or a variable asks for.
type Wish struct {
	Service string
	Key     string      // the label or variable that asks for it, or that is in its way
	Route   route.Route // without a host, if that can't be told
	Port    uint16      // 0: the service's own
	// Obstacle is why it is not published; empty: it is.
	Obstacle string

	plainOnly bool // the proxy has it only without TLS
	secure    bool // the proxy is known to have it with TLS
	foreign   bool // it leads to another service, which may be any
}

// Service is what the proxies see of a service.
type Service struct {
	Name              string
	Labels, Variables map[string]string
}

// Read returns the wishes of a project's services, which may use each other's middlewares.
func Read(services []Service) (wishes []Wish) {
	harmless := redirects(services)
	for _, s := range services {
		for _, w := range slices.Concat(traefik(s.Labels, harmless), traefikV1(s.Labels), caddy(s.Labels), nginxProxy(s.Variables, s.Labels)) {
			w.Service = s.Name
			wishes = append(wishes, w)
		}
	}
	return wishes
}

// Withhold adds the obstacles that wishes are to each other. A unit has one routed port. A route
// that is not published may guard a part of another one, as /admin does of its site.
func Withhold(wishes []Wish) {
	ports := map[string]uint16{}
	for i, w := range wishes {
		if port, known := ports[w.Service]; w.Obstacle == "" && !known {
			ports[w.Service] = w.Port
		} else if w.Obstacle == "" && port != w.Port {
			wishes[i].Obstacle = "a service has one routed port, and an earlier route has another"
		}
	}
	withheld := slices.DeleteFunc(slices.Clone(wishes), func(w Wish) bool { return w.Obstacle == "" })
	for i, w := range wishes {
		if at := slices.IndexFunc(withheld, w.isGuardedBy); w.Obstacle == "" && at >= 0 {
			wishes[i].Obstacle = fmt.Sprintf("it may get the requests for %s of %s, which is not published", withheld[at].Key, withheld[at].Service)
		}
	}
}

func (w Wish) isGuardedBy(other Wish) bool {
	switch {
	case other.plainOnly && w.secure: // most often it only redirects
		return false
	case other.Route.Host == "":
		return other.Service == w.Service || other.foreign
	}
	return w.Route.Host.Includes(other.Route.Host) || other.Route.Host.Includes(w.Route.Host)
}

// blocked returns the wish with an obstacle, unless it has one already.
func (w Wish) blocked(key, obstacle string) Wish {
	if w.Obstacle == "" {
		w.Key, w.Obstacle = key, obstacle
	}
	return w
}

// unknown is blocked, for a setting that can't be interpreted.
func (w Wish) unknown(key, what string) Wish {
	return w.blocked(key, what+" can't be interpreted, and may be its authentication")
}

// to returns the wish for a host name with its path.
func (w Wish) to(target string) Wish {
	r, err := route.Parse(target)
	host, _, _ := strings.Cut(strings.Replace(target, ":", "/", 1), "/")
	switch {
	case target == "" || strings.HasSuffix(host, ".") || strings.HasPrefix(host, "."):
		if strings.Count(host, ".") > 1 {
			w.Route, _ = route.Parse(host) // it may be complete, and guards its host then
		}
		return w.blocked(w.Key, fmt.Sprintf("the host name %q is incomplete, as if a variable were not set", host))
	case err == nil && strings.ContainsAny(target, "{}\"'`"):
		err = errors.New("its path has a pattern or a quote")
		fallthrough
	case err != nil:
		if w.Route.Host == "" {
			w.Route, _ = route.Parse(host) // so that it guards its host
		}
		return w.blocked(w.Key, fmt.Sprintf("%q is not a route: %v", target, err))
	}
	w.Route = r
	return w
}

// at returns the wish with a port, which may be empty.
func (w Wish) at(key, port string) Wish {
	n, err := strconv.ParseUint(port, 10, 16)
	if w.Port = uint16(n); port != "" && (err != nil || n == 0) {
		return w.blocked(key, fmt.Sprintf("%q is not a port", port))
	}
	return w
}

// speaking returns the wish for a program that speaks a protocol, which may be empty.
func (w Wish) speaking(key, protocol string) Wish {
	if protocol != "" && protocol != "http" {
		return w.blocked(key, "the ingress calls programs by plain HTTP, not by "+protocol)
	}
	return w
}

// each returns the wish for each host with each path, or without one.
func (w Wish) each(hosts, paths []string) (wishes []Wish) {
	if len(paths) == 0 {
		paths = []string{""}
	}
	for _, host := range hosts {
		for _, path := range paths {
			one := w.to(host) // so that a bad path still guards its host
			if path != "" && path[0] != '/' {
				one = one.blocked(w.Key, fmt.Sprintf("%q is not a path", path))
			} else if one.Route.Host != "" {
				one = one.to(host + strings.TrimSuffix(path, "/"))
			}
			wishes = append(wishes, one)
		}
	}
	return wishes
}

// noSite is the route of a wish that guards no other.
var noSite = route.Route{Host: "-"}

// Name is what the wish is called in a message.
func (w Wish) Name() string {
	if w.Route.Host == "" || w.Route == noSite {
		return "the route"
	}
	return "the route " + w.Route.String()
}

// list splits at commas and white space.
func list(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}
