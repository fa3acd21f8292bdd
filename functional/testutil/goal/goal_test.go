package goal

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

type recorder struct {
	log    string
	failed bool
}

func (*recorder) Helper()                           {}
func (*recorder) Name() string                      { return "BenchmarkA" }
func (r *recorder) Logf(format string, args ...any) { r.log += fmt.Sprintf(format, args...) }
func (r *recorder) Errorf(string, ...any)           { r.failed = true }

func (r *recorder) verdict() string {
	if r.failed {
		return "failed"
	}
	verdict, _, _ := strings.Cut(strings.Join(Lines(r.log), ""), ":")
	return verdict
}

func TestAMissIsReportedAndNoNumberFails(t *testing.T) {
	for _, row := range []struct {
		measured    float64
		most, least string
	}{
		{0.99, "goal met", "goal MISSED"},
		{1, "goal met", "goal met"},
		{1.01, "goal MISSED", "goal met"},
		{math.NaN(), "failed", "failed"},
		{math.Inf(1), "failed", "failed"},
	} {
		var most, least recorder
		AtMost(&most, "ratio", row.measured, 1)
		AtLeast(&least, "ratio", row.measured, 1)
		if most.verdict() != row.most || least.verdict() != row.least {
			t.Errorf("%+v: AtMost says %q, AtLeast says %q", row, most.verdict(), least.verdict())
		}
	}
}
