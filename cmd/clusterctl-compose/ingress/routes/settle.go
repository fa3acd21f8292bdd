package routes

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Settle adds the access rules and the obstacles that wishes are to each other. hold gives a reason to
// keep back a wish that could be published, or "".
func Settle(wishes []Wish, hold func(Wish) (why, fix string)) []Wish {
	wishes = withoutPlainTwins(wishes)
	addLoginPorts(wishes)
	inherit(wishes, Wish.outranks)
	inherit(wishes, func(w, other Wish) bool { return w.Route == other.Route })
	blockSecondBackends(wishes)
	for i, w := range wishes {
		if w.Obstacle == "" {
			wishes[i].Obstacle, wishes[i].Fix = hold(w)
			wishes[i].Held = wishes[i].Obstacle != ""
		}
	}
	withheld := those(wishes, func(w Wish) bool { return w.Obstacle != "" && (!w.Held || w.IsGuarded()) })
	for changed := true; changed; { // each round publishes fewer
		withheld, changed = withhold(wishes, withheld)
	}
	for i, w := range wishes {
		if w.Obstacle == "" && w.login.service != "" {
			wishes[i].Auth.URL = w.login.url(w.Route, wishes)
		}
	}
	return wishes
}

func those(wishes []Wish, are func(Wish) bool) []Wish {
	return slices.DeleteFunc(slices.Clone(wishes), func(w Wish) bool { return !are(w) })
}

// withoutPlainTwins leaves out the wishes for plain HTTP that the ingress's own redirect replaces.
func withoutPlainTwins(wishes []Wish) []Wish {
	routes, hosts := map[route.Route]bool{}, map[route.Host]bool{}
	for _, w := range those(wishes, func(w Wish) bool { return w.secure }) {
		routes[w.Route], hosts[w.Route.Host] = true, true
	}
	return those(wishes, func(w Wish) bool {
		mayRedirect := (w.Declared || w.upgrades) && !w.IsGuarded()
		isReplaced := routes[w.Route] || mayRedirect && hosts[w.Route.Host]
		return !w.plainOnly || w.Obstacle != "" || !isReplaced
	})
}

// covers says whether the ingress would give a route the requests of a longer one.
func covers(r, longer route.Route) bool {
	return r.Host == longer.Host && (r.Path == "/" || strings.HasPrefix(longer.Path+"/", r.Path+"/"))
}

// matches says whether the proxy's rule for w matches the requests of a route.
func (w Wish) matches(r route.Route) bool {
	inPath := covers(route.Route{Host: r.Host, Path: w.Route.Path}, r) || w.loose && strings.HasPrefix(r.Path, w.Route.Path)
	return w.Route.Host.Includes(r.Host) && inPath
}

// outranks says that the proxy may give w the HTTPS requests of another wish. The ingress always
// prefers the longer path.
func (w Wish) outranks(other Wish) bool {
	if w.plainOnly && other.secure || !w.matches(other.Route) {
		return false
	}
	return w.priority >= other.priority || other.plainOnly && !w.plainOnly
}

// inherit gives each wish the options of those that rule it.
func inherit(wishes []Wish, rules func(ruler, w Wish) bool) {
	for _, ruler := range those(wishes, func(w Wish) bool { return w.IsGuarded() || w.Redirect != "" || w.ClusterCertificate }) {
		for i, w := range wishes {
			if ruler.Obstacle+w.Obstacle != "" || !rules(ruler, w) {
				continue
			}
			if w.lacksGuardOf(ruler) {
				w = w.noting(w.Key, fmt.Sprintf("%s also gets the access rules of %s of %s, which matches the same requests; to avoid that, give it a longer path and a higher priority", w.Name(), ruler.Key, ruler.Service))
			}
			wishes[i] = w.and(w.Key, ruler)
		}
	}
}

