package placement

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Decision says where one unit is to be.
type Decision struct {
	Unit unit.Name
	// On are the machines it is to be on, sorted; one at most unless it is global.
	On []registry.MachineID
	// Off are those it is on and has to leave, sorted.
	Off []registry.MachineID
	// Reason says in words why it changes place; empty when it stays.
	Reason string
	// Refusals say why it is nowhere, or why it can't move as it should.
	Refusals []Refusal
	// Unplaceable says that no machine takes its new version, and that it stays On its machines
	// with the version that it has.
	Unplaceable bool
}

// Plan decides where units are to be, and takes them as placed there. Units
// that must be on another's machine are decided after that one; when it
// moves, they are decided too, though they were not asked for. Names that are
// not known to the cluster are left out, and so are overlay networks: see Follow.
func (c *Cluster) Plan(names []unit.Name) []Decision {
	c.settle()
	c.pass++
	p := planning{cluster: c, queue: c.inOrder(names), was: map[*member]before{}}
	p.decisions = make([]Decision, 0, len(p.queue))
	for i := 0; i < len(p.queue) && !c.trial.gaveUp(i); i++ {
		p.decide(p.queue[i])
	}
	return p.decisions
}

// Sort returns units in the order in which Plan decides them, for callers that
// decide many units in parts. Those that are not known come last.
func (c *Cluster) Sort(names []unit.Name) []unit.Name {
	sorted := make([]unit.Name, 0, len(names))
	for _, u := range c.inOrder(names) {
		sorted = append(sorted, u.name)
	}
	if len(sorted) < len(names) {
		for _, name := range names {
			if u := c.units.get(name); u == nil || !u.known {
				sorted = append(sorted, name)
			}
		}
	}
	return sorted
}

// inOrder returns units by rank, then name, but each after those that its MachineOf= names.
func (c *Cluster) inOrder(names []unit.Name) []*member {
	if !slices.IsSorted(names) {
		names = slices.Sorted(slices.Values(names))
	}
	sorted := make([]*member, 0, len(names))
	follow := false
	for _, name := range names {
		if u := c.units.get(name); u != nil && u.known {
			sorted = append(sorted, u)
			follow = follow || len(u.class.peers) > 0 || u.class.options.Global && len(u.class.requires) > 0
		}
	}
	if !slices.IsSortedFunc(sorted, byRank) {
		slices.SortStableFunc(sorted, byRank)
	}
	if !follow {
		return sorted
	}
	asked := make(map[*member]bool, len(sorted))
	for _, u := range sorted {
		asked[u] = true
	}
	ordered := make([]*member, 0, len(sorted))
	var visit func(u *member)
	visit = func(u *member) {
		if u == nil || !asked[u] {
			return
		}
		asked[u] = false
		for _, peer := range u.class.peers {
			visit(c.units.get(unit.Name(peer.text)))
		}
		for _, t := range u.class.requires {
			if u.class.options.Global {
				visit(c.units.get(u.name.Companion(t.to)))
			}
		}
		ordered = append(ordered, u)
	}
	var late []*member // those that follow patterns, after all others
	for _, u := range sorted {
		if slices.ContainsFunc(u.class.peers, func(p *pattern) bool { return isGlob(p.text) }) {
			late = append(late, u)
			continue
		}
		visit(u)
	}
	for _, u := range late {
		visit(u)
	}
	return ordered
}

// byRank puts units that replace others first, so that their victims are placed
// only once, then those with the higher Priority=.
func byRank(a, b *member) int {
	return cmp.Or(cmp.Compare(flag(len(b.class.victims) > 0), flag(len(a.class.victims) > 0)),
		cmp.Compare(b.class.options.Priority, a.class.options.Priority))
}

type planning struct {
	cluster   *Cluster
	queue     []*member
	decisions []Decision
	before    []*machine           // memory for the machines that the current unit is on
	ids       []registry.MachineID // memory for On and Off
	was       map[*member]before   // where units were; only where some replace others
}

// verdict is a decision in progress.
type verdict struct {
	on, off  []*machine
	reason   string
	refusals []Refusal
	// holds says that it must not leave for a version that isn't admitted: its machine may still run it.
	holds bool
}

func (p *planning) decide(u *member) {
	c := p.cluster
	if u.decided == c.pass || !u.known || c.IsOverlay(u.name) {
		return
	}
	if group := c.groupOf(u); group != nil {
		p.decideGroup(group)
		return
	}
	p.begin(u)
	var v verdict
	p.before = u.placed(p.before[:0])
	switch {
	case !u.wanted:
		v.off = p.before
	case u.class.options.Global:
		v = c.everywhere(u)
	default:
		v = c.somewhere(u, p.before)
	}
	p.conclude(u, v)
}

// decideGroup decides about units that have to be on one machine. Where another took
// the machine of one of them, all are decided again.
func (p *planning) decideGroup(group []*member) {
	c := p.cluster
	replaced := slices.ContainsFunc(group, c.isVictim)
	for _, u := range group {
		if was, ok := p.was[u]; ok && u.decided == c.pass {
			p.takeBack(u, was)
		}
		if p.begin(u); replaced {
			if _, ok := p.was[u]; !ok {
				p.was[u] = before{places: c.Places(u.name)}
			}
		}
	}
	c.group = group
	verdicts := c.unite()
	c.group = nil
	for i, u := range group {
		p.before = u.placed(p.before[:0])
		p.conclude(u, verdicts[i])
	}
}

