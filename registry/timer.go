package registry

// MergeTimers returns a new state with the latest of all that two states of a timer know.
// Either may be nil.
func MergeTimers(a, b *TimerState) *TimerState {
	start := a
	if b.GetSinceUnixUs() > a.GetSinceUnixUs() || b.GetSinceUnixUs() == a.GetSinceUnixUs() && b.GetGeneration() > a.GetGeneration() {
		start = b
	}
	return &TimerState{
		Generation:      start.GetGeneration(),
		SinceUnixUs:     start.GetSinceUnixUs(),
		CoveredUnixUs:   max(a.GetCoveredUnixUs(), b.GetCoveredUnixUs()),
		TriggeredUnixUs: max(a.GetTriggeredUnixUs(), b.GetTriggeredUnixUs()),
		StartedUnixUs:   max(a.GetStartedUnixUs(), b.GetStartedUnixUs()),
		EndedUnixUs:     max(a.GetEndedUnixUs(), b.GetEndedUnixUs()),
	}
}

// Unfinished reports whether the timer's last run is under way, or was interrupted.
func (s *TimerState) Unfinished() bool { return s.GetTriggeredUnixUs() > s.GetEndedUnixUs() }
