package overlayd

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	retryFirst = 50 * time.Millisecond
	retryMax   = 5 * time.Second
)

// stage applies the latest of the values that one goroutine gives it.
type stage[T any] struct {
	values chan T
	woken  chan struct{}
	urged  chan struct{}
}

func newStage[T any]() stage[T] {
	return stage[T]{make(chan T, 1), make(chan struct{}, 1), make(chan struct{}, 1)}
}

func (s stage[T]) set(v T) {
	select {
	case <-s.values:
	default:
	}
	s.values <- v
}

// wake has the last value applied again. Anybody may call it.
func (s stage[T]) wake() { nudge(s.woken) }

// urge is wake without the wait for the stage's rest.
func (s stage[T]) urge() { nudge(s.urged) }

func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// run calls apply for each value, after a failure, and once a minute. However often it is woken,
// that takes a fifth of its time at most; a new value never waits for this.
func (s stage[T]) run(ctx context.Context, apply func(T) (ok bool)) {
	var value T
	select {
	case value = <-s.values:
	case <-ctx.Done():
	}
	for pause := time.Duration(0); ctx.Err() == nil; {
		began, next := time.Now(), time.Minute
		if apply(value) {
			pause = 0
		} else {
			pause = backoff.Double(pause, retryFirst, retryMax)
			next = pause
		}
		due, rested := time.After(next), time.After(min(10*time.Millisecond+4*time.Since(began), time.Second))
		var woken chan struct{}
		for waiting := true; waiting; {
			waiting = false
			select {
			case <-rested:
				woken, waiting = s.woken, true
			case value = <-s.values:
			case <-woken:
			case <-s.urged:
			case <-due:
			case <-ctx.Done():
			}
		}
	}
}
