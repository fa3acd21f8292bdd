package oom

import "time"

// causeWithin is how soon after a kill a run must end for the kill to count as the cause.
// A run may lose a worker, go on for days, and then get a SIGKILL from somebody else.
const causeWithin = 10 * time.Second

// Count follows the kills of one unit over its runs. The zero value has seen none.
type Count struct {
	Last     time.Time // when the latest kill was noticed
	EndedRun bool      // a kill ended the last run that has ended

	earlier, current uint32 // in runs that have ended, and in the running one
	note             Note
}

// Kills is the number of processes killed so far.
func (c Count) Kills() uint32 { return c.earlier + c.current }

// Noted takes the unit's note as it is now.
func (c *Count) Noted(n Note, now time.Time) {
	if n == c.note {
		return
	}
	if n.Kills > c.Kills() {
		c.Last = now
	}
	if n.Kills != c.note.Kills { // it includes the run that was the current one
		c.earlier, c.current = max(c.Kills(), n.Kills), 0
	}
	c.note, c.EndedRun = n, n.EndedRun && now.Sub(c.Last) < causeWithin
}

// Running takes the count of the running unit's cgroup.
func (c *Count) Running(kills uint32, now time.Time) {
	if kills < c.current { // it is another cgroup
		c.Ended()
	}
	if kills > c.current {
		c.current, c.Last = kills, now
	}
}

// Ended says that the unit's cgroup is gone.
func (c *Count) Ended() { c.earlier, c.current = c.Kills(), 0 }
