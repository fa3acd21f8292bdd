package group

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// Application says which data the answers of a routed unit wait for: that of its set, or of its own
// group if it has no set, with the changes of confirm-with= and confirm-except=. It is comparable.
//
// All routes of a unit wait for the same volumes. Where their options differ, the strictest counts.
type Application struct {
	Unit      unit.Name
	Set       string
	Always    bool          // a route has confirm=always, or acts so by default
	IsImplied bool          // Always is only the default
	With      route.Volumes // of all its routes

	except string // the confirm-except= of each waiting route that has options, with spaces between them
}

// SetOf returns a unit's set; empty if it has none.
type SetOf func(unit.Name) string

// ApplicationOf reads the routes of a unit. byDefault is as in [unit.Routing.Waiting].
func ApplicationOf(name unit.Name, set string, routing unit.Routing, byDefault bool) Application {
	var with, except []string
	waiting := routing.Waiting(byDefault)
	always := routing.ConfirmsAlways()
	isImplied := !always && slices.ContainsFunc(waiting, route.Rule.ImpliesConfirm)
	for _, r := range waiting {
		if r.HasConfirmOption() {
			with = append(with, r.ConfirmWith.Names()...)
			except = append(except, string(r.ConfirmExcept))
		}
	}
	return Application{
		Unit:      name,
		Set:       set,
		Always:    always || isImplied,
		IsImplied: isImplied,
		With:      route.Volumes(strings.Join(sortedSet(with), ",")),
		except:    strings.Join(sortedSet(except), " "),
	}
}

// Key is equal for the units of a set that wait for the same data, such as the instances of a template.
func (a Application) Key() Application {
	if a.Set != "" {
		a.Unit = ""
	}
	return a
}

// Adds reports whether confirm-with= names a volume.
func (a Application) Adds(volume string) bool { return slices.Contains(a.With.Names(), volume) }

// Exempts reports whether every waiting route with options has a volume in its confirm-except=.
func (a Application) Exempts(volume string) bool {
	for list := range strings.SplitSeq(a.except, " ") {
		if !Matches(route.Volumes(list), volume) {
			return false
		}
	}
	return !a.Adds(volume)
}

// Matches reports whether a value of confirm-except= has a volume. Its names may have wildcards.
func Matches(except route.Volumes, volume string) bool {
	return slices.ContainsFunc(except.Names(), func(pattern string) bool {
		matches, _ := path.Match(pattern, volume) // the plan warns of a pattern that matches nothing
		return matches
	})
}

// Own returns the members of a group that belong to the application.
func (a Application) Own(g *Group, setOf SetOf) (own []Member) {
	for _, m := range g.Members {
		if a.Set == "" && m.Name == a.Unit {
			return g.Members
		}
		if a.Set != "" && setOf(m.Name) == a.Set {
			own = append(own, m)
		}
	}
	return own
}

// Needs returns the volumes of a group that answers wait for if they have a standby.
func (a Application) Needs(g *Group, setOf SetOf) (volumes []string) {
	for _, part := range g.Parts() {
		for _, m := range a.Own(part, setOf) {
			volumes = append(volumes, part.uses[m.Name]...)
		}
	}
	volumes = slices.DeleteFunc(volumes, func(volume string) bool {
		return a.Exempts(volume) || a.Always && g.IsOfStore(volume)
	})
	for _, volume := range a.With.Names() {
		if slices.Contains(g.Volumes, volume) {
			volumes = append(volumes, volume)
		}
	}
	return sortedSet(volumes)
}

// IsOfStore reports whether a unit with Quorum= uses a volume. Such a store replicates itself.
func (g *Group) IsOfStore(volume string) bool {
	return slices.ContainsFunc(g.Users(volume), func(m Member) bool { return m.Options.Quorum() != "" })
}

// Unites reports whether a group belongs into the application's one dataset. A volume of
// confirm-with= stays there when its own set takes Copies= out, and so keeps its standby.
func (a Application) Unites(g *Group, setOf SetOf) bool {
	return a.Always && slices.ContainsFunc(g.Parts(), func(part *Group) bool {
		return slices.ContainsFunc(part.Volumes, a.Adds) || part.Copies > 1 && len(a.Needs(part, setOf)) > 0
	})
}

// Unite makes one group of the replicated groups of each application with confirm=always.
//
// An unconfirmed write can pass from one volume into another. If a failover took only one of them
// back, a retry could find its idempotency key without its order, and be confirmed.
func Unite(groups []*Group, applications []Application, setOf SetOf) []*Group {
	for _, a := range applications {
		var others, parts []*Group
		var members []Member
		for _, g := range groups {
			if a.Unites(g, setOf) {
				parts = append(parts, g.Parts()...)
				members = append(members, g.Members...)
			} else {
				others = append(others, g)
			}
		}
		if len(parts) > 0 {
			slices.SortFunc(parts, func(a, b *Group) int { return slices.Compare(a.Volumes, b.Volumes) })
			united := Of(members)
			united.parts = parts
			groups = append(others, united)
		}
	}
	return groups
}

// IsUnited reports whether the group has the data of an application with confirm=always. It may be nil.
func (g *Group) IsUnited() bool { return g != nil && len(g.parts) > 0 }

// Parts returns the groups that the units would form without confirm=always.
func (g *Group) Parts() []*Group {
	if g.IsUnited() {
		return g.parts
	}
	return []*Group{g}
}
