package exposure

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/authroute"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Reliance is the kind of the effects of [Reliances].
const Reliance = "reliance"

// TrustedProxyDuty is what allow= needs of a proxy in front. The ingress can't verify it.
const TrustedProxyDuty = "a trusted proxy that passes requests on unchanged lets visitors claim any address; make sure that each sets X-Forwarded-For or sends the PROXY protocol"

// Setting is what [Reliances] must know besides the units.
type Setting struct {
	TrustsProxies bool
	HidesUnits    bool // the lists lack those of other sets
}

// Reliances says what a change does to the services and proxies on which access rules rely.
func Reliances(before, after []Unit, s Setting) (effects []api.RouteEffect) {
	was, is := servicesOf(before), servicesOf(after)
	for _, r := range is.sorted {
		old := was.rules[r.Route]
		add := func(text string) {
			effects = append(effects, api.RouteEffect{Kind: Reliance, Route: r.Route.String(), Text: text})
		}
		if s.TrustsProxies && allowsSome(r) && !allowsSome(old) {
			add(fmt.Sprintf("allow= of %s relies on --trusted-proxy: %s", r.Route, TrustedProxyDuty))
		}
		earlier, now := was.answerTo(old), is.answerTo(r)
		mayBeHidden := s.HidesUnits && now.isUnrouted && earlier.units == ""
		switch {
		case now == earlier, mayBeHidden:
		case now.problem != "":
			add(fmt.Sprintf("%s will refuse everybody, because its auth= can't be asked: %s", r.Route, now.problem))
		case now.doubt != "":
			add(fmt.Sprintf("%s may refuse everybody: %s", r.Route, now.doubt))
		case r.Auth.URL != old.Auth.URL: // the file names the new service
		case now.units == "":
			add(fmt.Sprintf("auth= of %s will ask a server outside the cluster; if that is wrong, keep a route for %s", r.Route, r.Auth.URL))
		default:
			add(fmt.Sprintf("auth= of %s will ask %s, which then decides who passes", r.Route, now.units))
		}
	}
	return effects
}

func allowsSome(r route.Rule) bool { return len(r.Allow) > 0 && !r.AllowsNobody() }

// services finds authentication services.
type services struct {
	table
	sorted []route.Rule
	paths  authroute.Table
	units  map[route.Route][]string // without their instances
}

func servicesOf(units []Unit) services {
	s := services{table: tableOf(units), units: map[route.Route][]string{}}
	s.sorted = slices.SortedFunc(maps.Values(s.rules), func(a, b route.Rule) int {
		return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Path, b.Path))
	})
	s.paths = authroute.TableOf(s.sorted)
	for _, u := range units {
		for _, r := range u.Rules {
			s.units[r.Route] = append(s.units[r.Route], u.Name.Prefix())
		}
	}
	return s
}

// answer is who gets the questions of an auth=. An outside server has no units.
type answer struct {
	units, problem, doubt string
	isUnrouted            bool // the problem is that no unit has the host
}

func (s services) answerTo(r route.Rule) answer {
	if r.Auth.URL == "" {
		return answer{}
	}
	found, err := s.paths.Find(r.Route, r.Auth.URL)
	if err != nil {
		return answer{problem: err.Error(), isUnrouted: errors.Is(err, authroute.ErrUnrouted)}
	}
	names := slices.Compact(slices.Sorted(slices.Values(s.units[found])))
	return answer{units: strings.Join(names, " and "), doubt: authroute.Doubt(found, r.Auth.URL)}
}
