package apps

import (
	"errors"
	"fmt"
	"time"
)

// How long the two verdicts may differ. A problem gets longer, since a standby catches up and a
// health check repeats only after the application is back.
const (
	falseSuccessMax = 30 * time.Second
	falseAlarmMax   = 90 * time.Second
)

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

// Comparison follows samples until both verdicts are good.
type Comparison struct {
	wrong error // ErrFalseSuccess or ErrFalseAlarm in the last sample; nil if its verdicts agree
	since time.Time
}

// Add reports whether both verdicts are good. It fails once they have differed for too long.
func (c *Comparison) Add(s Sample) (good bool, err error) {
	var wrong error
	var limit time.Duration
	switch {
	case s.Client != nil && s.Cluster == nil:
		wrong = ErrFalseSuccess
		limit = falseSuccessMax
	case s.Client == nil && s.Cluster != nil:
		wrong = ErrFalseAlarm
		limit = falseAlarmMax
	}
	if wrong != c.wrong {
		*c = Comparison{wrong, s.At}
	}
	if wrong != nil && s.At.Sub(c.since) > limit {
		return false, fmt.Errorf("%w, for %v: %w", wrong, limit, errors.Join(s.Client, s.Cluster))
	}
	return s.Client == nil && s.Cluster == nil, nil
}
