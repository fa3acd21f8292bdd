package feed

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// RoundPause is the least time between two rounds. A change after a quiet moment waits for
	// nothing, and a burst of changes takes few rounds.
	RoundPause = 5 * time.Millisecond
	// PollInterval is how often machines are checked for what gossip and time have changed.
	PollInterval = 200 * time.Millisecond
)

// Signal wakes one goroutine. Raising it again before that has woken adds nothing.
type Signal chan struct{}

// NewSignal returns one that is not raised.
func NewSignal() Signal { return make(Signal, 1) }

// Raise never blocks.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Source is a directory as its [Loop] sees it. Round runs beside the other functions.
type Source struct {
	Round    func()      // makes what is out of date
	Followed func() bool // there are followers
	Drifted  func() bool // gossip or time have changed a machine since it was judged
	// Confirm waits until the copy has all that the registry has, and then judges such machines again.
	Confirm func(context.Context) error
	Dismiss func(cause error) // ends the calls of all followers
}

// Loop drives a directory.
type Loop struct {
	running      sync.Mutex
	work, joined Signal
}

// NewLoop returns one that does not run yet.
func NewLoop() *Loop { return &Loop{work: NewSignal(), joined: NewSignal()} }

// Work asks for a round.
func (l *Loop) Work() { l.work.Raise() }

// Joined says that there is a new follower.
func (l *Loop) Joined() { l.joined.Raise() }

// Run drives s until ctx ends, and then dismisses its followers. Without work and followers it
// does nothing. A second Run waits for the first to end.
func (l *Loop) Run(ctx context.Context, s Source) {
	l.running.Lock()
	defer l.running.Unlock()
	var polling sync.WaitGroup
	defer polling.Wait()
	polling.Go(func() { l.poll(ctx, s) })
	for {
		select {
		case <-ctx.Done():
			s.Dismiss(handler.RoleEnded())
			return
		case <-l.work:
			s.Round()
			backoff.Sleep(ctx, RoundPause)
		}
	}
}

// poll notices the changes that come without an event in the registry, until ctx ends. A control
// machine that is cut off takes all others for dead, so the copy is confirmed before such a change
// is sent, and at each beat.
func (l *Loop) poll(ctx context.Context, s Source) {
	for confirmed := time.Now(); l.awaitFollowers(ctx, s) && backoff.Sleep(ctx, PollInterval); {
		if !s.Drifted() && time.Since(confirmed) < api.WatchBeat {
			continue
		}
		if err := s.Confirm(ctx); err != nil {
			s.Dismiss(err)
			continue
		}
		confirmed = time.Now()
	}
}

// awaitFollowers returns when there are followers; false: ctx has ended.
func (l *Loop) awaitFollowers(ctx context.Context, s Source) bool {
	if !s.Followed() {
		select {
		case <-ctx.Done():
		case <-l.joined:
		}
	}
	return ctx.Err() == nil
}