// begin notes what a unit is before it is decided.
func (p *planning) begin(u *member) {
	c := p.cluster
	u.decided = c.pass
	if c.trial != nil {
		c.trial.touch(u)
	}
	if _, ok := p.was[u]; !ok && c.isVictim(u) {
		p.was[u] = before{places: c.Places(u.name)}
	}
}

// conclude turns a verdict into a decision, and applies it to the index. The unit
// was on p.before.
func (p *planning) conclude(u *member, v verdict) {
	c := p.cluster
	kept := (u.updating || v.holds) && c.keepVersion(u, &v)
	if v.reason != "" && c.mayHaveData(u) {
		left := c.leftDirectories(u, v.on)
		for _, d := range left {
			v.reason += "; it leaves its data behind in " + d.Path + " on " + d.Hostname
		}
		c.trial.noteLeft(u.name, left)
	}
	c.applyVerdict(u, v)
	if len(c.limits) > 0 && !kept && len(v.on) > 0 {
		c.admit(u)
	}
	c.park(u, u.wanted && (len(v.on) == 0 || len(v.refusals) > 0 || v.on[0].whyShed(u) != "" || // a unit adopted on a drained machine has to move
		u.class.options.Global && len(v.on) < c.registered.n))
	p.decisions = append(p.decisions, Decision{
		Unit: u.name, On: p.list(v.on), Off: p.list(v.off), Reason: v.reason, Refusals: v.refusals, Unplaceable: kept,
	})
	if !slices.Equal(p.before, v.on) {
		for _, name := range c.Followers(u.name) {
			p.queue = append(p.queue, c.units.get(name))
		}
	}
	if len(u.class.victims) > 0 {
		p.again(u, v.on)
	}
}

// list returns machines' ids. They share memory with those of other decisions,
// which saves an allocation for each.
func (p *planning) list(machines []*machine) []registry.MachineID {
	if len(machines) == 0 {
		return nil
	}
	if len(machines) > cap(p.ids)-len(p.ids) {
		p.ids = make([]registry.MachineID, 0, max(len(machines), min(len(p.queue), 1024)))
	}
	first := len(p.ids)
	for _, m := range machines {
		p.ids = append(p.ids, m.ID)
	}
	return p.ids[first:len(p.ids):len(p.ids)]
}

// applyVerdict applies a decision to the index.
func (c *Cluster) applyVerdict(u *member, v verdict) {
	for _, m := range v.off {
		c.put(m, u, Place{Since: u.on(m).since, Leaving: true})
		u.serve(u.launched, false)
	}
	for _, m := range v.on {
		if s := u.on(m); s == nil || s.leaving {
			c.put(m, u, Place{Since: newest})
		}
	}
}

// newest is after every revision.
const newest = registry.Revision(1<<63 - 1)

// everywhere decides about a global unit.
func (c *Cluster) everywhere(u *member) verdict {
	v := c.everywhereUnlimited(u)
	if c.IsLimited(u.class.set) {
		return c.limitCopies(u, v)
	}
	return v
}

func (c *Cluster) everywhereUnlimited(u *member) verdict {
	var v verdict
	for s := range u.spots() {
		if !s.leaving && !s.m.registered {
			v.off = append(v.off, s.m)
		}
	}
	for slot := range c.registered.all() {
		m := c.bySlot[slot]
		s := u.on(m)
		here := s != nil && !s.leaving
		var problems []problem
		switch {
		case here && m.State == Ready:
			problems = c.expel(u, m)
		case !here:
			problems = c.refuse(u, m, true)
		}
		switch {
		case len(problems) == 0 || here && KeepsOld(problems[0].rule):
			v.on = append(v.on, m)
		case here:
			v.off = append(v.off, m)
		}
	}
	slices.SortFunc(v.off, byID)
	if len(v.on) == 0 {
		v.refusals = c.refusals(u)
	}
	return v
}

// somewhere decides about a unit that is to be on one machine.
func (c *Cluster) somewhere(u *member, placed []*machine) verdict {
	if len(c.limits) > 0 && !c.isAdopted(u) {
		if e := c.excessOf(u, 1); e != nil {
			return c.notAdmitted(u, e)
		}
	}
	if u.more != nil && u.more.moveTo != "" {
		if v, granted := c.decideMove(u, placed); granted {
			return v
		}
	}
	return c.decideUnrequested(u, placed)
}

func (c *Cluster) decideUnrequested(u *member, placed []*machine) verdict {
	switch len(placed) {
	case 0:
		return c.fresh(u)
	case 1:
		return c.keepOrMove(u, placed)
	}
	one := c.keepOnePlace(u, placed)
	v := c.keepOrMove(u, one.on)
	v.off = append(v.off, one.off...)
	slices.SortFunc(v.off, byID)
	return v
}

