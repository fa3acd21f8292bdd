package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// RuleSetLimit keeps a unit off all machines because of the limit of its set.
const RuleSetLimit = "set-limit"

// Limit bounds what the placed units of a set need together. 0 is no limit.
type Limit struct {
	Memory uint64 // bytes
	CPU    uint64 // thousandths of a CPU
}

// A limit admits units, and never evicts one. Only the units of limited sets have a charge, so
// the others cost nothing here.

// setLimit is a limit with the sum of its charges.
type setLimit struct {
	set     string
	most    amounts
	used    amounts
	surplus int  // how many charges will fall when their updates have settled
	freed   bool // used has fallen since LimitWakes
}

// charge is the part of a limit that a unit was admitted for. It differs from what the unit's
// file asks while a new version waits for room, or may still be rolled back. A wanted unit keeps
// it while it is between two machines, so a move never fails for lack of room.
type charge struct {
	limit     *setLimit
	each      amounts // of one copy
	copies    uint64
	unbounded unit.Unbounded // it was placed like this before there was a limit
	surplus   bool           // each is more than its file asks
	// unchecked says that the unit was first seen during an update: each is what the new version
	// asks, which still has to be admitted.
	unchecked bool
}

// SetLimit sets the limit of a set; the zero Limit removes it. Units count from their next SetUnit.
// It returns the set's waiting units.
func (c *Cluster) SetLimit(set string, to Limit) []unit.Name {
	l := c.limits[set]
	switch {
	case to == Limit{}:
		delete(c.limits, set)
		maps.DeleteFunc(c.charges, func(_ unit.Name, ch charge) bool { return ch.limit == l })
	case l == nil:
		c.limits[set] = &setLimit{set: set, most: amounts{to.Memory, to.CPU}}
	default:
		l.most = amounts{to.Memory, to.CPU}
	}
	return c.waitingOf(set, func(*member) bool { return true })
}

// IsLimited reports whether a set has a limit.
func (c *Cluster) IsLimited(set string) bool { return c.limits[set] != nil }

// HasLimits reports whether any set has one.
func (c *Cluster) HasLimits() bool { return len(c.limits) > 0 }

// LimitWakes returns the waiting units that may fit their set's limit because others need less
// than at the last call. freed says whether any do need less.
func (c *Cluster) LimitWakes() (names []unit.Name, freed bool) {
	for _, l := range c.limits {
		if l.freed {
			l.freed, freed = false, true
			names = append(names, c.waitingOf(l.set, func(u *member) bool {
				return c.excessOf(u, max(c.charges[u.name].copies, 1)) == nil
			})...)
		}
	}
	slices.Sort(names)
	return names, freed
}

