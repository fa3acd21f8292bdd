package confirmwait

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/agent/volume/replica/confirm"
	"github.com/clusterd/clusterd/registry/ingress"
)

// retryPause follows a call that has failed, unless the table names another primary sooner.
const retryPause = 100 * time.Millisecond

// Busy clients send their next request as soon as they have an answer. A call that began at once would
// miss them all, and they would wait for two rounds each. So a call that has confirmed at least
// gatherFrom answers is followed by a pause, until as many have joined again. The pause takes at most
// half of that call's time, and at most gatherMax.
const (
	gatherFrom = 8
	gatherMax  = 100 * time.Millisecond
)

var errAlone = errors.New("no standby has the write")

type queueKey struct {
	dataset string
	stretch uint64
}

// queue has the tickets that wait for one stretch of a dataset. Its goroutine makes one call after
// the other, and ends when no ticket is left.
type queue struct {
	set      *Set
	to       ingress.Dataset
	begun    uint64             // how many calls have
	tickets  map[*Ticket]uint64 // begun, when each one joined
	cancel   context.CancelFunc // ends the call or the pause under way
	lastErr  error              // of the last call
	expected int                // the number of tickets that ends the pause under way; 0: none does
}

// join has a ticket wait for a call that has not begun yet. The set is locked.
func (s *Set) join(t *Ticket, d ingress.Dataset) *queue {
	key := queueKey{d.Name, d.Stretch}
	q := s.queues[key]
	if q == nil {
		q = &queue{set: s, to: d, tickets: map[*Ticket]uint64{}, cancel: func() {}}
		s.queues[key] = q
		go q.run()
	}
	q.tickets[t] = q.begun
	if len(q.tickets) == q.expected {
		q.cancel()
	}
	return q
}

func (q *queue) has(t *Ticket) bool {
	_, waits := q.tickets[t]
	return waits
}

// leave lets a call go on without tickets, since its end would cost the connection to the primary.
func (q *queue) leave(t *Ticket) { delete(q.tickets, t) }

// follow takes the set's new table.
func (q *queue) follow() {
	now, listed := q.set.datasets[q.to.Name]
	if !listed || now == q.to {
		return
	}
	if now.Stretch == q.to.Stretch { // else its tickets have failed
		q.to = now
	} else {
		clear(q.tickets)
	}
	q.cancel()
}

// delay says why its tickets are still waiting.
func (q *queue) delay() error { return describeDelay(q.to, q.lastErr) }

func describeDelay(d ingress.Dataset, lastErr error) error {
	switch {
	case !d.IsReady():
		return notReady(d)
	case lastErr != nil:
		return fmt.Errorf("volume %s at %s: %w", d.Name, d.Address, lastErr)
	}
	return fmt.Errorf("volume %s at %s: its primary has not answered", d.Name, d.Address)
}

// longestWait tells the primary how much time is left for a slow standby.
func (q *queue) longestWait(now time.Time) (longest time.Duration) {
	q.set.mu.Lock()
	defer q.set.mu.Unlock()
	for t := range q.tickets {
		longest = max(longest, now.Sub(t.waitBegan))
	}
	return longest
}

func (q *queue) run() {
	for more := true; more; {
		ctx, cancel := context.WithTimeout(context.Background(), confirm.WaitMax)
		var to ingress.Dataset
		if to, more = q.begin(cancel); more {
			pause := q.call(ctx, to)
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
		cancel()
	}
}

// begin returns where the next call goes; false: the queue has ended.
func (q *queue) begin(cancel context.CancelFunc) (ingress.Dataset, bool) {
	q.set.mu.Lock()
	defer q.set.mu.Unlock()
	if len(q.tickets) == 0 {
		delete(q.set.queues, queueKey{q.to.Name, q.to.Stretch})
		return q.to, false
	}
	q.begun++
	q.cancel, q.expected = cancel, 0
	return q.to, true
}

// call asks once, and returns the pause before the next call.
func (q *queue) call(ctx context.Context, to ingress.Dataset) time.Duration {
	if !to.IsReady() {
		return retryPause
	}
	began := time.Now()
	result, err := q.set.ask(ctx, to, confirm.Call{Dataset: to.Name, Stretch: to.Stretch, Waited: q.longestWait(began)})
	q.set.mu.Lock()
	defer q.set.mu.Unlock()
	isLost := errors.Is(err, confirm.ErrLost)
	lacksStandby := err == nil && result != confirm.Replicated
	q.lastErr = err
	if lacksStandby && q.set.checks[to] != nil {
		q.lastErr = errAlone
	}
	if c := q.set.checks[to]; c != nil {
		c.record(q.lastErr)
	}
	if err != nil && !isLost {
		return retryPause
	}
	before := len(q.tickets)
	mustRepeat := false
	for t, joinedAfter := range q.tickets {
		if lacksStandby && t.always {
			mustRepeat = true
			continue
		}
		if isLost {
			t.fail(to.Name)
		}
		if isLost || joinedAfter < q.begun {
			t.wasAlone = t.wasAlone || result == confirm.Alone
			delete(q.tickets, t)
			t.signal()
		}
	}
	if mustRepeat {
		return retryPause
	}
	if before-len(q.tickets) < gatherFrom {
		return 0
	}
	q.expected = before
	return min(time.Since(began)/2, gatherMax)
}