// keepOnePlace leaves a unit on the machine that holds it most firmly, and takes it off all others.
// It can have several, for example if it was global before.
func (c *Cluster) keepOnePlace(u *member, placed []*machine) verdict {
	if len(placed) <= 1 {
		return verdict{on: placed}
	}
	keep := slices.MinFunc(placed, func(a, b *machine) int {
		return cmp.Or(cmp.Compare(c.hold(u, a), c.hold(u, b)),
			cmp.Compare(u.on(a).since, u.on(b).since), byID(a, b))
	})
	return verdict{on: keep.alone(), off: slices.DeleteFunc(slices.Clone(placed), func(m *machine) bool { return m == keep })}
}

// How firmly a unit is held by a place it has, firmest first.
const (
	stays   = iota
	waits   // its machine is held
	drains  // it fits, its machine is being drained or its address is unreachable there
	strands // its machine is lost
	misfits // a rule says no
)

func (c *Cluster) hold(u *member, m *machine) int {
	switch {
	case !m.registered:
		return misfits
	case c.holds(m, u):
		return waits
	case m.State == Lost:
		return strands
	case len(c.expel(u, m)) > 0:
		return misfits
	case c.whyLeave(u, m) != "":
		return drains
	}
	return stays
}

// keepOrMove decides about a unit that is on one machine, which here lists.
func (c *Cluster) keepOrMove(u *member, here []*machine) verdict {
	m := here[0]
	hold := c.hold(u, m)
	if hold == stays || hold == waits {
		return verdict{on: here}
	}
	reason := c.name(m) + " " + m.Why
	keeps := false
	switch {
	case hold == drains:
		reason = c.name(m) + " " + c.whyLeave(u, m)
	case hold == misfits && m.registered:
		p := c.expel(u, m)[0]
		reason, keeps = p.about(c.name(m)), KeepsOld(p.rule)
	}
	to, refused := c.choose(u, m)
	if to == nil {
		to, _ = c.takeOver(u, m)
	}
	if to == nil {
		to = c.wayBack(u)
	}
	if to != nil && hold == drains {
		if why := cmp.Or(c.mustStay(u), c.keptAsLast(m, u)); why != nil {
			return c.kept(u, here, why)
		}
	}
	switch {
	case to != nil:
		return verdict{on: c.just(to), off: slices.Clone(here), reason: reason}
	case hold == misfits && !keeps:
		return verdict{off: slices.Clone(here), reason: reason, refusals: refused}
	}
	return verdict{on: here, refusals: refused} // better there than nowhere
}

// just lists one machine, until the next decision.
func (c *Cluster) just(m *machine) []*machine {
	c.one = append(c.one[:0], m)
	return c.one
}

// fresh decides about a unit that is placed nowhere: where it runs already,
// else where it was last, else on the best machine.
func (c *Cluster) fresh(u *member) verdict {
	if u.more != nil {
		for _, id := range u.more.running {
			if m := c.machines[id]; m != nil && m.State == Ready && m.registered && len(c.expel(u, m)) == 0 {
				return verdict{on: c.just(m), reason: "it runs there already"}
			}
		}
	}
	var last *machine
	for s := range u.spots() {
		if (last == nil || byID(s.m, last) < 0) && s.m.registered && len(c.refuse(u, s.m, true)) == 0 {
			last = s.m
		}
	}
	if last != nil {
		return verdict{on: c.just(last), reason: "it was there last"}
	}
	for _, home := range c.dataMachines(u) {
		if len(c.refuse(u, home, true)) == 0 {
			return verdict{on: c.just(home), reason: reasonData}
		}
	}
	if to, victim := c.takeOver(u, nil); to != nil {
		return verdict{on: c.just(to), reason: "it takes the place of " + string(victim.name)}
	}
	to, refused := c.choose(u, nil)
	if to == nil {
		if home := c.wayBack(u); home != nil {
			return verdict{on: c.just(home), reason: reasonData}
		}
		return verdict{refusals: refused}
	}
	return verdict{on: c.just(to), reason: c.reason(u) + c.search.sparing(to)}
}

// reason says by what a machine was chosen among those that fit.
func (c *Cluster) reason(u *member) string {
	o := &u.class.options
	switch {
	case u.isInQuorum():
		return "it has the fewest members of quorum " + u.class.membership.Quorum.Name
	case len(o.Prefer) > 0 && len(o.Spread) > 0:
		return "it is the best match for Prefer= and Spread="
	case len(o.Prefer) > 0:
		return "it is the best match for Prefer="
	case len(o.Spread) > 0:
		return "it is the best match for Spread="
	case c.primaryLadder(u) != nil:
		return "it is the best match for Copies=, which prefers the only control machine"
	case c.replicaLadder(u) != nil:
		return "it has the fewest replicas of this service"
	case u.family.key != "" && c.isOnOverlay(u):
		return "it has the fewest instances of this template"
	case c.isOnOverlay(u):
		return "it is the best match for the unit's overlay network"
	case u.class.needy:
		return "it has the most free resources"
	}
	return "it is the least loaded machine that fits"
}
