package placement

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// [X-Cluster] After= orders units across machines. It delays a unit when it is
// first placed, and again when it has lost its machine together with the one it
// comes after. A unit that only moves doesn't wait: it was already running.

// awaits says what u has to wait for; empty when it may be placed.
func (c *Cluster) awaits(u *member) string {
	if len(u.class.options.After) == 0 || !u.launched || c.resting {
		return ""
	}
	moves := false // away from a machine that is up
	lost := false
	for s := range u.spots() {
		moves = moves || !s.leaving && s.m.State != Lost
		lost = lost || !s.leaving && s.m.State == Lost
	}
	if moves {
		return ""
	}
	for _, text := range u.class.options.After {
		name := unit.Name(text)
		first := c.units.get(name)
		switch {
		case first != nil && first.reached:
		case slices.Contains(c.group, first) && slices.Contains(c.connected(u, false), first): // systemd orders them
		case first == nil || !first.known:
			if !lost {
				return fmt.Sprintf("it comes after %s, which the cluster doesn't know: clusterctl start %s", name, name)
			}
		case !first.launched:
			if !lost {
				return fmt.Sprintf("it comes after %s, which is stopped: clusterctl start %s", name, name)
			}
		default:
			if circle := c.afterCircle(u, first, nil); circle != nil {
				return fmt.Sprintf("it waits for itself by After=: %s; take one of them out", strings.Join(circle, ", then "))
			}
			return "it comes after " + text + ", which is not active yet"
		}
	}
	return ""
}

// afterCircle returns the units through which u waits for itself, nil when it doesn't.
func (c *Cluster) afterCircle(u, next *member, path []string) []string {
	if slices.Contains(path, string(next.name)) {
		return nil // a circle, but u is not part of it
	}
	path = append(path, string(next.name))
	for _, text := range next.class.options.After {
		if text == string(u.name) {
			return append([]string{text}, path...)
		}
		if after := c.units.get(unit.Name(text)); after != nil && !after.reached {
			if circle := c.afterCircle(u, after, path); circle != nil {
				return circle
			}
		}
	}
	return nil
}

// later is the refusal of all machines while a unit waits for another.
func (c *Cluster) later(why string) Refusal {
	return Refusal{Rule: RuleAfter, Detail: why, Machines: c.ids(&c.registered)}
}

// Awaited yields the units that others are to come after. The index must not be
// changed meanwhile.
func (c *Cluster) Awaited() iter.Seq[unit.Name] { return maps.Keys(c.awaited) }

// Awaiting returns the units that wait for this one, by After=, sorted.
func (c *Cluster) Awaiting(name unit.Name) []unit.Name {
	if c.awaited[name] == 0 {
		return nil
	}
	var found []unit.Name
	for k, waiting := range c.parked {
		if !slices.Contains(k.options.After, string(name)) {
			continue
		}
		for u := range waiting {
			found = append(found, u.name)
		}
	}
	slices.Sort(found)
	return found
}

// late says why a unit of the group isn't placed yet: it has to wait for a unit
// outside of the group, or one that it requires has to.
func (c *Cluster) late(u *member) string {
	if len(c.awaited) == 0 {
		return ""
	}
	seen := map[*member]bool{}
	next := []*member{u}
	for len(next) > 0 {
		u := next[0]
		next = next[1:]
		if seen[u] || len(u.placed(nil)) > 0 && len(seen) > 0 {
			continue
		}
		seen[u] = true
		if why := c.awaits(u); why != "" {
			return why
		}
		for _, t := range u.class.requires {
			if first := c.units.get(u.name.Companion(t.to)); slices.Contains(c.group, first) {
				next = append(next, first)
			}
		}
	}
	return ""
}

// holdBack keeps the late units of the group from being placed. The machine was
// chosen for all of them.
func (c *Cluster) holdBack(verdicts []verdict) []verdict {
	why := make([]string, len(c.group))
	for i, u := range c.group {
		why[i] = c.late(u)
	}
	for i, u := range c.group {
		if why[i] != "" {
			verdicts[i] = c.keepOnePlace(u, u.placed(nil))
			verdicts[i].refusals = []Refusal{c.later(why[i])}
		}
	}
	return verdicts
}
