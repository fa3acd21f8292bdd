package images

import (
	"context"
	"strings"
	"testing"
	"time"
)

func TestAwaitLoss(t *testing.T) {
	almost := strings.Repeat("-", lostChecks-1)
	for checks, want := range map[string]bool{"+" + almost + "-": true, almost + "+" + almost: false} {
		ctx, cancel := context.WithCancel(t.Context())
		left := checks
		got := awaitLoss(ctx, time.Microsecond, func() bool {
			if left == "" {
				cancel()
				return true
			}
			reachable := left[0] == '+'
			left = left[1:]
			return reachable
		})
		if cancel(); got != want {
			t.Errorf("checks %s: lost is %v, want %v", checks, got, want)
		}
	}
}
