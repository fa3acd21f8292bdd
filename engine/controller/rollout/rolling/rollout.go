package rolling

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/settle"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// State is how an instance is with the version that it has.
type State int

const (
	Away     State = iota // its machine is silent: how the instance is isn't known
	Unplaced              // its machine is dead, and it is global, or no other one fits it with the version that it has
	Changing              // its machine is working on it: it is stopping, pulling or starting, or isn't healthy yet
	Healthy               // it does what it is for
	Finished              // it has done its work, and need not settle
	Failing               // it doesn't, but may still recover by itself
	Failed                // it doesn't
)

func (s State) String() string {
	return [...]string{"away", "unplaced", "changing", "healthy", "finished", "failing", "failed"}[s]
}

// FailingTimeout is how long an instance may be Failing: a pull is tried again, and a unit that
// was stopped along with another one is started again.
const FailingTimeout = 3 * time.Second

// comebackTimeout is how long an instance that is down waits for the first one to settle. That one may
// need its peers to become healthy.
const comebackTimeout = time.Minute

// KnownLead is how long an instance serves a version that has settled before, until the next instance follows.
const KnownLead = time.Second

// Instance is one of those that get the new version.
type Instance struct {
	Name     string // of the unit
	Hostname string // of its machine, if the unit is global
	New      bool   // it was told to take the new version
	StandIn  bool   // State is that of its stand-in
	// Untouched says that the new version changes nothing for it: it has not moved, and was not
	// restarted. It isn't watched, and its State is judged as for the old version.
	Untouched bool
	// Unconfirmed says that it is Changing, though it served when its machine last reported. Its
	// last change may need no restart, or its machine is in doubt. So it is neither counted on nor
	// taken as one that is down.
	Unconfirmed bool
	// Starting says that it has not failed, if it is Changing: it may just have moved.
	Starting bool
	// Trusted says that more than its mere running shows it to be Healthy. Once another instance has proven
	// the version, the next need not wait for this one to settle.
	Trusted bool
	Vouched bool // its stand-in has settled with the new version, is trusted, and still serves
	State   State
	Since   time.Time // since when that is so, as far as is known
	Why     string    // why it is Failing or Failed

	Watch      registry.WatchState // of an instance that the new version has changed, or of its stand-in
	Crashed    bool                // it has exited with the new version, and may be restarted
	Unassigned bool                // it has no machine, and so no version
}

func (c Instance) fine() bool { return c.State == Healthy || c.State == Finished }

// there says that the instance is on a machine that answers.
func (c Instance) there() bool { return c.State != Away && c.State != Unplaced }

// Others are instances that the rollout doesn't concern.
type Others struct{ Launched, Healthy int }

// Group is the instances that get a new version.
type Group struct {
	Instances []Instance // in the order in which they are to change
	Others    Others     // of the same template
	// MinAvailable is how many are to stay well; unset means all but one. One may
	// change in any case, or there would never be a new version.
	MinAvailable unit.Available
	Settle       time.Duration // how long an instance has to be well before it counts
	// Back says that the new version is the one they had before: it isn't watched,
	// and there is none to go back to.
	Back bool
	// Known says that the new version has settled before: no instance waits for another to settle.
	Known bool
	// Held says that only the first instance may change for now.
	Held bool
	// Together says that all instances change at once, as soon as the group no longer AwaitsDatabase.
	Together, AwaitsDatabase bool
}

// Step is what to do now.
type Step struct {
	Take    []int                    // the instances that may take the new version now
	Done    bool                     // all have it, and have settled
	Proven  bool                     // the version has settled, so trusted stand-ins need not
	Why     string                   // why all go back; empty: no instance has failed
	Failure *registry.RolloutFailure // Why, in its parts
	// At is when to ask again at the latest; zero: when something changes.
	At time.Time

	Alarmed   bool // the version may be failing, so no instance follows its stand-in
	Withholds bool // instances that have no machine are not to get one yet
}

// Fail returns the step that takes a version back.
func Fail(f *registry.RolloutFailure) Step { return Step{Why: f.Text(), Failure: f} }

// count is how far the instances of a group are.
type count struct {
	old, settled, fresh int // without the new version; well with it for long enough, or not yet
	proven              int // of the settled ones, those that the new version has changed
	present, steady     int // on machines that answer; those of them that can be relied upon
}

// Next says what to do about a group now.
func Next(g Group, now time.Time) Step {
	var s Step
	var n count
	proven := g.isProven(now)
	length := g.settle()
	for _, c := range g.Instances {
		until := c.Since.Add(length)
		if c.State == Failing {
			until = c.Since.Add(FailingTimeout)
		}
		over := !now.Before(until)
		if c.New && !g.Back && (c.State == Failed || c.State == Failing && over) {
			return Fail(&registry.RolloutFailure{Unit: c.Name, Hostname: c.Hostname, Cause: c.Why, StandIn: c.StandIn})
		}
		if c.New && !c.Untouched && !over && (c.State == Healthy || c.State == Failing && !g.Back) {
			s.askAt(until)
		}
		over = settle.HasSettled(c.Since, length, c.Watch, now)
		n.add(c, over)
		if isQuick := proven || g.Known; isQuick && g.trusts(c) && !over {
			if sure := c.Since.Add(g.lead()); now.Before(sure) {
				s.askAt(sure)
			} else {
				n.steady++
			}
		}
	}
	if s.Proven = proven; proven {
		n.proven = max(n.proven, 1) // maybe only by a stand-in
	}
	s.Alarmed = g.isAlarmed(now)
	if s.Alarmed { // all is as during the first instance's watch
		n.proven = 0
	}
	s.Take = g.pick(n, s.pickDown(g, n, now))
	if g.Held && !g.Back {
		s.Take = g.onlyFirst(s.Take)
	}
	if g.Together {
		s.Take = g.pickAll()
	}
	if n.proven == 0 && !g.Back {
		s.withhold(g, now)
	}
	s.Done = n.old == 0 && n.fresh == 0 && n.settled > 0 || g.Back && n.old == 0 && len(g.Instances) > 0
	return s
}

