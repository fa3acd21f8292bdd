package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Voluntary moves: a drain, and an operator's request. They leave as many instances
// of a template active as MinAvailable= says, and wait until a moved one is
// active again. A dead machine, and a rule that says no, don't wait.

// instanceCount is how many instances of a template are to run, and how many do.
type instanceCount struct{ launched, active int }

// instanceCountOf counts the instances of u's template. It is counted once, then kept up to date.
func (c *Cluster) instanceCountOf(u *member) *instanceCount {
	f, typ := u.family, u.name.Type()
	if s := f.stocks[typ]; s != nil {
		return s
	}
	s := &instanceCount{}
	for _, other := range f.members {
		if other.name.Type() == typ {
			s.count(other, 1)
		}
	}
	if f.stocks == nil {
		f.stocks = map[string]*instanceCount{}
	}
	f.stocks[typ] = s
	return s
}

// Instances says how many instances of a unit's template are to run, and how many
// do, the unit included. The unit must be an instance.
func (c *Cluster) Instances(name unit.Name) (launched, active int) {
	u := c.units.get(name)
	if u == nil {
		return 0, 0
	}
	s := c.instanceCountOf(u)
	return s.launched, s.active
}

func (s *instanceCount) count(u *member, by int) {
	if u.launched {
		s.launched += by
	}
	if u.launched && u.active {
		s.active += by
	}
}

// serve notes whether a unit is to run, and whether it does.
func (u *member) serve(launched, active bool) {
	if u.launched == launched && u.active == active {
		return
	}
	var s *instanceCount
	if len(u.family.stocks) > 0 {
		s = u.family.stocks[u.name.Type()]
	}
	if s != nil {
		s.count(u, -1)
	}
	u.launched, u.active = launched, active
	if s != nil {
		s.count(u, 1)
	}
}

// mustStay says why u may not be moved just now; nil when it may.
func (c *Cluster) mustStay(u *member) *stay {
	least := u.class.options.MinAvailable
	if !least.IsSet() || !u.launched || !u.active && !c.resting {
		return nil
	}
	return c.short(u, 1)
}

// Needed says which unit may not stop now, if all of the given units stopped together,
// and whether that won't change by itself; empty when all may.
func (c *Cluster) Needed(names []unit.Name) (why string, final bool) {
	together := map[*instanceCount]int{}
	for _, name := range names {
		u := c.units.get(name)
		if u == nil || !u.class.options.MinAvailable.IsSet() || !u.launched || !u.active {
			continue
		}
		s := c.instanceCountOf(u)
		together[s]++
		if p := c.short(u, together[s]); p != nil {
			return fmt.Sprintf("%s can't stop: %s", u.name, p.detail), p.rule == RuleTooFew
		}
	}
	all := stop{inPlace: true}
	for _, name := range names {
		if u := c.units.get(name); u != nil {
			all.units = append(all.units, u)
		}
	}
	if p := c.lastOf(all); p != nil {
		return p.detail, false
	}
	return "", false
}

// short says why u may not stop along with others of its template; together is how many
// would stop; nil when it may.
func (c *Cluster) short(u *member, together int) *stay {
	least := u.class.options.MinAvailable
	s := c.instanceCountOf(u)
	need, template := least.Of(s.launched), templateOf(u.name)
	switch {
	case s.launched-together < need:
		fix := fmt.Sprintf("one more is needed: clusterctl scale %s %d", template, s.launched+1)
		if least.Of(s.launched+1) > s.launched {
			fix = "lower MinAvailable="
		}
		return &stay{rule: RuleTooFew, detail: fmt.Sprintf("MinAvailable=%v keeps it, and %d of %s should run: %s", least, s.launched, template, fix)}
	case !c.resting && s.active-together < need:
		return &stay{rule: RuleMinAvailable, detail: fmt.Sprintf("MinAvailable=%v keeps it for now: %d of %d of %s are active", least, s.active, s.launched, template)}
	}
	return nil
}

func templateOf(name unit.Name) unit.Name {
	template, _ := name.Template()
	return template
}

// kept is the verdict on a unit that MinAvailable= keeps where it is.
func (c *Cluster) kept(u *member, here []*machine, why *stay) verdict {
	refusal := Refusal{Rule: why.rule, Detail: why.detail, KeepsLast: why.isLast}
	refusal.Machines = []registry.MachineID{here[0].ID}
	return verdict{on: here, refusals: []Refusal{refusal}}
}

// Declined says why a unit's requested move is declined, as Plan found when it decided the
// unit last; empty when it is granted, or waits for MinAvailable=.
func (c *Cluster) Declined(name unit.Name) []string {
	if u := c.units.get(name); u != nil && u.more != nil && u.more.moveTo != "" {
		return u.more.declined
	}
	return nil
}

// decideMove decides about a unit that an operator wants on another machine. Where it
// can't be there, that is declined, with the reasons, and the unit is decided
// like any other.
func (c *Cluster) decideMove(u *member, placed []*machine) (v verdict, granted bool) {
	m := c.machines[u.more.moveTo]
	u.more.declined = nil
	switch {
	case m == nil || !m.registered:
		u.more.declined = []string{"the machine is not registered"}
	case len(placed) == 1 && placed[0] == m:
		return v, false
	case len(placed) == 1 && c.holds(placed[0], u):
		u.more.declined = []string{fmt.Sprintf("%s %s, and may still run it", c.name(placed[0]), placed[0].Why)}
	default:
		for _, p := range c.refuse(u, m, false) {
			u.more.declined = append(u.more.declined, p.detail)
		}
	}
	if len(u.more.declined) > 0 {
		return v, false
	}
	if len(placed) == 1 && placed[0].State == Ready {
		if why := cmp.Or(c.mustStay(u), c.keptAsLast(placed[0], u)); why != nil {
			return c.kept(u, placed, why), true
		}
	}
	off := slices.DeleteFunc(slices.Clone(placed), func(p *machine) bool { return p == m })
	return verdict{on: c.just(m), off: off, reason: "it was asked to move to " + c.name(m)}, true
}
