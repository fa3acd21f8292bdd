package goal

import (
	"math"
	"testing"
)

type verdict struct{ failed bool }

func (*verdict) Helper()                 {}
func (v *verdict) Errorf(string, ...any) { v.failed = true }

func TestAMissFails(t *testing.T) {
	for _, row := range []struct {
		measured        float64
		tooMuch, tooFew bool
	}{{0.99, false, true}, {1, false, false}, {1.01, true, false}, {math.NaN(), true, true}, {math.Inf(1), true, true}} {
		var most, least verdict
		AtMost(&most, "ratio", row.measured, 1)
		AtLeast(&least, "ratio", row.measured, 1)
		if most.failed != row.tooMuch || least.failed != row.tooFew {
			t.Errorf("%+v: AtMost fails: %v, AtLeast fails: %v", row, most.failed, least.failed)
		}
	}
}