func (s *Step) askAt(t time.Time) {
	if s.At.IsZero() || t.Before(s.At) {
		s.At = t
	}
}

func (c Instance) isChanged() bool { return c.New && !c.Untouched }

// trusts says that an instance may be counted on before it has settled.
func (g Group) trusts(c Instance) bool {
	isKnown := g.Known && !c.Crashed && !c.Watch.Alarms()
	return c.isChanged() && c.State == Healthy && (c.Trusted || isKnown)
}

// lead is how long such an instance has to serve first. The first report of a run may still have the health of
// the run before.
func (g Group) lead() time.Duration {
	if g.Known {
		return KnownLead
	}
	return registry.DiesAtOnce
}

// isProven says that an instance has settled with the new version, and still serves. If all that follow
// it fail together, the service is left with that one.
func (g Group) isProven(now time.Time) bool {
	return slices.ContainsFunc(g.Instances, func(c Instance) bool {
		isBack := g.Known && now.Sub(c.Since) >= KnownLead
		return g.trusts(c) && (c.Vouched || isBack || g.hasSettled(c, now))
	})
}

// settle is how long an instance has to be well before it counts. In a rollback, that is only until its
// report has this run's health: the instance whose turn comes next may be the last that serves.
func (g Group) settle() time.Duration {
	switch {
	case !g.Back:
		return g.Settle
	case slices.ContainsFunc(g.Instances, func(c Instance) bool { return c.Trusted }):
		return registry.DiesAtOnce
	}
	return 0
}

func (n *count) add(c Instance, over bool) {
	settled := c.New && (c.State == Healthy && over || c.State == Finished || c.Untouched)
	switch {
	case !c.New:
		n.old++
	case settled:
		n.settled++
		if !c.Untouched {
			n.proven++
		}
	case c.there():
		n.fresh++
	}
	if c.there() {
		n.present++
	}
	if c.fine() && (settled || !c.New) {
		n.steady++
	}
}

// pickDown returns the instances that may change because they aren't well, so that nobody misses them.
// Until the version has settled, those are only the ones that had failed before it was tried, or
// else a first one. The others come back with their old version, as after a move.
func (s *Step) pickDown(g Group, n count, now time.Time) (take []int) {
	unproven, hasFirst := n.proven == 0 && !g.Back, n.fresh > 0
	if s.Alarmed && g.serves() { // so the first instance does not merely lack its peers
		return nil
	}
	for i, c := range g.Instances {
		isDown := !c.fine() && c.State != Away && !c.Unconfirmed
		if c.New || !isDown {
			continue
		}
		follows := n.fresh > 0 || hasFirst && c.Starting
		waits := unproven && follows && c.there()
		if until := c.Since.Add(comebackTimeout); waits && now.Before(until) {
			s.askAt(until)
			continue
		}
		take, hasFirst = append(take, i), hasFirst || c.there()
	}
	return take
}

// pick returns which instances may change: the given ones that are down,
// and of the others as many as can be spared. The first goes alone: what is
// wrong with the new version shows there. An unplaced instance doesn't count as the
// first, as it may stay so.
func (g Group) pick(n count, down []int) []int {
	take, first := down, n.fresh
	for _, i := range down {
		if g.Instances[i].there() {
			first++
		}
	}
	spare := n.steady + g.Others.Healthy - g.need(n)
	if n.proven == 0 && !g.Back {
		spare = min(spare, 1-first)
	}
	for _, i := range g.order() {
		if c := g.Instances[i]; !c.New && c.fine() && spare > 0 {
			take = append(take, i)
			spare--
		}
	}
	return take
}

// pickAll is for instances that fail with their old version anyway.
func (g Group) pickAll() (take []int) {
	for i, c := range g.Instances {
		if !c.New && c.State != Away && !g.AwaitsDatabase {
			take = append(take, i)
		}
	}
	return take
}

// onlyFirst returns those of the picked instances that a hold lets change. It also keeps back instances
// that are down: the update that they wait for may be the cause.
func (g Group) onlyFirst(picked []int) (take []int) {
	tried := slices.ContainsFunc(g.Instances, func(c Instance) bool { return c.isChanged() && c.State != Unplaced })
	for _, i := range picked {
		if there := g.Instances[i].there(); !there || !tried {
			take, tried = append(take, i), tried || there
		}
	}
	return take
}

// order returns the instances' indexes in the order of their turns. A failed version is taken last from
// the instance that has served longest, since the younger ones may be about to fail too.
func (g Group) order() []int {
	order := make([]int, len(g.Instances))
	for i := range order {
		order[i] = i
	}
	if g.Back {
		slices.Reverse(order) // to a new leader, all are of the same age
		slices.SortStableFunc(order, func(a, b int) int { return g.Instances[b].Since.Compare(g.Instances[a].Since) })
	}
	return order
}

// need is how many have to stay well. Unless the operator says so, unreachable
// instances don't keep others from changing.
func (g Group) need(n count) int {
	launched := len(g.Instances) + g.Others.Launched
	if !g.MinAvailable.IsSet() {
		return n.present + g.Others.Healthy - 1
	}
	return min(g.MinAvailable.Of(launched), launched-1)
}
