package exposure

import (
	"path"
	"slices"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Rename is a route that a unit gives up while it gets new routes to the same program. The rules have
// the access rules and the confirm= that are in force for them, whichever unit has written those.
type Rename struct {
	From route.Rule
	// To is never empty. A file doesn't say which new route replaces which, so it has all that may.
	To []route.Rule
}

// Renames returns the routes that get another host or path. Both lists must have all units of the hosts
// that the change concerns.
func Renames(before, after []Unit) (all []Rename) {
	was := tableOf(before)
	is := tableOf(after)
	old := map[unit.Name]Unit{}
	for _, u := range before {
		old[u.Name] = u
	}
	for _, u := range after {
		for _, r := range renamesOf(old[u.Name], u) {
			r.From = was.inForce(r.From)
			for i, to := range r.To {
				r.To[i] = is.inForce(to)
			}
			all = append(all, r)
		}
	}
	return all
}

// LostGuards returns the access rules that the first new route lacks; none if some new route has them all.
func (r Rename) LostGuards() route.Guards {
	keeps := func(to route.Rule) bool { return lacking(r.From.Guards, to.Guards).IsZero() }
	if slices.ContainsFunc(r.To, keeps) {
		return route.Guards{}
	}
	return lacking(r.From.Guards, r.To[0].Guards)
}

// LostConfirm is like [Rename.LostGuards], for the options of confirmed writes.
func (r Rename) LostConfirm() string {
	keeps := func(to route.Rule) bool { return route.LostConfirm(r.From, to) == "" }
	if slices.ContainsFunc(r.To, keeps) {
		return ""
	}
	return route.LostConfirm(r.From, r.To[0])
}

// renamesOf compares two versions of a unit. A route is replaced by the new routes that serve its path.
// If there are none, it is replaced by those with a path that no removed route had.
func renamesOf(was, is Unit) (all []Rename) {
	removed := was.forwardsBeyond(is)
	added := is.forwardsBeyond(was)
	for _, from := range removed {
		var samePath, otherPath []route.Rule
		for _, to := range added {
			portHasMoved := !is.forwardsTo(was.portOf(from)) && !was.forwardsTo(is.portOf(to))
			if was.portOf(from) != is.portOf(to) && !portHasMoved {
				continue
			}
			server, _ := route.Match(is.Rules, route.Route{Host: to.Host, Path: from.Path})
			if server.Route == to.Route {
				samePath = append(samePath, to)
			} else if !slices.ContainsFunc(removed, func(r route.Rule) bool { return r.Path == to.Path }) {
				otherPath = append(otherPath, to)
			}
		}
		if len(samePath) > 0 {
			all = append(all, Rename{from, samePath})
		} else if len(otherPath) > 0 {
			all = append(all, Rename{from, otherPath})
		}
	}
	return all
}

// forwardsBeyond returns the rules that lead to the program in this version of a unit, and not in another.
func (u Unit) forwardsBeyond(other Unit) (rules []route.Rule) {
	for _, r := range u.Rules {
		isSame := func(o route.Rule) bool { return o.Route == r.Route && o.Forwards() }
		if r.Forwards() && !slices.ContainsFunc(other.Rules, isSame) {
			rules = append(rules, r)
		}
	}
	return rules
}

func (u Unit) forwardsTo(port uint16) bool {
	return slices.ContainsFunc(u.Rules, func(r route.Rule) bool { return r.Forwards() && u.portOf(r) == port })
}

// inForce gives a rule the access rules of another unit with its route, and the confirm= of a shorter path.
func (t table) inForce(r route.Rule) route.Rule {
	if !isGuarded(r) {
		r.Guards = t.rules[r.Route].Guards
	}
	var above []route.Rule
	for at := r.Route; at.Path != "/"; {
		at.Path = path.Dir(at.Path)
		if rule, has := t.rules[at]; has {
			above = append(above, rule)
		}
	}
	return r.WithInherited(above)
}
