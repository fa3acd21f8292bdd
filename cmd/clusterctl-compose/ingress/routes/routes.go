package routes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Wish is a route that a label or a variable asks for.
type Wish struct {
	Service string
	Key     string      // the label or variable that asks for it, or that is in its way
	Route   route.Route // without a host, if that can't be told
	// Options have the port 0 for the service's own.
	route.Options
	// Users is the text of the secret that Password names; empty: the cluster has that secret.
	Users string
	// Obstacle is why it is not published; empty: it is. Fix may be empty.
	Obstacle, Fix string
	// Held says that the obstacle is that of [Settle]'s caller.
	Held bool
	// Declared says that it relies on a declaration.
	Declared bool
	Notes    []Note

	plainOnly bool // the proxy has it only without TLS
	secure    bool // the proxy is known to have it with TLS
	upgrades  bool // the proxy redirects plain HTTP to HTTPS
	foreign   bool // it leads to another service, which may be any
	loose     bool // the proxy takes its path /a for /ab, too
	exception bool // its only obstacle is that it opens a single path
	priority  int  // of Traefik's router
	login     login
}

// Note is a part of a label that the route does not have, or has in another way.
type Note struct{ Key, Text string }

// Service is what the proxies see of a service.
type Service struct {
	Name              string
	Aliases           []string // its other names on its networks
	Labels, Variables map[string]string
}

// Project is services that may use each other's middlewares and snippets.
type Project struct {
	Services []Service
	Declared declare.List
	// EntryMiddlewares are those that the proxy gives to all routers of an entry point.
	EntryMiddlewares map[string][]string
	// SecretName names the secret for the users of a middleware or a site.
	SecretName func(of string) string
	// ReadFile reads a file by its path in the proxy's container.
	ReadFile func(path string) ([]byte, error)
}

// Read returns the wishes of all services.
func (p Project) Read() (wishes []Wish) {
	middlewares, sites := p.middlewares(), p.caddy()
	for _, s := range p.Services {
		t := traefikService{traefikOf(s.Labels), middlewares, s.Name}
		for _, w := range slices.Concat(t.wishes(), t.wishesV1(), sites[s.Name], p.nginxProxy(s.Variables, s.Labels)) {
			w.Service = s.Name
			wishes = append(wishes, w)
		}
	}
	return wishes
}

// disputed stands between two values of one label.
const disputed = "\x00"

// MergeLabels returns the labels of both. The proxy may read either, so an access rule in one of them counts.
func MergeLabels(a, b map[string]string) map[string]string {
	all := maps.Collect(maps.All(a))
	for key, value := range b {
		addLabel(all, key, value)
	}
	return all
}

// addLabel lets neither of two values hide the other. Lists of access rules and of sites add up.
func addLabel(labels map[string]string, key, value string) {
	last := strings.ToLower(key[strings.LastIndex(key, ".")+1:])
	switch earlier, twice := labels[key]; {
	case !twice, earlier == value:
		labels[key] = value
	case last == "middlewares", last == "entrypoints", caddySite.MatchString(key):
		labels[key] = earlier + "," + value
	default:
		labels[key] = earlier + disputed + value
	}
}

// blocked returns the wish with an obstacle, unless it has one already.
func (w Wish) blocked(key, obstacle string) Wish { return w.blockedUntil(key, obstacle, "") }

// blockedUntil is blocked, with a fix.
func (w Wish) blockedUntil(key, obstacle, fix string) Wish {
	if w.Obstacle == "" {
		w.Key, w.Obstacle, w.Fix = key, strings.ReplaceAll(obstacle, disputed, " or "), fix
	}
	return w
}

const mayGuard = " can't be interpreted, and may be its authentication"

// unknown is blocked, for a setting that can't be interpreted.
func (w Wish) unknown(key, what string) Wish { return w.blocked(key, what+mayGuard) }

func (w Wish) noting(key, text string) Wish {
	if n := (Note{key, text}); !slices.Contains(w.Notes, n) {
		w.Notes = append(slices.Clip(w.Notes), n)
	}
	return w
}

// without notes something that is not applied, and keeps no caller out.
func (w Wish) without(key, what string) Wish {
	return w.noting(key, "the ingress does not apply "+what+"; the route works without, or the program can do that itself")
}

// to returns the wish for a host name with its path.
func (w Wish) to(target string) Wish {
	r, err := route.Parse(target)
	if r.Host.IsTCP() {
		err = errors.New("it takes a host name, without a scheme")
	}
	host, _, _ := strings.Cut(strings.Replace(target, ":", "/", 1), "/")
	switch {
	case target == "" || strings.HasSuffix(host, ".") || strings.HasPrefix(host, "."):
		if strings.Count(host, ".") > 1 {
			w.Route, _ = route.Parse(host) // it may be complete, and access rules its host then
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
	if !isOneOf(protocol, "http https h2c") && protocol != "" {
		return w.blocked(key, "the ingress calls programs by HTTP or HTTPS, not by "+protocol)
	}
	if protocol == "h2c" {
		w = w.noting(key, "the ingress uses h2c only for gRPC; the program must take other requests in HTTP/1.1")
	}
	w.HTTPS = w.HTTPS || protocol == "https"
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
			one.loose = path != "" && !strings.HasSuffix(path, "/")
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

func isOneOf(word, words string) bool { return slices.Contains(strings.Fields(words), word) }

// list splits at commas and white space.
func list(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ',' || unicode.IsSpace(c) })
}
