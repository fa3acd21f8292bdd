package apps

import (
	"errors"
	"fmt"
	"time"
)

const (
	// disagreementMax is how long the two verdicts may differ.
	disagreementMax = 30 * time.Second
	// warningMax is longer, since a standby catches up only after the application is back.
	warningMax = 90 * time.Second
)

// ErrWarning marks a verdict of the cluster that does not say that the application is broken.
var ErrWarning = errors.New("warning")

// The two ways in which the cluster can be wrong.
var (
	ErrFalseSuccess = errors.New("the cluster reports success beside a broken application")
	ErrFalseAlarm   = errors.New("a problem stays beside a sound application")
)

// Sample has the two verdicts of one moment. Nil means that all is well.
type Sample struct {
	At              time.Time
	Client, Cluster error
}

// Comparison follows samples.
type Comparison struct {
	Longest time.Duration // for which the verdicts have contradicted each other

	falseSuccess, falseAlarm, anyProblem spell
}

// spell measures for how long a condition has held.
type spell struct{ since time.Time }

func (s *spell) add(holds bool, now time.Time) time.Duration {
	if !holds {
		s.since = time.Time{}
		return 0
	}
	if s.since.IsZero() {
		s.since = now
	}
	return now.Sub(s.since)
}

// Add reports whether both verdicts are good. It fails once they have differed for too long.
func (c *Comparison) Add(s Sample) (good bool, err error) {
	complains := s.Client == nil && s.Cluster != nil
	success := c.falseSuccess.add(s.Client != nil && s.Cluster == nil, s.At)
	alarm := c.falseAlarm.add(complains && !errors.Is(s.Cluster, ErrWarning), s.At)
	problem := c.anyProblem.add(complains, s.At)
	c.Longest = max(c.Longest, success, alarm)
	switch {
	case success > disagreementMax:
		return false, fmt.Errorf("%w, for %.0f s: %w", ErrFalseSuccess, success.Seconds(), s.Client)
	case alarm > disagreementMax, problem > warningMax:
		return false, fmt.Errorf("%w, for %.0f s: %w", ErrFalseAlarm, problem.Seconds(), s.Cluster)
	}
	return s.Client == nil && s.Cluster == nil, nil
}
