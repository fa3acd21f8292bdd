package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Leadership is held from the moment Campaign returns it until Done. Every
// write made under it carries Guard, or that of the last Fence, so that none
// commits later on.
type Leadership struct {
	store        Store
	lease        LeaseID
	precondition Precondition
	cancel       context.CancelFunc
	ended        sync.WaitGroup
	done         chan struct{}
}

// Precondition is the condition that this leadership, and no later one, still holds.
func (l *Leadership) Precondition() Precondition { return l.precondition }

// Fence stops writes whose answer was lost and that may still be on their way, by
// writing the leader's record again. Writes guarded by the record's former modification
// can't commit any more; later ones need the precondition that Fence returns. It does not stop
// writes guarded by Guard. An error is the registry's, or ErrPrecondition if another machine
// leads; it comes with the precondition of the record as it was read.
func (l *Leadership) Fence(ctx context.Context) (Precondition, error) {
	now, err := l.store.Range(ctx, Single(LeaderKey))
	if err != nil {
		return Precondition{}, fmt.Errorf("fence off late writes: %w", err)
	}
	if len(now.Records) == 0 || now.Records[0].Created != l.precondition.Created {
		return Precondition{}, fmt.Errorf("fence off late writes: another engine leads: %w", ErrPrecondition)
	}
	rec := now.Records[0]
	before := Precondition{Key: LeaderKey, Modified: rec.Modified}
	at, err := l.store.Commit(ctx, []Precondition{before}, []Op{{Key: LeaderKey, Value: rec.Value, Lease: l.lease}})
	if err != nil {
		return before, fmt.Errorf("fence off late writes: %w", err)
	}
	return Precondition{Key: LeaderKey, Modified: at}, nil
}

// Done is closed once the lease may have run out: counted from before the last
// acknowledged keep-alive was sent, less a tenth for clocks that run unevenly.
func (l *Leadership) Done() <-chan struct{} { return l.done }

