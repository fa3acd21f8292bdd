package placement

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// RuleTogether keeps a unit off machines where a unit that it requires, or that
// requires it, is not and can't come.
const RuleTogether = "together"

// home is a machine that has some of a group.
type home struct {
	m      *machine
	needed int // active members that others require, and that may have data there
	active int // members that do there what they should
	placed int
	since  registry.Revision // of the first that came
}

// unite decides about the units of a group, which is in c.group. They come together where the
// required ones run, else where most of them run. One that runs where it may is not moved for the
// others' sake: those that can't come there wait.
func (c *Cluster) unite() []verdict {
	if len(c.limits) > 0 {
		if verdicts := c.uniteWithinLimits(); verdicts != nil {
			return verdicts
		}
	}
	homes := c.homes()
	if len(homes) == 1 && c.atRest(homes[0]) {
		return c.gather(homes[0].m, "")
	}
	if verdicts := c.decideGroupMove(homes); verdicts != nil {
		return verdicts
	}
	for _, h := range homes {
		if c.takesAll(h.m) == nil {
			return c.holdBack(c.gather(h.m, ""))
		}
		if c.anchors(h) {
			return c.wait(h.m)
		}
	}
	fresh := !slices.ContainsFunc(homes, func(h home) bool { return h.placed > 0 })
	for _, u := range c.group {
		for _, home := range c.dataMachines(u) {
			if fresh && c.takesAll(home) == nil {
				return c.holdBack(c.gather(home, reasonData))
			}
		}
	}
	if to, victim := c.takeOverAll(fresh); to != nil {
		return c.holdBack(c.gather(to, "it takes the place of "+string(victim.name)))
	}
	if to := c.homeFor(); to != nil {
		return c.holdBack(c.gather(to, c.reason(c.lead())+c.search.sparing(to)))
	}
	if to, victim := c.takeOverAll(!fresh); to != nil {
		return c.holdBack(c.gather(to, "it takes the place of "+string(victim.name)))
	}
	if to := c.groupsWayBack(); to != nil {
		return c.holdBack(c.gather(to, reasonData))
	}
	return c.wait(nil)
}

// homes lists the machines that have some of the group, the best first.
func (c *Cluster) homes() []home {
	var homes []home
	at := func(m *machine) *home {
		i := slices.IndexFunc(homes, func(h home) bool { return h.m == m })
		if i < 0 {
			homes = append(homes, home{m: m, since: newest})
			i = len(homes) - 1
		}
		return &homes[i]
	}
	for _, u := range c.group {
		for s := range u.spots() {
			h := at(s.m)
			if s.leaving {
				continue // it may go back there
			}
			h.placed++
			h.active += int(flag(u.active))
			h.since = min(h.since, s.since)
		}
		if u.more != nil && len(u.more.running) > 0 {
			if m := c.machines[u.more.running[0]]; m != nil {
				at(m).active++
			}
		}
	}
	if len(homes) == 1 {
		return homes
	}
	for i := range homes {
		homes[i].needed = c.neededOn(homes[i].m)
	}
	slices.SortFunc(homes, func(a, b home) int {
		return cmp.Or(-cmp.Compare(a.needed, b.needed), -cmp.Compare(a.active, b.active), -cmp.Compare(a.placed, b.placed), cmp.Compare(a.since, b.since), byID(a.m, b.m))
	})
	return homes
}

// neededOn counts the active units of the group on a machine that others of it require.
func (c *Cluster) neededOn(m *machine) int {
	n := 0
	for _, u := range c.group {
		if s := u.on(m); s == nil || s.leaving || !u.active {
			continue
		}
		if slices.ContainsFunc(c.requiring(u, nil), func(by *member) bool { return by != u && slices.Contains(c.group, by) }) {
			n++
		}
	}
	return n
}

// atRest says that the whole group is on one machine, and stays there.
func (c *Cluster) atRest(h home) bool {
	if h.placed != len(c.group) {
		return false
	}
	for _, u := range c.group {
		if hold := c.hold(u, h.m); u.more != nil && u.more.moveTo != "" || hold != stays && hold != waits {
			return false
		}
	}
	return true
}

// anchors says that the rest of the group has to come to a home. Units that run there give way only
// to a replicated volume, whose primary the cluster chooses.
func (c *Cluster) anchors(h home) bool {
	if c.holdsAny(h) {
		return true
	}
	runs := h.active > 0 && h.m.State == Ready && c.keepsAll(h.m)
	return runs && !slices.ContainsFunc(c.group, func(u *member) bool {
		site, bound := c.boundToVolumes(u)
		return bound && c.heldElsewhere(site, h.m)
	})
}

// keepsAll says that those of the group that are on a machine may stay there.
func (c *Cluster) keepsAll(m *machine) bool {
	for _, u := range c.group {
		if s := u.on(m); s != nil && !s.leaving && c.hold(u, m) != stays {
			return false
		}
	}
	return true
}

