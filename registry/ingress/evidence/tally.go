package evidence

import "math"

// Tally counts requests.
type Tally struct {
	Total  int `json:"total,omitempty"`
	Failed int `json:"failed,omitempty"`
	Streak int `json:"streak,omitempty"` // successes since the last failure
}

// Count adds one request.
func (t *Tally) Count(hasFailed bool) {
	t.Total++
	t.Streak++
	if hasFailed {
		t.Failed++
		t.Streak = 0
	}
}

func (t Tally) plus(other Tally) Tally {
	return Tally{t.Total + other.Total, t.Failed + other.Failed, t.Streak + other.Streak}
}

// without returns the tally less some of its requests.
func (t Tally) without(part Tally) Tally {
	return Tally{Total: max(t.Total-part.Total, 0), Failed: max(t.Failed-part.Failed, 0)}
}

func (t Tally) rate() float64 { return float64(t.Failed) / float64(max(t.Total, 1)) }

// MostlyFails says that more than half of the requests have failed.
func (t Tally) MostlyFails() bool { return 2*t.Failed > t.Total }

// certainty is the value of a G-test from which a difference of two rates counts. The tests are repeated
// while requests come in, so the values are higher than usual.
type certainty float64

const (
	likely   certainty = 7  // chance exceeds it once in 250 times; only for a second opinion
	repeated certainty = 11 // once in 2,000; for probes, whose result must also last
	certain  certainty = 16 // once in 30,000; for visitors, since a withdrawn instance gets no second chance
)

const (
	// marginMin is by how much a rate of failures must be higher. Among many requests, any difference is certain.
	marginMin   = 0.1
	failuresMin = 3
)

// exceeds says that requests fail more often than some others, which may be by chance.
func (t Tally) exceeds(other Tally) bool { return t.rate()-other.rate() >= marginMin }

// isWorse says that requests fail clearly more often than some others.
func (t Tally) isWorse(other Tally, needed certainty) bool {
	if other.Total == 0 || t.Failed < failuresMin || !t.exceeds(other) {
		return false
	}
	g := 2 * (t.logLikelihood() + other.logLikelihood() - t.plus(other).logLikelihood())
	return certainty(g) >= needed
}

// logLikelihood is that of the tally, given its own rate.
func (t Tally) logLikelihood() (sum float64) {
	for _, n := range []int{t.Failed, t.Total - t.Failed} {
		if n > 0 {
			sum += float64(n) * math.Log(float64(n)/float64(t.Total))
		}
	}
	return sum
}

// hasRecovered says that the latest successes are too many for the rate so far: the failures have ended.
func (t Tally) hasRecovered() bool {
	const chanceMax = 0.01
	earlier := Tally{Total: t.Total - t.Streak, Failed: t.Failed}
	return t.Streak >= failuresMin && math.Pow(1-earlier.rate(), float64(t.Streak)) < chanceMax
}

// isSharedBy says that the old version's present requests fail too, and not clearly less often.
func (t Tally) isSharedBy(old Tally) bool { return old.Failed > 0 && !t.isWorse(old, likely) }
