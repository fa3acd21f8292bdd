package notify

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/registry/status/attention"
)

func TestHangingMessageIsWithdrawnWhenItsMachineReturns(t *testing.T) {
	both := []attention.Problem{{Subject: "m1", Bad: true, Absent: true}, {Subject: "job", Bad: true}}
	seen := tracker{}.after(both, time.Unix(1e9, 0))
	for remains, want := range []error{nil, errOutdated} {
		c := &courier{}
		c.busy.Store(true)
		c.Send = func(ctx context.Context, _ string, _ *registry.Receiver, _ delivery.Message) error {
			c.start(ctx, nil, seen.after(both[remains:remains+1], seen.now.Add(lookEvery)))
			return ctx.Err()
		}
		if err := c.deliver(t.Context(), news{fresh: seen.sorted()}, delivery.Message{}); !errors.Is(err, want) {
			t.Errorf("only %s remains: got %v, want %v", both[remains].Subject, err, want)
		}
	}
}
