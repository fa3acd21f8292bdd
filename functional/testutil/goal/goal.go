package goal

import (
	"fmt"
	"math"
	"regexp"
)

// benchmark is the part of testing.B that reports a figure.
type benchmark interface {
	Helper()
	Name() string
	Logf(format string, args ...any)
	Errorf(format string, args ...any)
}

// AtMost reports a figure that should not be above most.
func AtMost(b benchmark, what string, measured, most float64) {
	b.Helper()
	report(b, what, measured, measured <= most, fmt.Sprintf("at most %g", most))
}

// AtLeast reports a figure that should not be below least.
func AtLeast(b benchmark, what string, measured, least float64) {
	b.Helper()
	report(b, what, measured, measured >= least, fmt.Sprintf("at least %g", least))
}

// Missed reports a goal that has no single figure.
func Missed(b benchmark, text string) {
	b.Helper()
	b.Logf("goal MISSED: %s: %s", b.Name(), text)
}

func report(b benchmark, what string, measured float64, isMet bool, goal string) {
	b.Helper()
	text := fmt.Sprintf("%s: %.3f, want %s", what, measured, goal)
	switch {
	case math.IsNaN(measured) || math.IsInf(measured, 0):
		b.Errorf("%s", text)
	case isMet:
		b.Logf("goal met:    %s: %s", b.Name(), text)
	default:
		Missed(b, text)
	}
}

// Lines returns the reports in the output of go test -v.
func Lines(output string) []string {
	return regexp.MustCompile(`goal (met|MISSED): .*`).FindAllString(output, -1)
}
