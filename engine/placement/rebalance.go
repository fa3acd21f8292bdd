package placement

import (
	"cmp"
	"iter"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Rebalance moves units until no machine that takes units has two more than another, first of each
// template's instances and then of all units, as far as the rules allow, and yields each move.
// Units that go with others, or that are pending or
// changing, stay. The moves are not taken back, so the cluster should be a copy.
// mobility says whether a unit counts as its machine's load, and whether it may move.
func (c *Cluster) Rebalance(mobility func(unit.Name) (counts, moves bool)) iter.Seq[Move] {
	return func(yield func(Move) bool) {
		c.settle()
		b := balancer{c: c, load: map[*machine]int{}, movable: map[*machine][]*member{}, refused: map[*member]map[*machine]bool{}}
		b.instances = map[instancesOn]int{}
		for slot := range c.registered.all() {
			if m := c.bySlot[slot]; m.isOpen() {
				b.add(m, mobility)
			}
		}
		if !b.separate(yield) {
			return
		}
		for {
			if u, from, to := b.next(); u == nil || !yield(b.move(u, from, to, "")) {
				return
			}
		}
	}
}

// instancesOn stands for the instances of a template on a machine.
type instancesOn struct {
	template unit.Name
	m        *machine
}

// separate evens out the instances of each template. It returns false once yield does.
func (b *balancer) separate(yield func(Move) bool) bool {
	for moved := true; moved; {
		moved = false
		fewest := map[unit.Name]int{} // on any machine, which saves searching them for each instance
		for _, from := range b.machines {
			for _, u := range slices.Clone(b.movable[from]) {
				template := u.replicated()
				if !u.isReplica() || b.siblings(u, from) < fewest[template]+2 || b.c.sharesData(u) {
					continue
				}
				var to *machine
				if to, fewest[template] = b.apart(u, from); to == nil {
					continue
				}
				moved = true
				if !yield(b.move(u, from, to, "to separate the instances of "+string(template))) {
					return false
				}
			}
		}
	}
	return true
}

// apart returns the best machine that has at least two instances fewer than from, if any, and the
// fewest that a machine has.
func (b *balancer) apart(u *member, from *machine) (best *machine, fewest int) {
	here := b.siblings(u, from)
	fewest = here
	for _, m := range b.machines {
		there := b.siblings(u, m)
		fewest = min(fewest, there)
		isBetter := best == nil || cmp.Or(there-b.siblings(u, best), b.load[m]-b.load[best]) < 0
		if here-there >= 2 && isBetter && b.fits(u, m) {
			best = m
		}
	}
	return best, fewest
}

func (b *balancer) siblings(u *member, m *machine) int {
	return b.instances[instancesOn{u.replicated(), m}]
}

func (b *balancer) count(u *member, m *machine, by int) {
	b.load[m] += by
	if u.isReplica() {
		b.instances[instancesOn{u.replicated(), m}] += by
	}
}

func (b *balancer) move(u *member, from, to *machine, reason string) Move {
	b.c.restore(u, map[registry.MachineID]Place{to.ID: {Since: newest}})
	b.movable[from] = slices.DeleteFunc(b.movable[from], func(other *member) bool { return other == u })
	b.count(u, from, -1)
	b.count(u, to, 1)
	return Move{Unit: u.name, From: []registry.MachineID{from.ID}, To: []registry.MachineID{to.ID}, Reason: reason}
}

// crowds says that a move would bring instances of a template closer together.
func (b *balancer) crowds(u *member, from, to *machine) bool {
	return u.isReplica() && b.siblings(u, to) >= b.siblings(u, from)
}

// balancer is the state of one Rebalance.
type balancer struct {
	c         *Cluster
	machines  []*machine             // those that take units
	load      map[*machine]int       // without global units, which every machine has
	movable   map[*machine][]*member // sorted by name; a unit moves once
	instances map[instancesOn]int
	// refused stands until the end; otherwise each move would check every unit again.
	refused map[*member]map[*machine]bool
}

func (b *balancer) add(m *machine, mobility func(unit.Name) (counts, moves bool)) {
	b.machines = append(b.machines, m)
	for _, u := range m.units {
		counts, moves := mobility(u.name)
		if !counts || !u.wanted || u.class.options.Global || !slices.Contains(u.placed(nil), m) {
			continue
		}
		b.count(u, m, 1)
		changing := u.changed || u.updating || u.more != nil && (u.more.moveTo != "" || len(u.more.places) > 0)
		if moves && !changing && b.c.groupOf(u) == nil && b.c.content(u) {
			b.movable[m] = append(b.movable[m], u)
		}
	}
	slices.SortFunc(b.movable[m], func(x, y *member) int { return cmp.Compare(x.name, y.name) })
}

// next finds a unit to move from a machine with the most units to one with the fewest; nil
// when there is none.
func (b *balancer) next() (u *member, from, to *machine) {
	slices.SortFunc(b.machines, func(x, y *machine) int { return cmp.Or(b.load[x]-b.load[y], cmp.Compare(x.ID, y.ID)) })
	for _, from := range slices.Backward(b.machines) {
		for _, to := range b.machines {
			if b.load[from]-b.load[to] < 2 {
				break
			}
			if i := slices.IndexFunc(b.movable[from], func(u *member) bool { return !b.crowds(u, from, to) && b.fits(u, to) }); i >= 0 {
				return b.movable[from][i], from, to
			}
		}
	}
	return nil, nil, nil
}

func (b *balancer) fits(u *member, m *machine) bool {
	if b.c.gathers(u, m) {
		return false
	}
	if !b.refused[u][m] && len(b.c.problems(u, m)) == 0 {
		return true
	}
	if b.refused[u] == nil {
		b.refused[u] = map[*machine]bool{}
	}
	b.refused[u][m] = true
	return false
}
