package rolling

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/settle"
)

// isAlarmed says that an instance shows a sign of failure with the new version, from which it may still recover.
// No further instance changes meanwhile.
func (g Group) isAlarmed(now time.Time) bool {
	return !g.Back && slices.ContainsFunc(g.Instances, func(c Instance) bool {
		recovers := c.Crashed && !g.hasSettled(c, now) && c.State != Finished
		showsFailure := c.Watch.Alarms() || c.State == Failing || recovers
		return c.isChanged() && showsFailure
	})
}

func (g Group) hasSettled(c Instance, now time.Time) bool {
	return c.State == Healthy && settle.HasSettled(c.Since, g.Settle, c.Watch, now)
}

func (g Group) serves() bool {
	return g.Others.Healthy > 0 || slices.ContainsFunc(g.Instances, func(c Instance) bool { return c.fine() || c.StandIn })
}

// withhold keeps an unproven version from the instances that wait for a machine, if another instance tries it.
// Otherwise they go first: the new version may be what makes them fit. They also go if nothing has
// served for a while, since the first instance may need its peers.
func (s *Step) withhold(g Group, now time.Time) {
	if !slices.ContainsFunc(g.Instances, func(c Instance) bool { return c.Unassigned || c.State == Unplaced }) {
		return
	}
	serves := g.serves()
	for i, c := range g.Instances {
		tries := c.isChanged() || slices.Contains(s.Take, i)
		if !tries || !c.there() || c.Unassigned {
			continue
		}
		if until := c.Since.Add(comebackTimeout); serves {
			s.Withholds = true
		} else if now.Before(until) {
			s.Withholds = true
			s.askAt(until)
		}
	}
	if s.Withholds {
		s.Take = slices.DeleteFunc(s.Take, func(i int) bool { return g.Instances[i].State == Unplaced })
	}
}
