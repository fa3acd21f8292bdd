package placement

import (
	"iter"
	"maps"
	"slices"
)

// RuleProgram keeps a unit off machines without its program, while some other machine has it.
//
// If no machine has the program, the rule says nothing: the unit is placed, and fails where its
// operator can read why. The rule never stops a unit, and never leaves a placed one without a place.
const RuleProgram = "program"

// Executables yields the programs that units need of their machines, in no order.
func (c *Cluster) Executables() iter.Seq[string] { return maps.Keys(c.probes.executed) }

// IsOnlyExecuted says whether a subject is needed as a program, and not as a path or device.
func (c *Cluster) IsOnlyExecuted(subject string) bool {
	return c.probes.executed[subject] != nil && c.probes.needed[subject] == nil
}

// needExecutable adds a unit to the users of its program, or takes it out.
func (c *Cluster) needExecutable(u *member, in bool) {
	switch path := u.class.executable.Path; {
	case path == "":
	case in:
		put(c.probes.executed, path, u, true)
	default:
		drop(c.probes.executed, path, u)
	}
}

// executableOn returns the machines to which a unit may go for its program's sake; nil: any. The set
// is not to be changed.
func (c *Cluster) executableOn(u *member) *set {
	need := u.class.executable
	if need.Path == "" {
		return nil
	}
	p := c.probed(need.Path)
	if p == nil || p.present.n == 0 || p.present.n == c.registered.n {
		return nil
	}
	if need.InState && c.bringsState(u) || c.hasServiceAlong(u) {
		return nil
	}
	return &p.present
}

// bringsState says whether a unit's state directories would come with it to another machine.
func (c *Cluster) bringsState(u *member) bool {
	if _, bound := c.boundToVolumes(u); bound {
		return true
	}
	for s := range u.spots() {
		if s.m.State == Ready && c.probed(u.class.executable.Path).present.has(s.m.slot) {
			return true
		}
	}
	return false
}

// hasServiceAlong says whether another service goes where u goes. It might install u's program.
func (c *Cluster) hasServiceAlong(u *member) bool {
	isOtherService := func(other *member) bool {
		return other != nil && other != u && other.name.Type() == "service" && !c.IsOverlay(other.name)
	}
	for _, name := range c.Followers(u.name) {
		if isOtherService(c.units.get(name)) {
			return true
		}
	}
	return slices.ContainsFunc(c.connected(u, false), isOtherService)
}

// hasExecutable says whether m has the program of u.
func (c *Cluster) hasExecutable(k *checks, u *member, m *machine) bool {
	if on := c.executableOn(u); on != nil && !on.has(m.slot) {
		return k.add(RuleProgram, c.lackOfExecutable(u, m.slot))
	}
	return true
}

// keepsExecutable is hasExecutable for a machine that u is about to start on. The unit leaves only
// if the machine has answered, and another one would take it.
func (c *Cluster) keepsExecutable(k *checks, u *member, m *machine) bool {
	on := c.executableOn(u)
	if on == nil || on.has(m.slot) {
		return true
	}
	p := c.probed(u.class.executable.Path)
	if p.unknown.has(m.slot) {
		return true
	}
	for slot := range p.present.all() {
		if len(c.refuse(u, c.bySlot[slot], true)) == 0 {
			return k.add(RuleProgram, c.lackOfExecutable(u, m.slot))
		}
	}
	return true
}

func (c *Cluster) lackOfExecutable(u *member, slot int32) string {
	path := u.class.executable.Path
	p := c.probed(path)
	if p.unknown.has(slot) {
		return "has not reported whether it has the program " + path
	}
	return "lacks the program " + path + ", which is on " + c.namesOf(&p.present)
}

// executable adds the refusals of machines without the unit's program.
func (r *refusals) executable() {
	on := r.c.executableOn(r.u)
	if on == nil {
		return
	}
	lacking := r.ready.clone()
	lacking.minus(on)
	silent := lacking.clone()
	silent.within(&r.c.probed(r.u.class.executable.Path).unknown)
	lacking.minus(&silent)
	for _, alike := range []*set{&lacking, &silent} {
		if alike.n > 0 {
			r.add(RuleProgram, r.c.lackOfExecutable(r.u, alike.first()), alike)
		}
	}
}