// blockSecondBackends finds the routes that a service has twice, to different ports.
func blockSecondBackends(wishes []Wish) {
	first := map[string]Wish{}
	for i, w := range wishes {
		name := w.Service + " " + w.Route.String()
		switch other, twice := first[name]; {
		case w.Obstacle != "":
		case w.Redirect != "":
			wishes[i].Port, wishes[i].HTTPS = 0, false
			wishes[i].Sticky = false
		case !twice:
			first[name] = w
		case other.Port != w.Port, other.HTTPS != w.HTTPS:
			wishes[i] = w.blockedUntil(w.Key, other.Key+" leads the same route to another port or protocol", "keep one of them")
		case other.Sticky != w.Sticky:
			wishes[i] = w.blockedUntil(w.Key, other.Key+" has the same route, and only one of them is sticky", "keep one of them")
		}
	}
}

// withhold blocks the wishes that can't be published without the withheld ones, and returns the
// guarded ones among them. A route that is not published may guard a part of another one, as
// /admin does of its site.
func withhold(wishes, withheld []Wish) (guarded []Wish, changed bool) {
	loose := those(wishes, func(w Wish) bool { return w.Obstacle == "" && w.loose && w.IsGuarded() })
	for i, w := range wishes {
		if w.Obstacle != "" {
			continue
		}
		if at := slices.IndexFunc(withheld, w.isGuardedBy); at >= 0 {
			w = w.blockedBy(withheld[at])
		} else if at := slices.IndexFunc(loose, w.opensPartOf); at >= 0 {
			w = w.blockedUntil(w.Key, fmt.Sprintf("it would serve paths such as %s-old, which %s of %s protects", loose[at].Route.Path, loose[at].Key, loose[at].Service),
				loose[at].slashAdvice()+w.publishAdvice())
		} else if w.login.service != "" && w.login.url(w.Route, wishes) == "" {
			w = w.login.block(w)
		} else {
			continue
		}
		if wishes[i], changed = w, true; w.IsGuarded() || w.Redirect != "" {
			guarded = append(guarded, w)
		}
	}
	return guarded, changed
}

// blockedBy also names the obstacles that w would meet once the other wish is published.
func (w Wish) blockedBy(other Wish) Wish {
	name, fix := other.Key, "see the warning for that route"
	if other.Route != w.Route && covers(w.Route, other.Route) {
		name = other.Route.String()
		if other.loose {
			fix += "; " + other.slashAdvice()
		}
		fix += w.publishAdvice()
	}
	return w.blockedUntil(w.Key, fmt.Sprintf("it may get the requests for %s of %s, which is not published", name, other.Service), fix)
}

func (w Wish) slashAdvice() string {
	return fmt.Sprintf("if only %s and the paths below it need the access rule, write %[1]s/ there", w.Route.Path)
}

// publishAdvice is for a public route beside an access rule, which a deployed service gets only on request.
func (w Wish) publishAdvice() string {
	if w.IsGuarded() {
		return ""
	}
	return "; once " + w.Service + " is deployed, it also needs x-cluster: {Publish: true}"
}

// opensPartOf says that w gets the paths that only begin like those of a guarded wish.
func (w Wish) opensPartOf(loose Wish) bool {
	isShorter := w.Route != loose.Route && covers(w.Route, loose.Route)
	return isShorter && w.Redirect == "" && w.lacksGuardOf(loose)
}

func (w Wish) isGuardedBy(other Wish) bool {
	sameBackend := other.Service == w.Service && other.Port == w.Port && !other.foreign
	switch {
	case other.plainOnly && w.secure: // most often it only redirects
		return false
	case other.exception && sameBackend:
		return false
	case other.Route.Host == "":
		return other.Service == w.Service || other.foreign
	}
	return w.sharesHost(other)
}

func (w Wish) sharesHost(other Wish) bool {
	return w.Route.Host.Includes(other.Route.Host) || other.Route.Host.Includes(w.Route.Host)
}
