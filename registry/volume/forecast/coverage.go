package forecast

import (
	"cmp"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// survey is the groups of all units, before or after a change.
type survey struct {
	units  map[unit.Name]Unit
	sorted []Unit
	routed []Unit // those with a waiting route; one stands for the instances that are alike
	groups []*group.Group

	coverages map[group.Application]*coverage // by their keys
}

func surveyOf(units []Unit) survey {
	s := survey{units: map[unit.Name]Unit{}, coverages: map[group.Application]*coverage{}}
	s.sorted = slices.SortedFunc(slices.Values(units), func(a, b Unit) int { return cmp.Compare(a.Name, b.Name) })
	var members []group.Member
	var applications []group.Application
	for _, u := range s.sorted {
		s.units[u.Name] = u
		members = append(members, u.Member)
		if u.Confirms() && !s.repeatsLast(u) {
			s.routed = append(s.routed, u)
			applications = append(applications, u.application().Key())
		}
	}
	s.groups = group.Unite(group.Partition(members), slices.Compact(applications), s.setOf)
	return s
}

// repeatsLast says that a unit is an instance with the same routes as the last routed unit.
func (s survey) repeatsLast(u Unit) bool {
	if len(s.routed) == 0 {
		return false
	}
	last := s.routed[len(s.routed)-1]
	isAlike := family(last.Name) == family(u.Name) && last.application().Key() == u.application().Key()
	return isAlike && slices.Equal(last.Options.Routing().Routes, u.Options.Routing().Routes)
}

func (s survey) setOf(name unit.Name) string { return s.units[name].Set }

// Confirms reports whether one of the unit's routes waits for the standbys of its application, if it has any.
func (u Unit) Confirms() bool { return len(u.waiting()) > 0 }

func (u Unit) waiting() []route.Rule { return u.Options.Routing().Waiting(u.ConfirmsByDefault) }

func (u Unit) application() group.Application {
	return group.ApplicationOf(u.Name, u.Set, u.Options.Routing(), u.ConfirmsByDefault)
}

// coverage is the named volumes in and around an application. Its lists of volumes are sorted.
type coverage struct {
	group.Application
	own      []Unit
	networks []unit.Network // of those
	groups   []*group.Group // that answers wait for; with confirm=always, one at most

	needed     []string // answers wait for these
	replicated []string // those, and the others of their datasets
	// The rest are neither covered nor exempt.
	plain   []string // its own, without a standby
	foreign []string // the replicated ones of other applications on its networks

	stores []string // exempt by Quorum=
	known  []string // all for which confirm-except= has a meaning
}

// isIdle says that the routes wait only by default, and have nothing to wait for.
func (c *coverage) isIdle() bool { return c.IsImplied && c.With == "" && len(c.replicated) == 0 }

func (s survey) coverageOf(a group.Application) *coverage {
	if c := s.coverages[a.Key()]; c != nil {
		return c
	}
	c := &coverage{Application: a, own: s.unitsOf(a)}
	s.coverages[a.Key()] = c
	for _, u := range c.own {
		c.networks = append(c.networks, u.Networks...)
		c.plain = slices.Concat(c.plain, u.volumeNames(), u.Kept)
		if a.Always && u.Options.Quorum() != "" {
			c.stores = slices.Concat(c.stores, u.volumeNames(), u.Kept)
		}
	}
	c.networks = sortedSet(c.networks)
	for _, g := range s.groups {
		s.addGroup(c, g)
	}
	c.needed = sortedSet(c.needed)
	c.replicated = sortedSet(c.replicated)
	c.known = sortedSet(slices.Concat(c.plain, c.foreign, c.replicated))
	c.stores = without(within(c.known, c.stores), c.replicated)
	settled := slices.Concat(c.replicated, c.stores)
	c.plain = slices.DeleteFunc(without(sortedSet(c.plain), settled), a.Exempts)
	c.foreign = slices.DeleteFunc(without(sortedSet(c.foreign), settled), a.Exempts)
	return c
}

func (s survey) addGroup(c *coverage, g *group.Group) {
	if needed := c.Needs(g, s.setOf); g.Copies > 1 && len(needed) > 0 {
		c.groups = append(c.groups, g)
		c.needed = append(c.needed, needed...)
		c.replicated = append(c.replicated, g.Volumes...)
	}
	isInReach := func(m group.Member) bool { return len(within(s.units[m.Name].Networks, c.networks)) > 0 }
	for _, part := range g.Parts() {
		for _, m := range c.Own(part, s.setOf) { // a .volume file may be in another set
			c.plain = append(c.plain, part.VolumesOf(m.Name)...)
		}
		if g.Copies > 1 && slices.ContainsFunc(part.Members, isInReach) {
			c.foreign = append(c.foreign, part.Volumes...)
		}
	}
	for _, volume := range g.Volumes {
		if c.Always && g.IsOfStore(volume) {
			c.stores = append(c.stores, volume)
		}
	}
}

// unitsOf returns the units of an application, with the global ones, which are in no group.
func (s survey) unitsOf(a group.Application) (own []Unit) {
	isTied := map[unit.Name]bool{a.Unit: true}
	for _, g := range s.groups {
		for _, part := range g.Parts() {
			for _, m := range a.Own(part, s.setOf) {
				isTied[m.Name] = true
			}
		}
	}
	for _, u := range s.sorted {
		if isTied[u.Name] || a.Set != "" && u.Set == a.Set {
			own = append(own, u)
		}
	}
	return own
}

func (u Unit) volumeNames() (names []string) {
	for _, written := range u.Volumes {
		name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
		names = append(names, name)
	}
	return names
}

// patternsFor returns volumes as confirm-except= should name them: those of instances with a
// wildcard, so that the list still holds after a scale.
func (c *coverage) patternsFor(volumes []string) []string {
	patterns := slices.Clone(volumes)
	anyInstance := strings.NewReplacer("%i", "*", "%I", "*")
	for _, u := range c.own {
		for n, name := range u.volumeNames() {
			pattern, _ := u.Name.Expand(anyInstance.Replace(u.Volumes[n]))
			isTooWide := len(matching(pattern, without(c.known, volumes))) > 0
			if i := slices.Index(volumes, name); i >= 0 && !isTooWide {
				patterns[i] = pattern
			}
		}
	}
	return sortedSet(patterns)
}

func sortedSet[T cmp.Ordered](list []T) []T {
	return slices.Compact(slices.Sorted(slices.Values(list)))
}

func without[T comparable](list, some []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return slices.Contains(some, item) })
}

func within[T comparable](list, some []T) []T { return without(list, without(list, some)) }