// takesAll says what keeps the group from being on a machine together, those
// that are there already included; nil when nothing does.
func (c *Cluster) takesAll(m *machine) *problem {
	_, p := c.firstAgainst(m, false)
	return p
}

// takeOverAll is takeOver for the group, if now is the time for it.
func (c *Cluster) takeOverAll(now bool) (*machine, *member) {
	var found *machine
	var victim *member
	if !now || c.victims.empty() {
		return nil, nil
	}
	for _, u := range c.group {
		for _, p := range u.class.victims {
			for slot := range p.matching.all() {
				m := c.bySlot[slot]
				if !m.registered || found != nil && byLoad(found, m) <= 0 || c.victim(u, m) == nil {
					continue
				}
				if _, problem := c.firstAgainst(m, true); problem == nil {
					found, victim = m, c.victim(u, m)
				}
			}
		}
	}
	return found, victim
}

// firstAgainst is takesAll with the unit that the problem is about; nil when it is
// about several. With over, units that some of the group oust count as gone.
func (c *Cluster) firstAgainst(m *machine, over bool) (*member, *problem) {
	var gone amounts
	for _, u := range c.group {
		if over {
			gone.add(c.goneFor(u, m))
		}
	}
	free := m.left(gone)
	for i, u := range c.group {
		var found []problem
		s := u.on(m)
		isPlaced := s != nil && !s.leaving
		mayStay := isPlaced && c.whyLeave(u, m) == ""
		switch {
		case mayStay && m.State == Ready && m.registered:
			found = c.expel(u, m)
		case u.runsOn(m) && m.State == Ready && m.registered:
			found = c.expel(u, m)
		default:
			found = c.refuseBy(&checks{first: true, over: over}, u, m)
		}
		if len(found) > 0 {
			return u, &found[0]
		}
		for _, other := range c.group[:i] {
			if why := exclude(u, other); why != "" {
				return nil, &problem{RuleTogether, why}
			}
		}
		if !free.give(u, m) {
			return nil, &problem{RuleResources, free.shortOf(u, m) + " for " + c.groupText()}
		}
	}
	return nil, nil
}

// heldBy returns the machine where others of u's group run, so that u has to come
// there; nil when it is there, or the whole group may go elsewhere.
func (c *Cluster) heldBy(u *member) *machine {
	for _, h := range c.homes() {
		if s := u.on(h.m); s != nil && !s.leaving {
			return nil
		}
		if c.anchors(h) {
			return h.m
		}
	}
	return nil
}

// exclude says why two units can be on no machine together.
func exclude(a, b *member) string {
	if port, clash := portClash(a, b); clash {
		return fmt.Sprintf("%s and %s both want port %s, and have to be on one machine", b.name, a.name, port)
	}
	if conflict(a, b) || replaces(a, b) || replaces(b, a) {
		return fmt.Sprintf("%s and %s exclude each other, and have to be on one machine", b.name, a.name)
	}
	return ""
}

func (u *member) runsOn(m *machine) bool {
	return u.more != nil && slices.Contains(u.more.running, m.ID)
}

// groupText names the units of the group.
func (c *Cluster) groupText() string {
	text := string(c.group[0].name)
	for i, u := range c.group[1:] {
		switch {
		case i == namesMax-1:
			return fmt.Sprintf("%s and %d more", text, len(c.group)-namesMax)
		case i == len(c.group)-2:
			return text + " and " + string(u.name) + " together"
		}
		text += ", " + string(u.name)
	}
	return text
}

// isCompanion says whether a pattern means another unit of the group being
// decided: that one comes along.
func (c *Cluster) isCompanion(p *pattern, u *member) bool {
	return len(c.group) > 0 && slices.ContainsFunc(c.group, func(other *member) bool { return other != u && p.matches(other.name) })
}

// lead is the member by whose preferences a machine is chosen among those that fit.
func (c *Cluster) lead() *member {
	weight := func(u *member) int {
		o := &u.class.options
		return 4*min(len(o.Prefer)+len(o.Spread), 1) + 2*int(flag(c.isOnOverlay(u))) + int(flag(u.class.needy))
	}
	return slices.MaxFunc(c.group, func(a, b *member) int { return cmp.Compare(weight(a), weight(b)) })
}

// gather brings the group together on a machine. The reason is for those that have
// been nowhere, if nobody is there yet.
func (c *Cluster) gather(to *machine, reason string) []verdict {
	verdicts := make([]verdict, len(c.group))
	var there *member
	var leaves *machine
	for _, u := range c.group {
		if s := u.on(to); there == nil && s != nil && !s.leaving {
			there = u
		}
	}
	for i, u := range c.group {
		v := &verdicts[i]
		v.on = []*machine{to}
		placed := u.placed(nil)
		v.off = slices.DeleteFunc(placed, func(m *machine) bool { return m == to })
		switch s := u.on(to); {
		case s != nil && !s.leaving:
		case len(v.off) > 0:
			from := v.off[0]
			if v.reason = c.leaves(u, from); from.State == Ready {
				if why := c.mustStay(u); why != nil {
					return c.waitFor(why)
				}
				leaves = from
			}
		case there != nil:
			v.reason = "it must be on the same machine as " + string(there.name)
		case s != nil:
			v.reason = "it was there last"
		case u.runsOn(to):
			v.reason = "it runs there already"
		default:
			v.reason = reason
		}
	}
	if leaves != nil {
		if why := c.keptAsLast(leaves, c.group...); why != nil {
			return c.waitFor(why)
		}
	}
	return verdicts
}

