package notify

import (
	"context"
	"errors"
	"slices"

	"github.com/clusterd/clusterd/registry/calls/delivery"
)

// errOutdated is no failure of the receiver. The message's problems stay owed.
var errOutdated = errors.New("a machine in the message has returned")

// attempt is a delivery that is under way.
type attempt struct {
	fresh  []finding
	cancel context.CancelCauseFunc
}

func (c *courier) deliver(ctx context.Context, n news, m delivery.Message) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.sending.Store(&attempt{n.fresh, cancel})
	defer c.sending.Store(nil)
	err := c.Send(ctx, c.name, c.receiver, m)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// withdrawIfOutdated ends a delivery that has hung through a partition, and would advise a restore after
// it. Only dead machines count, so that a unit which alternates can't starve a slow receiver.
func (a *attempt) withdrawIfOutdated(seen tracker) {
	hasReturned := func(f finding) bool { return f.Absent && f.Bad && !seen.findings[f.identity].last.Equal(seen.now) }
	if a != nil && slices.ContainsFunc(a.fresh, hasReturned) {
		a.cancel(errOutdated)
	}
}
