package replicator

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// slowAnswerMax is well below the time for which clients wait for an answer.
const slowAnswerMax = 20 * time.Second

// slowCall runs one call at a time that may take longer than a client waits. The client repeats
// the call with the same ID until it has ended.
type slowCall[Out any] struct {
	mu   sync.Mutex
	last *attempt[Out]
}

// attempt has its result once done is closed.
type attempt[Out any] struct {
	id     string
	done   chan struct{}
	out    Out
	err    error
	cancel context.CancelFunc
}

// await begins the work unless it has begun, and waits a while for its end. The work goes on when
// the caller leaves, until the service stops.
func (s *slowCall[Out]) await(ctx context.Context, k *replicator, id string, work func(context.Context) (Out, error)) (out Out, ended bool, err error) {
	a, err := s.begin(id, func(a *attempt[Out]) {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		a.cancel = cancel
		k.workers.Go(func() {
			defer close(a.done)
			a.out, a.err = work(ctx)
		})
		k.workers.Go(func() {
			defer cancel()
			select {
			case <-a.done:
			case <-k.stopping:
			}
		})
	})
	if err != nil {
		return out, true, err
	}
	select {
	case <-a.done:
		if a.err != nil && operationOf(id) != "" {
			s.forget(a)
		}
		return a.out, true, a.err
	case <-time.After(slowAnswerMax):
	case <-ctx.Done():
	}
	return out, false, nil
}

func (s *slowCall[Out]) begin(id string, start func(*attempt[Out])) (*attempt[Out], error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == "" {
		return nil, errNoRequestID()
	}
	if s.last != nil {
		if s.last.id == id {
			return s.last, nil
		}
		select {
		case <-s.last.done:
		default:
			return nil, api.Conflict("an earlier request of this kind is still under way; try again afterwards")
		}
	}
	s.last = &attempt[Out]{id: id, done: make(chan struct{})}
	start(s.last)
	return s.last, nil
}

// isBusyWithOther reports whether the work of another ID is under way.
func (s *slowCall[Out]) isBusyWithOther(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last != nil && s.last.id != id && !isClosed(s.last.done)
}

func errNoRequestID() error {
	return api.BadRequest("the request has no ID; make one up, and repeat the request with it until the answer says that it is done")
}

// forget lets an operation try again with the same ID.
func (s *slowCall[Out]) forget(a *attempt[Out]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == a {
		s.last = nil
	}
}

// cancel interrupts an operation's work.
func (s *slowCall[Out]) cancel(operation string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != nil && operationOf(s.last.id) == operation {
		s.last.cancel()
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
