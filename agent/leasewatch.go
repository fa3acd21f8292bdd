package agent

import (
	"sync"
	"time"
)

// leaseWatch is whether the cluster may have given this machine up. Once the cluster can be
// reached again, it reports what has changed since, one thing after the other: first that a
// unit is to run here, and only then that it went elsewhere long ago. So nothing new is
// started until the machine counts as alive again, and has had time to hear everything.
type leaseWatch struct {
	ttl time.Duration // how long the machine counts as alive without a keep-alive

	mu   sync.Mutex
	kept time.Time // when its last answered keep-alive was sent; zero: none was yet
	back time.Time // when one was answered that may have come too late
}

const (
	leasePoll = 250 * time.Millisecond // how often a machine in doubt looks whether it still is
	catchUp   = 500 * time.Millisecond // how long it takes to hear what has changed
)

// answered notes that the registry acknowledged a keep-alive that this machine sent at that time.
func (d *leaseWatch) answered(sent, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.kept.IsZero() && sent.Sub(d.kept) >= d.ttl {
		d.back = now
	}
	d.kept = sent
}

// holdUntil is when to ask again whether anything new may be started; zero: it may.
func (d *leaseWatch) holdUntil(now time.Time) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.kept.IsZero(): // what this clusterd knows, it has just read
		return time.Time{}
	case now.Sub(d.kept) >= d.ttl:
		return now.Add(leasePoll)
	case now.Before(d.back.Add(catchUp)):
		return d.back.Add(catchUp)
	}
	return time.Time{}
}
