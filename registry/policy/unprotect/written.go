package unprotect

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// settings are the values of a file's [X-Cluster] as they are written, with their specifiers.
type settings struct {
	inForce  map[string][]string
	replaced map[string][]string // by an empty assignment, as in a drop-in
}

func settingsOf(f *unit.File) settings {
	s := settings{inForce: map[string][]string{}, replaced: map[string][]string{}}
	f.Each(func(section, key string, v unit.Value) {
		switch {
		case !isClusterSection(section):
		case v.Text == "":
			s.replaced[key] = append(s.replaced[key], s.inForce[key]...)
			delete(s.inForce, key)
		default:
			s.inForce[key] = append(s.inForce[key], v.Text)
		}
	})
	return s
}

func isClusterSection(name string) bool { return name == "X-Cluster" || name == "X-Fleet" }

// last returns the value of a key that has only one; empty if it is not set.
func (s settings) last(key string) string {
	if values := s.inForce[key]; len(values) > 0 {
		return values[len(values)-1]
	}
	return ""
}

// writtenRoute is one route of a Route= line. Unlike a [route.Rule], it may have specifiers.
type writtenRoute struct {
	host, path string   // the path has no slash at its end
	options    []string // NAME=VALUE
}

func writtenRoutes(lines []string) (all []writtenRoute) {
	for _, line := range lines {
		var names, options []string
		for word := range strings.FieldsSeq(line) {
			if word = strings.Trim(word, `"'`); route.IsOption(word) {
				options = append(options, word)
			} else {
				names = append(names, word)
			}
		}
		for _, name := range names {
			host, _, _ := strings.Cut(name, "/")
			all = append(all, writtenRoute{host, strings.TrimSuffix(name[len(host):], "/"), slices.Clone(options)})
		}
	}
	return all
}

func (r writtenRoute) name() string { return r.host + r.path }

// subject returns the route's name in a unit, as a loss has it.
func (r writtenRoute) subject(of unit.Name) string {
	expanded, _ := of.Expand(r.name()) // the file was checked
	if parsed, err := route.Parse(expanded); err == nil {
		return parsed.String()
	}
	return r.name()
}

func (r writtenRoute) String() string {
	return strings.Join(append([]string{r.name()}, r.options...), " ")
}

// option returns the value of an option; empty if the route lacks it.
func (r writtenRoute) option(name string) string {
	for _, word := range r.options {
		if value, is := strings.CutPrefix(word, name+"="); is {
			return value
		}
	}
	return ""
}

// words returns these options of the route, as far as it has them.
func (r writtenRoute) words(names ...string) (words []string) {
	for _, name := range names {
		if value := r.option(name); value != "" {
			words = append(words, name+"="+value)
		}
	}
	return words
}

// coversPath says whether the route would get the requests for a path on its host.
func (r writtenRoute) coversPath(path string) bool { return strings.HasPrefix(path+"/", r.path+"/") }

// serving returns the route that gets the requests for another one; the zero value if there is none.
func serving(routes []writtenRoute, request writtenRoute) (best writtenRoute) {
	for _, r := range routes {
		isLonger := best.host == "" || len(r.path) > len(best.path)
		if strings.EqualFold(r.host, request.host) && r.coversPath(request.path) && isLonger {
			best = r
		}
	}
	return best
}

// droppedGuards finds the access rules that a drop-in has taken back with an empty Route=. The hosts don't
// count, since a separate copy needs its own.
func droppedGuards(t Text) (dropped []api.DroppedGuard) {
	if bytes.Count(t.After, []byte("Route")) < 3 { // the guarded line, the empty one, and the new one
		return nil
	}
	f, err := unit.Parse(string(t.Name), t.After)
	if err != nil {
		return nil // the check of the file reports that
	}
	options, _ := deploy.NewFile(t.Name, "", t.After).Runs().Options(t.Name)
	rules := options.Routing().Rules
	for _, old := range writtenRoutes(settingsOf(f).replaced["Route"]) {
		dropped = append(dropped, Dropped(rules, old.path, old.words("allow", "password", "auth")...)...)
	}
	return dropped
}

// Dropped returns the rules that serve a path without one of these access rules, although they replace a route
// that had them for it. An access rule is NAME=VALUE, and another value counts as the same access rule. Any guard
// stands in for one that is described in other words.
func Dropped(rules []route.Rule, path string, guards ...string) (dropped []api.DroppedGuard) {
	path = strings.TrimSuffix(path, "/")
	for _, r := range rules {
		server, _ := route.Match(rules, route.Route{Host: r.Host, Path: "/" + strings.TrimPrefix(path, "/")})
		isInside := strings.HasPrefix(r.Path, path+"/")
		own := writtenRoute{options: strings.Fields(r.Guards.String())}
		lacking := slices.DeleteFunc(slices.Clone(guards), func(guard string) bool {
			name, _, _ := strings.Cut(guard, "=")
			return own.option(name) != "" || strings.Contains(name, " ") && !r.Guards.IsZero()
		})
		getsRequests := isInside || server.Route == r.Route
		if len(lacking) > 0 && r.Forwards() && getsRequests {
			dropped = append(dropped, api.DroppedGuard{Route: r.Route.String(), Guard: strings.Join(lacking, " ")})
		}
	}
	return dropped
}
