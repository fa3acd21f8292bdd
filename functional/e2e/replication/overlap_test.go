package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/measurement"
)

// TestOverlapIsMeasured: if the measurement were wrong, each test that uses it would pass.
func TestOverlapIsMeasured(t *testing.T) {
	second := time.Second
	m1 := measurement.LivesIn("m1", []byte("10.00 7 5\n14.00 7 5\n20.00 8 6\n22.5"))
	m2 := measurement.LivesIn("m2", []byte("13.50 7 9\n19.00 7 9\n"))
	all := slices.Concat(m1, m2)
	if got := fmt.Sprint(all); got != "[m1 from 10s to 14s, token 5 m1 from 20s to 20s, token 6 m2 from 13.5s to 19s, token 9]" {
		t.Errorf("read: %s", got)
	}
	if both, who := measurement.Overlap(all); both != second/2 || !strings.Contains(who, "m2 from 13.5s") {
		t.Errorf("overlap %v of %s, want 500ms", both, who)
	}
	if both, _ := measurement.Overlap(measurement.Without(all, "m1", 13*second, 14*second)); both != 0 {
		t.Errorf("overlap %v while m1 was frozen, want 0", both)
	}
	if err := measurement.RisingTokens(all); err == nil {
		t.Error("a token that fell was not found")
	}
}
