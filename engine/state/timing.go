package state

import (
	"cmp"
	"time"

	"github.com/clusterd/clusterd/registry/status"
)

// Timing holds how patient and how careful the engine is. A zero field means its default.
type Timing struct {
	Lease     time.Duration // how long a silent leader leads; 5 s
	KeepAlive time.Duration // 1.5 s; less than half of Lease
	// Grace is how long a machine whose lease ran out is waited for when gossip
	// does not agree that it is dead; 30 s.
	Grace time.Duration
	// Settle is how long one is waited for when gossip agrees, so that machines that
	// vanish together are counted together; 2 s.
	Settle time.Duration
	// Silence can end Settle sooner; see [status.Timeouts].
	Silence time.Duration
	// AwayLimit is how long a machine whose clusterd was stopped keeps its
	// units; 15 min.
	AwayLimit time.Duration
	// Brake is the share of registered machines, above 0 and up to 1, past which
	// so many are missing that nothing moves; a half.
	Brake float64
	// Reboot is the time limit for each phase of a reboot: for units to leave the machine,
	// for the machine to come back, and for its units to be healthy again; 15 min.
	Reboot time.Duration
	// FileGrace is how long a unit file nobody uses is kept; 1 min.
	FileGrace time.Duration
	// Retry is when an unanswered or outdated change is decided again; 1 s.
	Retry time.Duration
	// EvictionsPerSecond bounds how fast units leave lost machines, beyond a
	// first five seconds' worth; 100.
	EvictionsPerSecond int
}

// WithDefaults replaces each zero field by its default.
func (t Timing) WithDefaults() Timing {
	t.Lease, t.KeepAlive = cmp.Or(t.Lease, 5*time.Second), cmp.Or(t.KeepAlive, 1500*time.Millisecond)
	t.Grace, t.Settle, t.AwayLimit = cmp.Or(t.Grace, status.DeadAfter), cmp.Or(t.Settle, status.Settle), cmp.Or(t.AwayLimit, status.AwayLimit)
	t.Reboot, t.FileGrace, t.Retry = cmp.Or(t.Reboot, 15*time.Minute), cmp.Or(t.FileGrace, time.Minute), cmp.Or(t.Retry, time.Second)
	t.Brake, t.EvictionsPerSecond = cmp.Or(t.Brake, 0.5), cmp.Or(t.EvictionsPerSecond, 100)
	return t
}

// Earlier returns the earlier of two moments, where zero means none.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
