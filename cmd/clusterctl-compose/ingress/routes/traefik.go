package routes

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/registry/ingress/declare"
)

// traefikLabels are Traefik's labels. It ignores the case of their keys.
type traefikLabels struct{ values, written map[string]string }

func traefikOf(labels map[string]string) traefikLabels {
	t := traefikLabels{map[string]string{}, map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if short, ok := strings.CutPrefix(strings.ToLower(key), "traefik."); ok {
			addLabel(t.values, short, strings.TrimSpace(labels[key]))
			t.written[short] = key
		}
	}
	return t
}

// below returns the rest of each key that begins with a prefix.
func (t traefikLabels) below(prefix string) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(t.values)) {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			keys = append(keys, rest)
		}
	}
	return keys
}

// names returns the part that follows a prefix in the keys.
func (t traefikLabels) names(prefix string) (names []string) {
	for _, rest := range t.below(prefix) {
		if name, _, _ := strings.Cut(rest, "."); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (t traefikLabels) isDisabled() bool {
	value, given := t.values["enable"]
	on, _ := strconv.ParseBool(value)
	return given && !on
}

// traefikService is a service with the middlewares of its project.
type traefikService struct {
	traefikLabels
	middlewares
	name string
}

func (t traefikService) wishes() (wishes []Wish) {
	if t.isDisabled() {
		return nil
	}
	routers := t.names("http.routers.")
	for _, name := range routers {
		wishes = append(wishes, t.router("http.routers."+name+".")...)
	}
	obstacles := map[string]string{
		"tcp": "only Traefik's own settings have its port, so write Route: tcp://:PORT in x-cluster",
		"udp": "the ingress carries no UDP, so use ports",
	}
	for _, kind := range []string{"tcp", "udp"} {
		for _, key := range t.below(kind + ".routers.") {
			// It is no access rule of a site, since it gets other connections.
			wishes = append(wishes, Wish{Key: t.written[kind+".routers."+key], Route: noSite, Obstacle: obstacles[kind]})
			break
		}
	}
	switch hasNoRoute := len(wishes) == 0 && t.values["frontend.rule"] == ""; {
	case !hasNoRoute, t.values["enable"] == "":
		return wishes
	case len(routers)+len(t.below("frontend.")) > 0:
		return []Wish{{Key: t.written["enable"], Route: noSite, Obstacle: "no label has a rule that leads to the service"}}
	case t.defaultRule() == "":
		return []Wish{{Key: t.written["enable"], Route: noSite, Obstacle: "no label has a rule with its host name", Fix: declareDomain}}
	}
	return t.router("http.routers.default.")
}

const declareDomain = "write one, or give each service with traefik.enable the name SERVICE.DOMAIN: clusterctl ingress declare domain DOMAIN"

// defaultRule is the rule of a router that has none; empty if the service gets no name.
func (t traefikService) defaultRule() string {
	domain := t.Declared.Meaning(declare.Domain, "")
	if domain == "" || t.values["enable"] == "" {
		return ""
	}
	return "Host(" + strings.NewReplacer("_", "-", ".", "-").Replace(t.name) + "." + domain + ")"
}

// The usual names of the entry points for ports 80 and 443.
var (
	plainEntries  = []string{"web", "http"}
	secureEntries = []string{"websecure", "web-secure", "https"}
)

func (t traefikService) router(prefix string) []Wish {
	w := t.settings(prefix)
	entries := list(t.values[prefix+"entrypoints"])
	w.secure = len(t.below(prefix+"tls")) > 0 && !strings.EqualFold(t.values[prefix+"tls"], "false")
	w.plainOnly = len(entries) > 0 && !w.secure
	for _, entry := range entries {
		w.secure = w.secure || slices.Contains(secureEntries, entry)
		w.plainOnly = w.plainOnly && slices.Contains(plainEntries, entry)
	}
	w = t.entryPoints(w, prefix+"entrypoints")
	c := chain{middlewares: t.middlewares, key: t.written[prefix+"middlewares"], open: map[string]bool{}}
	if names, given := t.values[prefix+"middlewares"]; given {
		w = c.applyAll(w, names)
	}
	if w.plainOnly && w.upgrades && w.Obstacle == "" {
		return nil // it only redirects
	}
	w = t.common(w)
	rule, given := t.values[prefix+"rule"]
	if !given {
		rule = t.defaultRule()
		w.Declared = true
	}
	if rule == "" {
		return []Wish{t.backend(w, prefix).blockedUntil(w.Key, "its router has no rule with a host name", declareDomain)}
	}
	w.priority = t.priority(prefix, rule)
	wishes := matching(w, rule)
	for i, one := range wishes {
		if one = c.redirect(one); one.Redirect == "" {
			one = t.backend(one, prefix)
		}
		wishes[i] = one
	}
	return wishes
}

// priority orders routers that match the same request.
func (t traefikLabels) priority(router, rule string) int {
	given, _ := strconv.Atoi(t.values[router+"priority"]) // 0 is the default
	return cmp.Or(given, len(rule))
}

// settings begins the wish of a router.
func (t traefikService) settings(router string) Wish {
	w := Wish{Key: t.written[router+"rule"]}
	for _, key := range t.below(router) {
		written := t.written[router+key]
		switch w.Key = cmp.Or(w.Key, written); {
		case key == "priority" && strings.Contains(t.values[router+key], disputed):
			w = w.blocked(written, "the label has two values")
		case isOneOf(key, "rule entrypoints middlewares service priority tls tls.certresolver"), strings.HasPrefix(key, "tls.domains"):
		case key == "tls.options":
			w = t.declared(w, written, declare.TLSOptions, t.values[router+key], "this setting"+mayGuard)
		case strings.HasPrefix(key, "observability."):
			w = w.without(written, "settings for logs, metrics and traces")
		default:
			w = w.unknown(written, "this setting")
		}
	}
	w.Key = cmp.Or(w.Key, t.written["enable"])
	return w
}

const emptyName = "a name is empty, as if a variable were not set, and may be its authentication"

// entryPoints adds the access rules of all entry points of a router. One that names none has the usual ones.
func (t traefikService) entryPoints(w Wish, key string) Wish {
	usual := slices.Concat(plainEntries, secureEntries)
	entries, written := usual, w.Key
	if value, given := t.values[key]; given {
		entries, written = strings.Split(value, ","), t.written[key]
	}
	var applied []string
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		for _, names := range t.EntryMiddlewares[strings.ToLower(entry)] {
			if !slices.Contains(applied, names) && t.Declared.Meaning(declare.EntryPoint, entry) == "" {
				applied = append(applied, names)
				c := chain{middlewares: t.middlewares, key: written, open: map[string]bool{}}
				w = c.applyAll(w, names)
			}
		}
		switch {
		case entry == "":
			w = w.blockedUntil(written, emptyName, "set the variable")
		case slices.Contains(usual, entry) && cmp.Or(t.Declared.Meaning(declare.EntryPoint, entry), declare.Harmless) == declare.Harmless:
		default:
			w = t.declared(w, written, declare.EntryPoint, entry, "the entry point "+entry+mayGuard)
		}
	}
	return w
}

// ofLabels is the name by which labels define a middleware or a service.
func ofLabels(name string) string { return declare.CanonicalName(declare.Middleware, name) }

// common checks the labels that are not below a router or a service. An unknown one may choose
// which Traefik serves the site, such as the one for the private network.
func (t traefikService) common(w Wish) Wish {
	known := strings.Fields("enable http.routers http.services http.middlewares tcp udp docker swarm port backend frontend protocol")
	for _, key := range t.below("") {
		switch {
		case slices.ContainsFunc(known, func(top string) bool { return strings.HasPrefix(key+".", top+".") }):
		case strings.Contains(key, "."): // misspelt, and its value may be private
			w = w.unknown(t.written[key], "this label")
		default:
			w = t.declared(w, t.written[key], declare.Label, t.written[key]+"="+t.values[key], "this label"+mayGuard)
		}
	}
	return w
}

const cookieSettings = "settings for the sticky cookie"

// backend adds the port of a router's service.
func (t traefikLabels) backend(w Wish, router string) Wish {
	services, name := t.names("http.services."), ofLabels(t.values[router+"service"])
	switch {
	case name != "" && !slices.Contains(services, name):
		w.foreign = name != "api@internal"
		return w.blocked(t.written[router+"service"], "its service "+name+" is not defined in these labels")
	case name == "" && len(services) > 1:
		return w.blocked(w.Key, "it does not say which of its services it leads to")
	case len(services) == 0:
		return w
	}
	service := "http.services." + cmp.Or(name, services[0])
	if written := t.written[service+".middlewares"]; written != "" {
		w = w.unknown(written, "this setting")
	}
	prefix := service + ".loadbalancer."
	for _, key := range t.below(prefix) {
		switch {
		case key == "sticky", key == "sticky.cookie":
			w.Sticky = !strings.EqualFold(t.values[prefix+key], "false")
		case strings.HasPrefix(key, "sticky.cookie."):
			w.Sticky = true
			w = w.without(t.written[prefix+key], cookieSettings)
		case strings.HasPrefix(key, "sticky"), key == "server.url":
			w = w.blocked(t.written[prefix+key], "the ingress has no such setting")
		}
	}
	return w.at(t.written[prefix+"server.port"], t.values[prefix+"server.port"]).speaking(t.written[prefix+"server.scheme"], t.values[prefix+"server.scheme"])
}

// wishesV1 reads the labels of Traefik 1.
func (t traefikService) wishesV1() []Wish {
	rule, given := t.values["frontend.rule"]
	if !given || t.isDisabled() {
		return nil
	}
	w := t.common(Wish{Key: t.written["frontend.rule"], priority: t.priority("frontend.", rule)})
	w = t.entryPoints(w, "frontend.entrypoints")
	for _, key := range t.below("frontend.") {
		switch written, value := t.written["frontend."+key], t.values["frontend."+key]; key {
		case "rule", "passhostheader", "priority", "entrypoints":
		case "whitelist.sourcerange":
			w = w.allowing(written, list(value))
		case "auth.basic", "auth.basic.users":
			w = w.withUsers(written, t.SecretName(t.name+"/frontend"), strings.Split(value, ","))
		default:
			w = w.unknown(written, "this setting")
		}
	}
	w = w.at(t.written["port"], t.values["port"]).speaking(t.written["protocol"], t.values["protocol"])
	var parts []string
	for part := range strings.SplitSeq(rule, ";") {
		kind, values, _ := strings.Cut(part, ":")
		parts = append(parts, kind+"("+values+")")
	}
	return matching(w, strings.Join(parts, "&&"))
}
