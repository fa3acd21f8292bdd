package placement

import (
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/unit"
)

// Whatever MinAvailable= says, a voluntary move leaves one instance of a template serving. It waits
// only if that can help: not for a single instance, nor for instances that must stop together.

// RuleLastInstance keeps the last instance that serves, while the others have failed or fit nowhere.
// While one of them is starting, the rule is RuleMinAvailable.
const RuleLastInstance = "last-instance"

// stay is why a unit may not stop now.
type stay struct {
	rule, detail string
	isLast       bool // see Refusal.KeepsLast
}

// SetStartsFirst gives the function that says whether the last instance of a template would serve
// on its old machine until it does on the new one.
func (c *Cluster) SetStartsFirst(f func(unit.Name) bool) { c.startsFirst = f }

// stop is a set of units that would stop together.
type stop struct {
	units    []*member
	stopping []*member // others that are about to stop
	inPlace  bool      // they stop with their machine, and don't move
}

// keptAsLast says why a unit or a group may not leave a machine now; nil when it may.
func (c *Cluster) keptAsLast(from *machine, units ...*member) *stay {
	isAsked := func(u *member) bool { return u.more != nil && u.more.moveTo != "" }
	if !from.Drained && !slices.ContainsFunc(units, isAsked) {
		return nil
	}
	why := c.lastOf(stop{units: c.withFollowers(units, from)})
	isExpelled := func(u *member) bool { return u.on(from) != nil && c.hold(u, from) == misfits }
	if why == nil || slices.ContainsFunc(units, isExpelled) {
		return nil
	}
	return why
}

// withFollowers adds the units that leave a machine after the given ones, by MachineOf=.
func (c *Cluster) withFollowers(units []*member, from *machine) []*member {
	all := slices.Clip(units)
	for i := 0; i < len(all); i++ {
		for _, name := range c.Followers(all[i].name) {
			if f := c.units.get(name); f.on(from) != nil && !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	return all
}

// KeepsVolumes says why the users of replicated volumes may not stop for a drain now, while those
// of other volumes are about to; empty when they may.
func (c *Cluster) KeepsVolumes(volumes, others []string) string {
	if why := c.lastOf(stop{units: c.usersOf(volumes), stopping: c.usersOf(others)}); why != nil {
		return why.detail
	}
	return ""
}

// plenty is how many active instances make it needless to check each one.
const plenty = 64

// lastOf says which template would have no instance left that serves, which store can't spare
// a member now, or which job is running; nil if none.
func (c *Cluster) lastOf(s stop) *stay {
	if why := c.keptForQuorum(s); why != nil {
		return why
	}
	if why := c.keptForRun(s); why != nil {
		return why
	}
	var checked []*member
	for _, u := range s.units {
		if !u.isReplica() || !u.active {
			continue
		}
		if c.countReplicas(u).active > plenty+len(s.units)+len(s.stopping) || slices.ContainsFunc(checked, u.isSiblingOf) {
			continue
		}
		checked = append(checked, u)
		if why := c.awaitsSibling(u, s); why != nil {
			return why
		}
	}
	return nil
}

// awaitsSibling says which other instance has to serve before u may stop; nil if none.
func (c *Cluster) awaitsSibling(u *member, s stop) *stay {
	var starting, stuck []*member
	for _, other := range c.relatives(u) {
		if !other.isSiblingOf(u) || slices.Contains(s.units, other) {
			continue
		}
		switch {
		case c.goesOnServing(other) && !slices.Contains(s.stopping, other):
			return nil
		case other.hasEnded():
		case other.isStranded() && s.inPlace: // or a cluster that is too small could never reboot
		case other.isStranded(), other.failing && !other.hasJustMoved():
			stuck = append(stuck, other)
		default:
			starting = append(starting, other)
		}
	}
	const last = "%s is the last instance of %s that serves"
	switch {
	case len(starting) > 0 && !c.resting:
		detail := fmt.Sprintf(last+", and stays until %s does", u.name, u.replicated(), slices.MinFunc(starting, byName).name)
		return &stay{rule: RuleMinAvailable, detail: detail, isLast: true}
	case len(starting) > 0, len(stuck) == 0:
		return nil
	case !s.inPlace && c.startsFirst != nil && c.startsFirst(u.name):
		return nil
	}
	other, state := slices.MinFunc(stuck, byName), "has failed or is unhealthy"
	if other.isStranded() {
		state = "finds no machine"
	}
	detail := fmt.Sprintf(last+", and %s %s; repair that, or accept an interruption: clusterctl stop %[3]s", u.name, u.replicated(), other.name, state)
	return &stay{rule: RuleLastInstance, detail: detail, isLast: true}
}

// goesOnServing says that u is active, and is not about to stop for a new version or to follow
// its volumes or another unit.
func (c *Cluster) goesOnServing(u *member) bool {
	if !u.active || u.changed && !u.waits {
		return false
	}
	if len(u.class.peers)+len(u.class.volumes) == 0 {
		return true
	}
	return !slices.ContainsFunc(u.placed(nil), func(m *machine) bool { return c.hold(u, m) == misfits })
}

// hasEnded says that u has done its work, and won't be active again.
func (u *member) hasEnded() bool { return u.reached && !u.active && !u.hasJustMoved() }

func (u *member) hasJustMoved() bool {
	for s := range u.spots() {
		if s.leaving && s.m.State == Ready || s.since == newest {
			return true
		}
	}
	return false
}

// isStranded says that u was decided, and has no machine that could run it.
func (u *member) isStranded() bool {
	return u.waits && !slices.ContainsFunc(u.placed(nil), func(m *machine) bool { return m.State != Lost })
}
