package agent

import (
	"sync"
	"time"
)

// leaseWatch knows whether the cluster may have given this machine up. Once the cluster can be
// reached again, it reports what has changed since, one thing after the other: first that a
// unit is to run here, and only then that it went elsewhere long ago. So nothing new is
// started until the machine counts as alive again, and has had time to hear everything.
type leaseWatch struct {
	ttl time.Duration // how long the machine counts as alive without a keep-alive

	mu   sync.Mutex
	kept time.Time // when its last answered keep-alive was sent; zero: none was yet
	back time.Time // when one was answered that may have come too late

	unfollowed bool // the watches are broken
	behind     bool // they have been since the machine came back, so it has heard nothing yet
}

const (
	leasePoll = 250 * time.Millisecond // how often a machine whose lease may have expired checks again
	catchUp   = 500 * time.Millisecond // how long it takes to hear what has changed
)

// answered notes that the registry acknowledged a keep-alive that this machine sent at that time.
func (w *leaseWatch) answered(sent, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.kept.IsZero() && sent.Sub(w.kept) >= w.ttl {
		w.back, w.behind = now, w.unfollowed
	}
	w.kept = sent
}

// followed notes whether the watches work. They are retried with pauses of their own, so they may
// come back seconds after the lease.
func (w *leaseWatch) followed(works bool, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.behind {
		w.back = now
	}
	w.unfollowed = !works
	w.behind = w.unfollowed && now.Before(w.back.Add(catchUp))
}

// holdUntil is when to ask again whether anything new may be started; zero: it may.
func (w *leaseWatch) holdUntil(now time.Time) time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.kept.IsZero(): // what this clusterd knows, it has just read
		return time.Time{}
	case now.Sub(w.kept) >= w.ttl, w.behind:
		return now.Add(leasePoll)
	case now.Before(w.back.Add(catchUp)):
		return w.back.Add(catchUp)
	}
	return time.Time{}
}