// Context returns a context for work under this leadership: it ends with
// parent or with Done, whichever comes first.
func (l *Leadership) Context(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(parent)
	go func() {
		defer cancel()
		select {
		case <-l.done:
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Resign gives the leadership up at once, so that another candidate need not
// wait for the lease to run out. Done is closed when it returns.
func (l *Leadership) Resign(ctx context.Context) error {
	l.cancel()
	l.ended.Wait()
	err := l.store.Revoke(ctx, l.lease)
	if err != nil && !errors.Is(err, ErrLeaseGone) {
		return fmt.Errorf("resign: %w", err)
	}
	return nil
}

// Campaign waits until me leads, and returns an error only when ctx ends. It
// waits for the deletion of the leader's record, without polling. The lease lasts
// ttl and is kept alive each keepAlive, which must be less than half of ttl. A
// machine that was removed from the cluster never leads, and nor does one whose conditions fail.
func Campaign(
	ctx context.Context, store Store, me *Leader, ttl, keepAlive time.Duration, log *slog.Logger,
	conditions ...Precondition,
) (*Leadership, error) {
	if keepAlive <= 0 || keepAlive*2 >= ttl {
		return nil, fmt.Errorf("campaign: a keep-alive each %v is too rare for a lease of %v: %w", keepAlive, ttl, ErrInvalid)
	}
	c := candidate{store: store, value: Encode(me), removed: RemovedKey(MachineID(me.Machine)), ttl: ttl, keepAlive: keepAlive, log: log}
	c.conditions = conditions
	var pause backoff.Backoff
	for failures := 0; ctx.Err() == nil; {
		leadership, err := c.try(ctx)
		switch {
		case leadership != nil:
			return leadership, nil
		case err == nil:
			pause.Reset()
			failures = 0
		case ctx.Err() == nil:
			failures++
			if failures == 5 { // after about a second: a problem that ends sooner needs no attention
				log.Warn("engine election waits", "error", err)
			}
			pause.Wait(ctx)
		}
	}
	return nil, fmt.Errorf("campaign: %w", ctx.Err())
}

type candidate struct {
	store     Store
	value     []byte
	removed   string // the key that says that this machine was removed
	ttl       time.Duration
	keepAlive time.Duration
	log       *slog.Logger

	conditions []Precondition
	refusals   int // of its claims, since it has last seen a leader
}

// refusalsMax is how many claims in a row may fail by chance. After that, a condition is the cause.
const refusalsMax = 3

// try stands for election once. If it returns neither a leadership nor an
// error, another machine was or became the leader: try again.
func (c *candidate) try(ctx context.Context) (*Leadership, error) {
	now, err := c.store.Range(ctx, Single(LeaderKey))
	if err != nil {
		return nil, err
	}
	if len(now.Records) > 0 {
		c.refusals = 0
		return nil, c.awaitVacancy(ctx, now.Revision)
	}
	leadership, err := c.claim(ctx)
	if leadership != nil || err != nil {
		return leadership, err
	}
	c.refusals++
	if c.refusals > refusalsMax {
		return nil, ErrPrecondition // so that Campaign pauses
	}
	return nil, nil
}

// claim writes the leader's record if there is none.
func (c *candidate) claim(ctx context.Context) (*Leadership, error) {
	asked := time.Now()
	lease, err := c.store.Grant(ctx, 0, c.ttl)
	if err != nil {
		return nil, err
	}
	vacant := Precondition{Key: LeaderKey}
	preconditions := append([]Precondition{{Key: c.removed}, vacant}, c.conditions...)
	_, err = c.store.Commit(ctx, preconditions, []Op{{Key: LeaderKey, Value: c.value, Lease: lease}})
	won, lost := c.outcome(ctx, lease, err)
	if won == nil {
		c.dropLease(ctx, lease)
		return nil, lost
	}
	return c.lead(lease, *won, asked), nil
}

// outcome finds out whether a commit whose answer was err made lease's holder
// the leader: it reads what is there, as an unanswered commit may have been done.
func (c *candidate) outcome(ctx context.Context, lease LeaseID, err error) (*Record, error) {
	if errors.Is(err, ErrPrecondition) {
		if mark, err := c.store.Range(ctx, Single(c.removed)); err == nil && len(mark.Records) > 0 {
			return nil, ErrRemoved
		}
		return nil, nil
	}
	now, readErr := c.store.Range(ctx, Single(LeaderKey))
	if readErr != nil {
		return nil, errors.Join(err, readErr)
	}
	if len(now.Records) > 0 && now.Records[0].Lease == lease {
		return &now.Records[0], nil
	}
	return nil, err
}

func (c *candidate) dropLease(ctx context.Context, lease LeaseID) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if err := c.store.Revoke(ctx, lease); err != nil {
		c.log.Debug("election lease not revoked; it will expire", "error", err)
	}
}

func (c *candidate) awaitVacancy(ctx context.Context, after Revision) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for changes := range c.store.Watch(ctx, Single(LeaderKey), after) {
		if changes.Err != nil && !errors.Is(changes.Err, ErrCompacted) {
			return changes.Err
		}
		for _, e := range changes.Events {
			if e.Deleted {
				return nil
			}
		}
	}
	return nil
}

func (c *candidate) lead(lease LeaseID, won Record, asked time.Time) *Leadership {
	ctx, cancel := context.WithCancel(context.Background())
	l := &Leadership{
		store:        c.store,
		lease:        lease,
		precondition: Precondition{Key: LeaderKey, Created: won.Created},
		cancel:       cancel,
		done:         make(chan struct{}),
	}
	l.ended.Go(func() {
		defer close(l.done)
		c.keep(ctx, lease, asked)
		cancel()
	})
	l.ended.Go(func() {
		c.watchLeaderKey(ctx, won)
		cancel()
	})
	return l
}

// keep returns when the lease may have run out, or ctx ended.
func (c *candidate) keep(ctx context.Context, lease LeaseID, asked time.Time) {
	valid := c.ttl - c.ttl/10
	deadline := asked.Add(valid)
	for {
		if !backoff.Sleep(ctx, min(c.keepAlive, time.Until(deadline))) {
			return
		}
		if !time.Now().Before(deadline) {
			c.log.Warn("engine leadership lost: no keep-alive was answered in time", "valid", valid)
			return
		}
		sent := time.Now()
		try, cancel := context.WithDeadline(ctx, deadline)
		_, err := c.store.KeepAlive(try, lease)
		cancel()
		switch {
		case err == nil:
			deadline = sent.Add(valid)
		case errors.Is(err, ErrLeaseGone):
			c.log.Warn("engine leadership lost: its lease is gone")
			return
		default:
			c.log.Debug("engine's keep-alive not answered", "error", err)
		}
	}
}

// watchLeaderKey returns when the leader's record is no longer the one it won. While
// the lease is kept, that only happens if somebody else deletes the record.
func (c *candidate) watchLeaderKey(ctx context.Context, won Record) {
	for ctx.Err() == nil {
		for changes := range c.store.Watch(ctx, Single(LeaderKey), won.Modified) {
			for _, e := range changes.Events {
				if e.Deleted || e.Created != won.Created {
					c.log.Warn("engine leadership lost: its record was deleted")
					return
				}
			}
		}
		if !backoff.Sleep(ctx, c.keepAlive) {
			return
		}
		now, err := c.store.Range(ctx, Single(LeaderKey))
		if err != nil {
			continue
		}
		if len(now.Records) == 0 || now.Records[0].Created != won.Created {
			return
		}
		won.Modified = now.Revision
	}
}
