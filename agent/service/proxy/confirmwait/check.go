package confirmwait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

const (
	// checkValidFor is how long a passed check, or a confirmation, lets requests through.
	checkValidFor = time.Second
	// checkTimeMax bounds one check. A sound primary answers at once.
	checkTimeMax = 2 * time.Second
	// longPause outlasts a move and a failover. From then on, waiting only ties up the callers.
	longPause = 30 * time.Second
	// pauseMemory is how far apart two failed checks may be, and still belong to one pause.
	pauseMemory = 30 * time.Second
)

// ErrLongPause says that a route with confirm=always has taken no write for so long that a request
// should be refused without a wait.
var ErrLongPause = errors.New("writes are paused")

// check knows whether one primary could confirm a write now. With confirm=always, a request is not
// forwarded otherwise, so that its caller gets a clear refusal instead of an unknown outcome. No
// guarantee rests on a check. Its goroutine runs only while tickets wait.
type check struct {
	set       *Set
	to        ingress.Dataset
	waiting   map[*Ticket]bool
	isRunning bool

	passedAt               time.Time // zero after a failure
	lastErr                error     // nil after a success
	failingSince, failedAt time.Time
}

// checkOf returns the check of a dataset of the table. The set is locked.
func (s *Set) checkOf(d ingress.Dataset) *check {
	if s.checks[d] == nil {
		s.checks[d] = &check{set: s, to: d, waiting: map[*Ticket]bool{}}
	}
	return s.checks[d]
}

// admit returns why a ticket's request must not be forwarded now. The ticket is woken when that changes.
func (c *check) admit(t *Ticket) error {
	if time.Since(c.passedAt) < checkValidFor {
		return nil
	}
	why := describeDelay(c.to, c.lastErr)
	if c.hasFailedForLong() && time.Since(c.failedAt) < retryPause {
		return fmt.Errorf("%w: %v", ErrLongPause, why)
	}
	c.waiting[t] = true
	t.check = c
	if !c.isRunning {
		c.isRunning = true
		go c.run()
	}
	return why
}

func (c *check) hasFailedForLong() bool {
	return c.lastErr != nil && c.failedAt.Sub(c.failingSince) >= longPause
}

func (c *check) run() {
	for c.isAwaited() {
		ctx, cancel := context.WithTimeout(context.Background(), checkTimeMax)
		_, err := c.set.ask(ctx, c.to, confirm.Call{Dataset: c.to.Name, Stretch: c.to.Stretch, Check: true})
		cancel()
		c.set.mu.Lock()
		c.record(err)
		c.set.mu.Unlock()
		if err != nil {
			<-time.After(retryPause)
		}
	}
}

// isAwaited reports whether the goroutine must go on. After false, the next ticket starts another.
func (c *check) isAwaited() bool {
	c.set.mu.Lock()
	defer c.set.mu.Unlock()
	c.isRunning = len(c.waiting) > 0
	return c.isRunning
}

// record takes the outcome of a check or of a confirmation. The set is locked.
func (c *check) record(err error) {
	beginsPause := c.lastErr == nil || time.Since(c.failedAt) > pauseMemory
	c.lastErr = err
	if err == nil {
		c.passedAt = time.Now()
		c.wakeAll()
		return
	}
	c.passedAt = time.Time{}
	c.failedAt = time.Now()
	if beginsPause {
		c.failingSince = c.failedAt
	}
	if beginsPause || c.hasFailedForLong() {
		c.wakeAll()
	}
}

func (c *check) wakeAll() {
	for t := range c.waiting {
		t.signal()
	}
	clear(c.waiting)
}