func (c *Cluster) waitingOf(set string, chosen func(*member) bool) (names []unit.Name) {
	for k, waiting := range c.parked {
		if k.set != set {
			continue
		}
		for u := range waiting {
			if chosen(u) {
				names = append(names, u.name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// demand is what one copy of a unit needs of a limit.
func (k *class) demand() amounts {
	most := func(r unit.Resource) uint64 { return min(max(r.Amount, r.Ceiling), amountMax) }
	return amounts{most(k.needs.Memory), most(k.needs.CPU)}
}

// setCharge replaces a unit's charge; the zero charge is none.
func (c *Cluster) setCharge(name unit.Name, to charge) {
	was := c.charges[name]
	if was == to {
		return
	}
	if l := was.limit; l != nil {
		for i, n := range was.each {
			l.used[i] -= n * was.copies
			l.freed = l.freed || to.limit != l || to.each[i]*to.copies < n*was.copies
		}
		l.surplus -= int(flag(was.surplus))
		delete(c.charges, name)
	}
	if l := to.limit; l != nil {
		for i, n := range to.each {
			l.used[i] += n * to.copies
		}
		l.surplus += int(flag(to.surplus))
		c.charges[name] = to
	}
}

// recharge updates a unit's charge after its places or its set have changed. assigned says that
// it was just put on a machine: unless its file has changed since, that is the version it has.
func (c *Cluster) recharge(u *member, assigned bool) {
	ch, l := c.charges[u.name], c.limits[u.class.set]
	if l == nil {
		c.setCharge(u.name, charge{})
		return
	}
	if ch.limit != l {
		ch = charge{}
	}
	copies := u.copies()
	if u.handler { // Plan has it leave all its machines, and the caller puts it back
		copies = uint64(flag(u.place.m != nil))
		if u.more != nil {
			copies += uint64(len(u.more.places))
		}
	} else if u.wanted && !u.class.options.Global {
		copies = uint64(flag(copies > 0 || ch.limit != nil))
	}
	switch {
	case copies == 0:
		ch = charge{}
	case ch.limit == nil && u.changed:
		ch = charge{limit: l, each: u.class.demand(), unchecked: true}
	case ch.limit == nil, assigned && !u.changed && !u.settling:
		ch = charge{limit: l, each: u.class.demand(), unbounded: u.class.unbounded}
	case assigned && !u.changed:
		ch = ch.raisedTo(u.class)
	}
	ch.copies = copies
	c.setCharge(u.name, ch)
}

// copies is on how many machines a unit is, and not leaving.
func (u *member) copies() uint64 {
	if u.more == nil || len(u.more.places) == 0 {
		return uint64(flag(u.place.m != nil && !u.place.leaving))
	}
	return uint64(int(flag(u.place.m != nil && !u.place.leaving)) + u.more.staying)
}

// raisedTo returns a charge that covers a new version, and still the one before.
func (ch charge) raisedTo(k *class) charge {
	need := k.demand()
	for i := range need {
		ch.each[i] = max(ch.each[i], need[i])
	}
	ch.unbounded = unit.Unbounded{Memory: ch.unbounded.Memory || k.unbounded.Memory, CPU: ch.unbounded.CPU || k.unbounded.CPU}
	ch.surplus, ch.unchecked = ch.each != need, false
	return ch
}

// admit charges a unit for the version that its machines are about to get. A decision only raises
// charges: room is free once Put or Remove says that the decision was carried out.
func (c *Cluster) admit(u *member) {
	if u.copies() > c.charges[u.name].copies {
		c.recharge(u, false)
	}
	if ch := c.charges[u.name]; ch.limit != nil {
		c.setCharge(u.name, ch.raisedTo(u.class))
	}
}

// settleCharge lowers a unit's charge as the end of its update would.
func (c *Cluster) settleCharge(u *member) {
	if ch := c.charges[u.name]; ch.limit != nil {
		for i, n := range u.class.demand() {
			ch.each[i] = min(ch.each[i], n)
		}
		c.setCharge(u.name, ch)
	}
}

// setOf returns the set that a unit would belong to: the one it has, or else its template's.
func (c *Cluster) setOf(would Unit) string {
	if would.Set != "" || len(c.limits) == 0 {
		return would.Set
	}
	if set := c.Unit(would.Name).Set; set != "" {
		return set
	}
	return c.Unit(templateOf(would.Name)).Set
}

// excess is why a limit doesn't admit something.
type excess struct {
	limit     *setLimit
	resource  int
	used      uint64    // by the set
	more      uint64    // that is asked for
	unbounded unit.Name // the unit without a limit of its own; then the amounts mean nothing
}

// request is what some units ask of one limit beyond their charges.
type request struct {
	limit     *setLimit
	more      amounts
	unchecked amounts // of more, what the limit's sum includes already
	unbounded [resources]unit.Name
}

// add asks for so many copies of a unit, and reports whether that is more than it has.
func (r *request) add(u *member, has charge, copies uint64) (asks bool) {
	if u.restored && copies <= max(has.copies, 1) {
		return false
	}
	if has.unchecked {
		for i, n := range has.each {
			r.unchecked[i] += n * has.copies
		}
		has = charge{}
	}
	excused := has.unbounded
	if copies > has.copies {
		excused = unit.Unbounded{}
	}
	is, need := u.class.unbounded, u.class.demand()
	for i, unbounded := range [...]bool{memory: is.Memory && !excused.Memory, cpu: is.CPU && !excused.CPU} {
		if r.limit.most[i] == 0 {
			continue
		}
		more := times(max(need[i], has.each[i]), max(copies, has.copies)) - times(has.each[i], has.copies)
		if r.more[i] += more; unbounded && r.unbounded[i] == "" {
			r.unbounded[i] = u.name
		}
		asks = asks || more > 0 || unbounded
	}
	return asks
}

// times multiplies, and stays far below an overflow.
func times(amount, copies uint64) uint64 {
	const most = 1 << 62
	if copies > 0 && amount > most/copies {
		return most
	}
	return amount * copies
}

// excess says why the request is refused; nil if it isn't.
func (r *request) excess() *excess {
	for i, most := range r.limit.most {
		used := r.limit.used[i] - r.unchecked[i]
		if r.unbounded[i] != "" || r.more[i] > most-min(used, most) {
			return &excess{r.limit, i, used, r.more[i], r.unbounded[i]}
		}
	}
	return nil
}

// excessOf says why a unit can't have so many copies; nil if it can.
func (c *Cluster) excessOf(u *member, copies uint64) *excess {
	l := c.limits[u.class.set]
	if l == nil {
		return nil
	}
	r := request{limit: l}
	r.add(u, c.charges[u.name], copies)
	return r.excess()
}

// groupExcess is excessOf for units that are placed together, each once. It also returns
// those that ask for more than they have.
func (c *Cluster) groupExcess(group []*member) (e *excess, asking []*member) {
	var requests []request
	for _, u := range group {
		l := c.limits[u.class.set]
		if l == nil || c.isAdopted(u) {
			continue
		}
		i := slices.IndexFunc(requests, func(r request) bool { return r.limit == l })
		if i < 0 {
			i, requests = len(requests), append(requests, request{limit: l})
		}
		if requests[i].add(u, c.charges[u.name], 1) {
			asking = append(asking, u)
		}
	}
	for _, r := range requests {
		if e := r.excess(); e != nil {
			return e, asking
		}
	}
	return nil, nil
}

// isAdopted says that a unit runs without an assignment, as after a restore. A limit stops nothing.
func (c *Cluster) isAdopted(u *member) bool {
	return u.more != nil && len(u.more.running) > 0 && u.copies() == 0
}

// The keys of a unit file, and the flags of clusterctl grant, for each limited resource.
var (
	limitKeys  = [...]string{memory: "MemoryMax= in bytes", cpu: "CPUQuota="}
	limitFlags = [...]string{memory: "--memory", cpu: "--cpus"}
)

func (e *excess) String() string {
	l := lack{resource: e.resource}
	text := "application " + e.limit.set + " is limited to " + l.amount(e.limit.most[e.resource], false)
	if e.unbounded != "" {
		return text + ", and " + string(e.unbounded) + " has no limit of its own; give it " + limitKeys[e.resource]
	}
	return text + ", uses " + l.amount(e.used, true) + ", and would need " + l.amount(e.more, true) + " more"
}

// remedy is the change that would end the excess.
func (e *excess) remedy(u *member) *Change {
	ch := &Change{Kind: FitLimit, Unit: u.name, Value: "give " + string(e.unbounded) + " " + limitKeys[e.resource]}
	if e.unbounded == "" {
		sum := e.used + e.more
		amount := fmt.Sprintf("%dM", (sum+1<<20-1)>>20)
		if e.resource == cpu {
			amount = fmt.Sprint(float64(sum) / 1000)
		}
		ch.Value = "raise the limit: clusterctl grant --set " + e.limit.set + " " + limitFlags[e.resource] + " " + amount
	}
	return ch
}
