package notify

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/delivery"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// The pause after a failed delivery doubles from retryMin to retryMax.
	retryMin = 5 * time.Second
	retryMax = 5 * time.Minute
	// pingEvery is the time between two pings of a heartbeat.
	pingEvery = time.Minute
)

// courier serves one receiver, in a goroutine of its own, so that it delays no other.
type courier struct {
	Config
	name      string
	receiver  *registry.Receiver
	unchanged registry.Precondition // holds until the receiver is removed or replaced

	sending atomic.Pointer[attempt] // nil: no delivery is under way

	busy         atomic.Bool        // whoever sets it owns the fields below
	state, saved *registry.Notified // nil until the record is read
	notBefore    time.Time
	pause        time.Duration
}

// start acts on a look at the cluster, unless the last delivery is still under way.
func (c *courier) start(ctx context.Context, running *sync.WaitGroup, seen tracker) {
	if !c.busy.CompareAndSwap(false, true) {
		c.sending.Load().withdrawIfOutdated(seen)
		return
	}
	running.Go(func() {
		defer c.busy.Store(false)
		if err := c.serve(ctx, seen); err != nil && ctx.Err() == nil && !errors.Is(err, registry.ErrPrecondition) {
			c.Log.Warn("notifications wait for the cluster store", "receiver", c.name, "error", err)
		}
	})
}

func (c *courier) serve(ctx context.Context, seen tracker) error {
	if err := c.sync(ctx); err != nil {
		return err
	}
	if seen.now.UnixMilli() < c.receiver.MutedUntilUnixMs {
		c.state = proto.CloneOf(c.state)
		for _, notice := range c.state.Notices {
			notice.Kind = kindMuted
		}
		return c.sync(ctx)
	}
	var n news
	var m delivery.Message
	if !c.receiver.Heartbeat {
		due := false
		n, due = decide(seen, c.name, c.state.Notices)
		c.state = proto.CloneOf(c.state)
		if due { // recorded first, so that it outlasts a pause and a change of leader
			c.state.Notices, m = n.ifFailed, n.message(c.Cluster)
		} else if len(n.over) == 0 && !slices.ContainsFunc(c.state.Notices, (*registry.Notice).GetOwed) {
			c.state.Failure, c.state.FailingSinceUnixMs = "", 0 // the problem whose end it missed is back
		}
		if err := c.sync(ctx); err != nil || !due {
			return err
		}
	}
	if seen.now.Before(c.notBefore) {
		return nil
	}
	next := proto.CloneOf(c.state)
	err := c.deliver(ctx, n, m)
	switch now := time.Now(); {
	case ctx.Err() != nil, errors.Is(err, errOutdated):
		return nil
	case err != nil:
		if next.Failure != err.Error() {
			c.Log.Warn("notification not delivered; it is tried again", "receiver", c.name, "error", err)
		}
		next.Failure, next.FailingSinceUnixMs = err.Error(), cmp.Or(next.FailingSinceUnixMs, now.UnixMilli())
		if c.pause = backoff.Double(c.pause, retryMin, retryMax); c.receiver.Heartbeat {
			c.pause = min(c.pause, pingEvery)
		}
		c.notBefore = now.Add(c.pause)
	case c.receiver.Heartbeat: // its time is not recorded, because an idle cluster writes nothing
		next.Failure, next.FailingSinceUnixMs = "", 0
		c.pause, c.notBefore = 0, seen.now.Add(pingEvery)
	default:
		c.Log.Info("notification sent", "receiver", c.name, "new", m.New, "over", m.Over)
		next.Notices, next.Failure, next.FailingSinceUnixMs, next.SentUnixMs = n.ifSent, "", 0, now.UnixMilli()
		c.pause = 0
	}
	c.state = next
	return c.sync(ctx)
}

// sync reads the record the first time, and later writes what has changed. It reads past the copy,
// which may lack the last write of the previous leader.
func (c *courier) sync(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, lookTimeMax)
	defer cancel()
	key := registry.NotifiedKey(c.name)
	if c.state == nil {
		found, err := c.Store.Range(ctx, registry.Single(key))
		if err != nil {
			return err
		}
		c.state = new(registry.Notified)
		for _, rec := range found.Records {
			if state, err := registry.Decode[registry.Notified](rec); err == nil {
				c.state = state
			} else {
				c.Log.Warn("present problems are sent again", "receiver", c.name, "error", err)
			}
		}
		c.saved = c.state
	}
	if proto.Equal(c.state, c.saved) {
		return nil
	}
	_, err := c.Store.Commit(ctx, []registry.Precondition{c.Leader, c.unchanged}, []registry.Op{{Key: key, Value: registry.Encode(c.state)}})
	if err == nil {
		c.saved = c.state
	} else if errors.Is(err, registry.ErrFull) { // messages matter most then; a later call writes the record
		return nil
	}
	return err
}
