package routes

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// traefikLabels are Traefik's labels. It ignores the case of their keys.
type traefikLabels struct{ values, written map[string]string }

func traefikOf(labels map[string]string) traefikLabels {
	t := traefikLabels{map[string]string{}, map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		if short, ok := strings.CutPrefix(strings.ToLower(key), "traefik."); ok {
			value := strings.TrimSpace(labels[key])
			if earlier, twice := t.values[short]; twice && earlier != value { // neither may hide the other
				value = earlier + "," + value
			}
			t.values[short], t.written[short] = value, key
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

// redirects returns the middlewares that only redirect to HTTPS, as the ingress does.
func redirects(services []Service) map[string]bool {
	only := map[string]bool{}
	for _, s := range services {
		for _, rest := range traefikOf(s.Labels).below("http.middlewares.") {
			name, setting, _ := strings.Cut(rest, ".")
			so, seen := only[name]
			only[name] = (so || !seen) && strings.HasPrefix(setting, "redirectscheme.")
		}
	}
	return only
}

func traefik(labels map[string]string, redirects map[string]bool) (wishes []Wish) {
	t := traefikOf(labels)
	if t.isDisabled() {
		return nil
	}
	for _, name := range t.names("http.routers.") {
		wishes = append(wishes, t.router("http.routers."+name+".", redirects)...)
	}
	for _, kind := range []string{"tcp", "udp"} {
		for _, key := range t.below(kind + ".routers.") {
			// It is no guard of a site, since it gets other connections.
			wishes = append(wishes, Wish{Key: t.written[kind+".routers."+key], Route: noSite, Obstacle: "the ingress serves only HTTP, so use ports for " + strings.ToUpper(kind)})
			break
		}
	}
	if _, enabled := t.values["enable"]; enabled && len(wishes) == 0 && t.values["frontend.rule"] == "" {
		wishes = append(wishes, Wish{Key: t.written["enable"], Route: noSite, Obstacle: "no label has a rule with its host name"})
	}
	return wishes
}

// The usual names of the entry points for ports 80 and 443.
var (
	plainEntries  = []string{"web", "http"}
	secureEntries = []string{"websecure", "web-secure", "https"}
)

func (t traefikLabels) router(prefix string, redirects map[string]bool) []Wish {
	w := Wish{Key: t.written[prefix+"rule"]}
	for _, key := range t.below(prefix) {
		if w.Key = cmp.Or(w.Key, t.written[prefix+key]); !slices.Contains(strings.Fields("rule entrypoints middlewares service priority tls tls.certresolver"), key) && !strings.HasPrefix(key, "tls.domains") {
			w = w.unknown(t.written[prefix+key], "this setting")
		}
	}
	entries := list(t.values[prefix+"entrypoints"])
	w.secure = len(t.below(prefix+"tls")) > 0 && !strings.EqualFold(t.values[prefix+"tls"], "false")
	w.plainOnly = len(entries) > 0 && !w.secure
	for _, key := range []string{prefix + "entrypoints", prefix + "middlewares"} {
		if value, given := t.values[key]; given && slices.ContainsFunc(strings.Split(value, ","), func(name string) bool { return strings.TrimSpace(name) == "" }) {
			w = w.blocked(t.written[key], "a name is empty, as if a variable were not set, and may be its authentication")
		}
	}
	for _, entry := range entries {
		w.secure = w.secure || slices.Contains(secureEntries, entry)
		if w.plainOnly = w.plainOnly && slices.Contains(plainEntries, entry); !slices.Contains(plainEntries, entry) && !slices.Contains(secureEntries, entry) {
			w = w.unknown(t.written[prefix+"entrypoints"], "the entry point "+entry)
		}
	}
	middlewares := list(t.values[prefix+"middlewares"])
	for _, middleware := range middlewares {
		if !redirects[ofLabels(middleware)] {
			w = w.unknown(t.written[prefix+"middlewares"], "the middleware "+middleware)
		}
	}
	if w.plainOnly && len(middlewares) > 0 && w.Obstacle == "" {
		return nil // it only redirects
	}
	if w = t.backend(t.common(w), prefix); t.values[prefix+"rule"] == "" {
		return []Wish{w.blocked(w.Key, "its router has no rule with a host name")}
	}
	return matching(w, t.values[prefix+"rule"])
}

// ofLabels is the name by which labels define a middleware or a service.
func ofLabels(name string) string {
	return strings.TrimSuffix(strings.TrimSuffix(strings.ToLower(name), "@docker"), "@swarm")
}

// common checks the labels that are not below a router or a service. An unknown one may choose
// which Traefik serves the site, such as the one for the private network.
func (t traefikLabels) common(w Wish) Wish {
	for _, key := range t.below("") {
		known := strings.Fields("enable http.routers http.services http.middlewares tcp udp docker swarm port backend frontend protocol")
		if !slices.ContainsFunc(known, func(top string) bool { return strings.HasPrefix(key+".", top+".") }) {
			w = w.unknown(t.written[key], "this label")
		}
	}
	return w
}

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
	prefix := "http.services." + cmp.Or(name, services[0]) + ".loadbalancer."
	for _, key := range t.below(prefix) {
		if strings.HasPrefix(key, "sticky") || key == "server.url" {
			w = w.blocked(t.written[prefix+key], "the ingress has no such setting")
		}
	}
	return w.at(t.written[prefix+"server.port"], t.values[prefix+"server.port"]).speaking(t.written[prefix+"server.scheme"], t.values[prefix+"server.scheme"])
}

var (
	matcher = regexp.MustCompile(`(?i)(Host|PathPrefix)\(([^()]*)\)`)
	// shapes of the rules that are understood, with H for Host(…) and P for PathPrefix(…): hosts,
	// or one group of hosts with one group of paths.
	shapes = regexp.MustCompile(`^(?:H(?:\|\|H)*|(?:H|\(H(?:\|\|H)*\))(?:&&(?:P|\(P(?:\|\|P)*\)))?|P&&H|\(H&&P\))$`)
)

// matching returns the wish for each host and path of a rule.
func matching(w Wish, rule string) (wishes []Wish) {
	values := map[string][]string{}
	shape := matcher.ReplaceAllStringFunc(rule, func(found string) string {
		kind := strings.ToUpper(found[:1])
		for _, value := range list(matcher.FindStringSubmatch(found)[2]) {
			values[kind] = append(values[kind], strings.Trim(value, "`\""))
		}
		return kind
	})
	if !shapes.MatchString(strings.Join(strings.Fields(shape), "")) || len(values["H"]) == 0 {
		w = w.blocked(w.Key, "only rules of Host() and PathPrefix() are understood")
		if values["P"] = nil; len(values["H"]) == 0 || strings.Contains(strings.ToLower(rule), "regexp") || strings.ContainsAny(shape, "|!") {
			wishes = append(wishes, w) // it may match any host
		}
	}
	if strings.Contains(shape, "P") && len(values["P"]) == 0 {
		w = w.blocked(w.Key, "its path is empty")
	}
	return append(wishes, w.each(values["H"], values["P"])...)
}

// traefikV1 reads the labels of Traefik 1.
func traefikV1(labels map[string]string) []Wish {
	t := traefikOf(labels)
	rule, given := t.values["frontend.rule"]
	if !given || t.isDisabled() {
		return nil
	}
	w := t.common(Wish{Key: t.written["frontend.rule"]})
	for _, key := range t.below("frontend.") {
		entries := slices.DeleteFunc(list(t.values["frontend."+key]), func(entry string) bool { return entry == "http" || entry == "https" })
		if key != "rule" && key != "passhostheader" && key != "priority" && (key != "entrypoints" || len(entries) > 0) {
			w = w.unknown(t.written["frontend."+key], "this setting")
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
