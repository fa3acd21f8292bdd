package placement

import (
	"fmt"
	"slices"
)

// keptForRun keeps units on their machine while a job among them runs; nil if none does.
//
// A timer and its job alone are not kept. Their machine lets the run finish after it was told to give them
// up, and starts no further run. So they also leave if one run follows the other without a pause.
func (c *Cluster) keptForRun(s stop) *stay {
	i := slices.IndexFunc(s.units, func(u *member) bool { return u.runsJob })
	if i < 0 || c.resting {
		return nil
	}
	mustNotPause := func(u *member) bool {
		return len(u.class.volumes) > 0 || u.launched && !u.stopped && u.name.Type() != "timer"
	}
	if !s.inPlace && !slices.ContainsFunc(s.units, mustNotPause) {
		return nil
	}
	detail := fmt.Sprintf("the run of %s has not ended yet", s.units[i].name)
	return &stay{rule: RuleMinAvailable, detail: detail, isLast: true}
}
