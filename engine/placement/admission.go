package placement

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// The limit of a set is the same on every machine, so it is asked before a machine is chosen.
// This file has the verdicts on units that it doesn't admit; limits.go has the sums.

// limitRefusal is an excess as the refusal of some machines.
func limitRefusal(e *excess, machines []registry.MachineID) []Refusal {
	return []Refusal{{Rule: RuleSetLimit, Detail: e.String(), Machines: machines, passing: e.limit.surplus > 0 && e.unbounded == ""}}
}

// refusedEverywhere is the refusal of all machines because of an excess.
func (c *Cluster) refusedEverywhere(e *excess) []Refusal {
	if c.quiet {
		return []Refusal{{}}
	}
	return limitRefusal(e, c.listOf(problem{rule: RuleSetLimit}, &c.registered))
}

// notAdmitted is the verdict on a unit whose file its limit doesn't admit. Like any version that
// no machine takes, it leaves unless keepVersion keeps the one that runs.
func (c *Cluster) notAdmitted(u *member, e *excess) verdict {
	v := verdict{off: u.placed(nil), refusals: c.refusedEverywhere(e)}
	if len(v.off) > 0 {
		v.reason = e.String()
		v.holds = slices.ContainsFunc(v.off, func(m *machine) bool { return m.registered && c.holds(m, u) })
	}
	if u.more != nil && u.more.moveTo != "" {
		u.more.declined = []string{e.String()}
	}
	return v
}

// uniteWithinLimits decides about a group of which a limit doesn't admit all; nil if it does. The
// units that have their room already go on without the others.
func (c *Cluster) uniteWithinLimits() []verdict {
	e, asking := c.groupExcess(c.group)
	if e == nil {
		return nil
	}
	group, verdicts := c.group, make([]verdict, len(c.group))
	var rest []*member
	anchored := slices.ContainsFunc(asking, func(u *member) bool { return u.copies() > 0 })
	for i, u := range group {
		switch {
		case slices.Contains(asking, u) || u.copies() == 0 && !c.isAdopted(u):
			verdicts[i] = c.notAdmitted(u, e)
		case anchored && u.copies() > 0: // it stays with the version that goes on running
			verdicts[i] = c.keepOnePlace(u, u.placed(nil))
			if c.hold(u, verdicts[i].on[0]) != stays {
				verdicts[i].refusals = c.refusedEverywhere(e)
			}
		default:
			rest = append(rest, u)
		}
	}
	if len(rest) > 0 {
		c.group = rest
		for i, v := range c.unite() {
			verdicts[slices.Index(group, rest[i])] = v
		}
		c.group = group
	}
	return verdicts
}

// limitCopies takes the new copies that its limit doesn't admit out of the verdict on a global unit.
func (c *Cluster) limitCopies(u *member, v verdict) verdict {
	copies := u.copies()
	if e := c.excessOf(u, copies); e != nil && copies > 0 {
		return c.notAdmitted(u, e)
	}
	var refused []registry.MachineID
	before := copies
	v.on = slices.DeleteFunc(v.on, func(m *machine) bool {
		switch s := u.on(m); {
		case s != nil && !s.leaving:
		case u.runsOn(m) || c.excessOf(u, copies+1) == nil:
			copies++
		default:
			refused = append(refused, m.ID)
			return true
		}
		return false
	})
	if len(refused) == 0 {
		return v
	}
	e := c.excessOf(u, copies+uint64(len(refused)))
	admitted := times(u.class.demand()[e.resource], copies-before) // the text is the same at the next decision
	e.used, e.more = e.used+admitted, e.more-min(admitted, e.more)
	v.refusals = limitRefusal(e, refused)
	return v
}

// AdmitOn checks a handler's machine and limit before the caller puts the handler there. It returns the
// refusal; nil if the handler may be there with its present file.
func (c *Cluster) AdmitOn(id registry.MachineID, name unit.Name) []Refusal {
	u := c.units.get(name)
	if u == nil {
		return nil
	}
	if m := c.machines[id]; m != nil && m.refusesAsOutdated(u) {
		return []Refusal{{Rule: RuleOutdated, Detail: m.Outdated, Machines: []registry.MachineID{id}}}
	}
	if len(c.limits) == 0 {
		return nil
	}
	if e := c.excessOn(u, c.machines[id]); e != nil {
		return limitRefusal(e, []registry.MachineID{id})
	}
	c.admit(u)
	return nil
}

// excessOn says why a unit with a copy on each of its machines can't have one on m.
func (c *Cluster) excessOn(u *member, m *machine) *excess {
	copies := c.charges[u.name].copies
	if m != nil {
		if s := u.on(m); s != nil && (!s.leaving || u.handler) {
			return c.excessOf(u, copies)
		}
	}
	return c.excessOf(u, copies+1)
}

// excessAgainst says what a limit has against a unit on a machine, with the group in c.group.
func (c *Cluster) excessAgainst(u *member, m *machine) *excess {
	switch {
	case len(c.limits) == 0:
		return nil
	case u.class.options.Global:
		return c.excessOn(u, m)
	case len(c.group) == 0:
		e, _ := c.groupExcess([]*member{u})
		return e
	}
	if e, asking := c.groupExcess(c.group); u.copies() == 0 || slices.Contains(asking, u) {
		return e
	}
	return nil
}

// limitRemedy returns the change of a limit that would place a pending unit; nil if there is none.
func (c *Cluster) limitRemedy(u *member) *Change {
	if len(c.limits) == 0 {
		return nil
	}
	group := c.groupOf(u)
	if group == nil {
		group = []*member{u}
	}
	e, _ := c.groupExcess(group)
	if u.class.options.Global {
		e = c.excessOf(u, uint64(len(c.everywhereUnlimited(u).on)))
	}
	if e == nil {
		return nil
	}
	most := e.limit.most
	e.limit.most[e.resource] = 0
	helps := c.content(u)
	if e.limit.most = most; !helps {
		return nil
	}
	return e.remedy(u)
}
