package placement

import (
	"iter"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// Units that require others can only run on the same machine as those: such a
// group is placed as one. Most names that units require are the machines' own
// units, such as docker.service, and any number of units may name them. So the
// requiring units are only recorded if they are few, or if the required unit is
// known to the cluster.

// tie is a name that units require.
type tie struct {
	to   unit.Name // a template stands for the requiring unit's own instance
	refs int       // by classes
	by   map[*member]bool
	many bool // too many to be kept
	// templates are those of the units that require their own instance, with how
	// many there are of each.
	templates map[unit.Name]int
}

// tiedMax is how many units that require an unknown unit are recorded.
const tiedMax = 1000

// needed are the names that units of a class require.
func (k *class) needed() []unit.Name {
	var names []unit.Name
	for _, t := range k.requires {
		names = append(names, t.to)
	}
	return names
}

// tieOf returns the tie to a name, for one more class.
func (c *Cluster) tieOf(name unit.Name) *tie {
	t := c.ties[name]
	if t == nil {
		t = &tie{to: name}
		c.ties[name] = t
		if name.IsTemplate() {
			c.relative++
		}
	}
	t.refs++
	return t
}

// dropTie gives a tie back.
func (c *Cluster) dropTie(t *tie) {
	if t.refs--; t.refs > 0 {
		return
	}
	delete(c.ties, t.to)
	if t.to.IsTemplate() {
		c.relative--
	}
}

// bind notes that a unit requires another, or takes that back.
func (c *Cluster) bind(u *member, t *tie, by int) {
	if t.to.IsTemplate() {
		if t.templates == nil {
			t.templates = map[unit.Name]int{}
		}
		template := templateOf(u.name)
		if t.templates[template] += by; t.templates[template] == 0 {
			delete(t.templates, template)
		}
		return
	}
	if by < 0 {
		delete(t.by, u)
		return
	}
	if len(t.by) >= tiedMax && !t.many {
		to := c.units.get(t.to)
		t.many = to == nil || !to.known
	}
	if t.many {
		t.by = nil
		return
	}
	if t.by == nil {
		t.by = map[*member]bool{}
	}
	t.by[u] = true
}

// introduce finds those that require a unit which wasn't known until now, if they
// were too many to be kept.
func (c *Cluster) introduce(u *member) {
	t := c.ties[u.name]
	if t == nil || !t.many {
		return
	}
	t.many, t.by = false, map[*member]bool{}
	for other := range c.units.all() {
		if slices.Contains(other.class.requires, t) {
			t.by[other] = true
		}
	}
}

// companions appends the units that u requires, and those that require it, as
// far as they are known. A unit may come twice.
func (c *Cluster) companions(u *member, to []*member) []*member {
	for _, t := range u.class.requires {
		if other := c.units.get(u.name.Companion(t.to)); other != nil && other.known {
			to = append(to, other)
		}
	}
	return c.requiring(u, to)
}

// requiring appends the units that require u.
func (c *Cluster) requiring(u *member, to []*member) []*member {
	if t := c.ties[u.name]; t != nil {
		for other := range t.by {
			to = append(to, other)
		}
	}
	if c.relative == 0 {
		return to
	}
	instance, ok := u.name.Instance()
	if !ok {
		return to
	}
	if t := c.ties[templateOf(u.name)]; t != nil {
		for template := range t.templates {
			if other := c.units.get(template.InstanceOf(instance)); other != nil && slices.Contains(other.class.requires, t) {
				to = append(to, other)
			}
		}
	}
	return to
}

// Group returns the wanted units that have to be on one machine with this one,
// itself included, sorted; nil where it stands alone.
func (c *Cluster) Group(name unit.Name) []unit.Name {
	u := c.units.get(name)
	if u == nil {
		return nil
	}
	var names []unit.Name
	for _, m := range c.groupOf(u) {
		names = append(names, m.name)
	}
	return names
}

// groupOf returns the members of a unit's group, by name; nil when it is alone.
func (c *Cluster) groupOf(u *member) []*member {
	if len(c.ties) == 0 && len(u.class.volumes)+len(u.class.subjects) == 0 {
		return nil
	}
	return c.connected(u, true)
}

// connected returns the units that are tied to u by what they require and, if byVolume is set,
// by volumes that they are about to make; nil when there are none.
func (c *Cluster) connected(u *member, byVolume bool) []*member {
	if !u.joins() {
		return nil
	}
	tied := func(u *member, to []*member) []*member {
		if byVolume && len(u.class.volumes)+len(u.class.subjects) > 0 {
			to = c.pathFounders(u, c.coFounders(u, to))
		}
		return c.companions(u, to)
	}
	var few [8]*member
	next := tied(u, few[:0])
	if !slices.ContainsFunc(next, func(other *member) bool { return other != u && other.joins() }) {
		return nil
	}
	seen := map[*member]bool{u: true}
	group := []*member{u}
	for len(next) > 0 {
		other := next[len(next)-1]
		next = next[:len(next)-1]
		if seen[other] || !other.joins() {
			continue
		}
		seen[other] = true
		group = append(group, other)
		next = tied(other, next)
	}
	slices.SortFunc(group, byName)
	return group
}

// joins says whether a unit can be in a group: it is to be on one machine.
func (u *member) joins() bool { return u.wanted && !u.class.options.Global }

// IsRequired says whether some unit that is wanted for its own sake requires this one,
// directly or through others; and whether one of them is on each machine.
func (c *Cluster) IsRequired(name unit.Name) (required, everywhere bool) {
	if len(c.ties) == 0 || c.IsOverlay(name) {
		return false, false
	}
	seen := map[unit.Name]bool{name: true}
	next := c.requiring(&member{name: name}, nil)
	for len(next) > 0 {
		u := next[len(next)-1]
		next = next[:len(next)-1]
		switch {
		case !u.wanted || seen[u.name]:
			continue
		case !u.drawn:
			required = true
			if u.class.options.Global {
				return true, true
			}
			seen[u.name] = true
			continue
		}
		seen[u.name] = true
		next = c.requiring(u, next)
	}
	return required, false
}

// AnyRequires says whether some unit requires this one.
func (c *Cluster) AnyRequires(name unit.Name) bool {
	t := c.ties[name]
	return t != nil && t.many || len(c.requiring(&member{name: name}, nil)) > 0
}

// IsDrawn says whether a unit is wanted only because others require it.
func (c *Cluster) IsDrawn(name unit.Name) bool {
	u := c.units.get(name)
	return u != nil && u.wanted && u.drawn
}

// Known returns the units that u requires and that SetUnit was called for.
func (c *Cluster) Known(u Unit) []unit.Name {
	var names []unit.Name
	for _, name := range u.Requires {
		if other := c.units.get(u.Name.Companion(name)); other != nil && other.known {
			names = append(names, other.name)
		}
	}
	return names
}

// Unknown returns the units that a wanted unit requires and that SetUnit was not
// called for.
func (c *Cluster) Unknown(name unit.Name) []unit.Name {
	u := c.units.get(name)
	if u == nil || !u.wanted {
		return nil
	}
	var names []unit.Name
	for _, t := range u.class.requires {
		to := name.Companion(t.to)
		if other := c.units.get(to); other == nil || !other.known {
			names = append(names, to)
		}
	}
	return names
}

// AwaitingInstance returns the wanted units that require an unknown instance of a
// template, sorted.
func (c *Cluster) AwaitingInstance(template unit.Name) []unit.Name {
	var found []unit.Name
	add := func(u *member) {
		for _, name := range c.Unknown(u.name) {
			if templateOf(name) == template {
				found = append(found, u.name)
			}
		}
	}
	for to, t := range c.ties {
		switch {
		case to == template:
			for by := range t.templates {
				if f := c.families[opening(string(by))]; f != nil {
					for _, u := range f.members {
						add(u)
					}
				}
			}
		case templateOf(to) == template:
			for u := range t.by {
				add(u)
			}
		}
	}
	slices.Sort(found)
	return slices.Compact(found)
}

// AllRequired yields the known units that others require, whether or not those
// others are wanted. The index must not be changed meanwhile.
func (c *Cluster) AllRequired() iter.Seq[unit.Name] {
	return func(yield func(unit.Name) bool) {
		for to := range c.ties {
			if u := c.units.get(to); u != nil && u.known && !yield(to) {
				return
			}
			if f := c.families[opening(string(to))]; to.IsTemplate() && f != nil {
				for _, u := range f.members {
					if u.known && templateOf(u.name) == to && !yield(u.name) {
						return
					}
				}
			}
		}
	}
}
