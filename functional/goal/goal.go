package goal

import "math"

// benchmark is the part of testing.B that reports a miss.
type benchmark interface {
	Helper()
	Errorf(format string, args ...any)
}

// AtMost fails b if measured is above most.
func AtMost(b benchmark, what string, measured, most float64) {
	b.Helper()
	if math.IsNaN(measured) || measured > most {
		b.Errorf("%s: %.3f, want at most %g", what, measured, most)
	}
}

// AtLeast fails b if measured is below least, or infinite: then its floor has measured nothing.
func AtLeast(b benchmark, what string, measured, least float64) {
	b.Helper()
	if math.IsNaN(measured) || math.IsInf(measured, 1) || measured < least {
		b.Errorf("%s: %.3f, want at least %g", what, measured, least)
	}
}
