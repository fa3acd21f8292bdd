package placement

import (
	"iter"
	"maps"
	"path"

	"github.com/clusterd/clusterd/unit"
)

// above yields the directories for data that a path is in.
func above(subject string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !unit.HoldsData(subject) {
			return
		}
		for dir := path.Dir(subject); dir != "/"; dir = path.Dir(dir) {
			if !yield(dir) {
				return
			}
		}
	}
}

// nestedWith returns the paths inside and above a path that units need, in no order.
func (c *Cluster) nestedWith(subject string) (paths []string) {
	for dir := range above(subject) {
		if c.probes.needed[dir] != nil {
			paths = append(paths, dir)
		}
	}
	for inner := range c.probes.inside[subject] {
		paths = append(paths, inner)
	}
	return paths
}

// nestedOn returns the machines of the paths inside and above a path: where their units are, or
// else will go for the content.
func (c *Cluster) nestedOn(u *member, subject string) *set {
	var on set
	for _, other := range c.nestedWith(subject) {
		users := c.probes.needed[other]
		for m, n := range users.on {
			isOnlyUser := n == 1 && users.all[u] && u.on(m) != nil
			if m.registered && !isOnlyUser {
				on.add(m.slot)
			}
		}
		if p := c.probed(other); p != nil && len(users.on) == 0 {
			on.union(&p.present)
		}
	}
	return &on
}

// isUnfounded says that no unit has had a needed path yet, and no machine has content in it.
func (c *Cluster) isUnfounded(subject string) bool {
	if len(c.probes.needed[subject].on) > 0 || c.latest(subject, maps.Values(c.volumes.on[subject])) != nil {
		return false
	}
	p := c.probed(subject)
	return p == nil || p.present.n == 0
}