// leaves says why u leaves a machine for the one where its group comes together.
func (c *Cluster) leaves(u *member, m *machine) string {
	switch c.hold(u, m) {
	case strands:
		return c.name(m) + " " + m.Why
	case drains:
		return c.name(m) + " " + c.whyLeave(u, m)
	case misfits:
		if m.registered {
			return c.expel(u, m)[0].about(c.name(m))
		}
		return c.name(m) + " " + m.Why
	}
	return "it has to be on one machine with other units: " + c.groupText()
}

// wait leaves all where they are, if they may stay there. Those that are not on
// the machine that holds the group, if one does, are refused by the others.
func (c *Cluster) wait(home *machine) []verdict {
	verdicts := make([]verdict, len(c.group))
	said := groupRefusals{c: c, home: home}
	for i, u := range c.group {
		v := &verdicts[i]
		placed := u.placed(nil)
		if len(placed) == 0 {
			v.refusals = said.of(u)
			continue
		}
		keep := slices.MinFunc(placed, func(a, b *machine) int {
			return cmp.Or(-cmp.Compare(flag(a == home), flag(b == home)), cmp.Compare(c.hold(u, a), c.hold(u, b)), cmp.Compare(u.on(a).since, u.on(b).since), byID(a, b))
		})
		if keep != home {
			v.refusals = said.of(u)
		}
		v.on = []*machine{keep}
		if c.hold(u, keep) == misfits && !(keep.registered && KeepsOld(c.expel(u, keep)[0].rule)) {
			v.on, v.reason = nil, c.leaves(u, keep)
		}
		v.off = slices.DeleteFunc(placed, func(m *machine) bool { return len(v.on) > 0 && m == keep })
	}
	return verdicts
}

// waitFor leaves all where they are for the sake of MinAvailable=.
func (c *Cluster) waitFor(why *stay) []verdict {
	verdicts := make([]verdict, len(c.group))
	for i, u := range c.group {
		here := u.placed(nil)
		if len(here) == 0 {
			here = c.homes()[0].m.alone()
			verdicts[i].refusals = c.kept(u, here, why).refusals
			continue
		}
		verdicts[i] = c.kept(u, here[:1], why)
		verdicts[i].off = here[1:]
	}
	return verdicts
}

func (m *machine) alone() []*machine { return []*machine{m} }

// decideGroupMove grants the request to have a member on some machine to the whole group; nil
// if there is no request, or it can't be granted.
func (c *Cluster) decideGroupMove(homes []home) []verdict {
	for _, u := range c.group {
		if u.more == nil || u.more.moveTo == "" {
			continue
		}
		m := c.machines[u.more.moveTo]
		u.more.declined = nil
		switch i := slices.IndexFunc(homes, func(h home) bool { return c.holdsAny(h) }); {
		case m == nil || !m.registered:
			u.more.declined = []string{"the machine is not registered"}
		case i >= 0:
			u.more.declined = []string{fmt.Sprintf("%s %s, and may still run it", c.name(homes[i].m), homes[i].m.Why)}
		default:
			if p := c.takesAll(m); p != nil {
				u.more.declined = []string{p.detail}
				continue
			}
			return c.gather(m, "it was asked to move to "+c.name(m))
		}
	}
	return nil
}

// homeFor returns the best machine that takes the whole group; nil when none does.
func (c *Cluster) homeFor() *machine {
	lead := c.lead()
	c.ladders(lead) // what they count is up to date now, and can be changed
	placed := lead.placed(nil)
	for _, m := range placed {
		c.scatterAll(lead, *lead.on(m), -1)
	}
	defer func() {
		for _, m := range placed {
			c.scatterAll(lead, *lead.on(m), 1)
		}
	}()
	s := &c.search
	if !s.start(c, lead, nil) {
		return nil
	}
	for _, u := range c.group {
		if k := u.class.mask; k != nil && u != lead {
			s.within(c.fit(k))
		}
		if u != lead && !(s.toData(u) && s.toNetworks(u) && s.toSubjects(u)) {
			return nil
		}
	}
	var best *machine
	left := 0 // its drawback
	s.climb(c.ladders(lead), func(m *machine) bool {
		if c.takesAll(m) != nil {
			return false
		}
		n := 0
		for _, u := range c.group {
			n += c.leftBehind(u, c.Followers(u.name), m)
		}
		n = s.drawback(m, n, c.group...)
		if best == nil || n < left {
			best, left = m, n
		}
		return left == 0
	})
	return best
}
