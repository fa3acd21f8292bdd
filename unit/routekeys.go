package unit

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// MayConfirm reports whether a unit's text may have confirm=, or an option that goes with it. It
// parses nothing.
func MayConfirm(text []byte) bool {
	return bytes.Contains(text, []byte("confirm=")) || bytes.Contains(text, []byte("confirm-"))
}

// MayHaveRoute reports whether a unit's text may have Route=. It parses nothing.
func MayHaveRoute(text []byte) bool { return bytes.Contains(text, []byte("Route")) }

// Waiting returns the rules whose responses wait for the standbys of their application. byDefault
// says whether a route without confirm= does.
func (r Routing) Waiting(byDefault bool) (rules []route.Rule) {
	for _, rule := range r.Rules {
		if rule.Confirm || byDefault && rule.ImpliesConfirm() {
			rules = append(rules, rule)
		}
	}
	return rules
}

// Confirms reports whether a route has confirm=replicated or confirm=always.
func (r Routing) Confirms() bool { return slices.ContainsFunc(r.Rules, hasConfirm) }

// ConfirmsAlways reports whether a route has confirm=always.
func (r Routing) ConfirmsAlways() bool {
	return slices.ContainsFunc(r.Rules, func(r route.Rule) bool { return r.ConfirmAlways })
}

func hasConfirm(r route.Rule) bool { return r.Confirm }

// routeLines is the value of Route=. Its lists are parallel.
type routeLines struct {
	routes      []route.Route
	rules       []route.Rule
	lines       []int
	optionsLine int // a line that has an option; 0: none has
}

func (o *Options) routeLines() routeLines {
	value, _ := o.features["Route"].(routeLines)
	return value
}

func routeKey() optionKey {
	return optionKey{route.Spec(), (*optionReader).route, func(r *optionReader) { delete(r.features, "Route") }, route.IsWord}
}

func (r *optionReader) route(words []string, a assignment) {
	rules, err := route.ParseLine(words)
	if e, wrong := errors.AsType[*route.Error](err); wrong {
		r.fail(a.Line, quoteRouteWord(e.Word)+": "+e.What, e.Fix)
		return
	}
	all := r.routeLines()
	for n, rule := range rules {
		switch i := slices.Index(all.routes, rule.Route); {
		case i < 0:
			all.routes, all.rules, all.lines = append(all.routes, rule.Route), append(all.rules, rule), append(all.lines, a.Line)
		case all.rules[i].String() != rule.String():
			what := fmt.Sprintf("Route=%s has other options in line %d", excerpt(rule.Route.String()), all.lines[i])
			fix := "give all its options in one line; in a drop-in, write an empty Route= first, and then all routes"
			if composeValue(r.file, "Service") != "" {
				fix = "give all its options in one item; in an override file, write Route: !override, and then all routes"
			}
			r.fail(a.Line, what, fix)
		}
		if n > 0 && route.IsOptionName(rule.Host) {
			r.failIfNew(a.Line, fmt.Sprintf("Route= takes %s for a host name", rule.Host), fmt.Sprintf("for the option, write %s=VALUE without blanks", rule.Host))
		}
	}
	if len(words) > len(rules) {
		all.optionsLine = a.Line
	}
	if r.features == nil {
		r.features = map[string]any{}
	}
	r.features["Route"] = all
}

func quoteRouteWord(word string) string {
	switch {
	case strings.HasPrefix(word, "password="): // its value may be a password
		return "password= in Route="
	case route.IsOption(word):
		return excerpt(word) + " in Route="
	}
	return "Route=" + excerpt(word)
}

// finishRoutes judges the Route= lines together.
func (r *optionReader) finishRoutes() {
	all := r.routeLines()
	if len(all.rules) == 0 {
		return
	}
	ports := optionValues(r.file, "RoutePort")
	for i := 1; i < len(ports); i++ {
		if before := ports[i-1]; before.Text != ports[i].Text {
			r.warn(ports[i].Line, fmt.Sprintf("RoutePort=%s replaces RoutePort=%s of line %d for all routes", excerpt(ports[i].Text), excerpt(before.Text), before.Line),
				"give each route its port, as in Route=shop.example.org port=8080, or write an empty RoutePort= between them")
		}
	}
	if all.optionsLine == 0 {
		return
	}
	for i, rule := range all.rules {
		if line := r.line("RouteCertificate"); line != 0 && rule.ClusterCertificate {
			r.fail(all.lines[i], fmt.Sprintf("certificate=cluster contradicts RouteCertificate= in line %d", line), "take one of them out")
			return
		}
		if loop := route.RedirectLoop(all.rules, rule); loop != "" {
			r.fail(all.lines[i], "redirect= makes a loop: "+loop, "give the last host a Route= line without redirect=")
			return
		}
	}
}

// routesOnMachine is what a unit must restart for in Route=: its ports and, if it has several,
// which requests each one gets. A path that only gets a guard of its own changes neither.
func routesOnMachine(f *File) (lines []string) {
	ports := writtenRoutePorts(f)
	for _, port := range slices.Compact(slices.Sorted(maps.Values(ports))) {
		lines = append(lines, "Route="+port)
	}
	if len(lines) < 2 {
		return lines
	}
	for _, name := range slices.Sorted(maps.Keys(ports)) {
		if ports[name] != portAbove(ports, name) {
			lines = append(lines, "Route="+name+" "+ports[name])
		}
	}
	return lines
}

// writtenRoutePorts returns the word port= of each route that is no redirect; empty if it has none.
func writtenRoutePorts(f *File) map[string]string {
	ports := map[string]string{}
	for _, v := range optionValues(f, "Route") {
		words, _ := splitWords(v.Text, false) // Options reports what is wrong
		var names []string
		var port string
		for _, w := range words {
			switch {
			case !route.IsOption(w.text):
				names = append(names, strings.TrimSuffix(w.text, "/"))
			case strings.HasPrefix(w.text, "port="):
				port = w.text
			case strings.HasPrefix(w.text, "redirect="):
				names = nil
			}
		}
		for _, name := range names {
			ports[name] = port
			if number, isTCP := strings.CutPrefix(name, "tcp://:"); isTCP && port == "" {
				ports[name] = "port=" + number
			}
		}
	}
	return ports
}

// portAbove returns the port of the next shorter route of the same host; empty if there is none.
func portAbove(ports map[string]string, name string) string {
	for strings.Contains(name, "/") {
		name = name[:strings.LastIndex(name, "/")]
		if port, routed := ports[name]; routed {
			return port
		}
	}
	return ""
}

// routeRules reads Route= alone, without the lines that are wrong.
func routeRules(f *File, n Name) (rules []AtLine[route.Rule]) {
	values := optionValues(f, "Route")
	if len(values) == 0 {
		return nil
	}
	r, key := optionReader{file: f, unit: n}, routeKey()
	for _, v := range values {
		r.assignWords(&key, assignment{key: key.Name, Value: v})
	}
	all := r.routeLines()
	for i, rule := range all.rules {
		rules = append(rules, AtLine[route.Rule]{rule, all.lines[i]})
	}
	return rules
}
