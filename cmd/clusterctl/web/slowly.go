package web

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// slowWait is how long a first drawing waits for an answer that comes from other machines.
const slowWait = 100 * time.Millisecond

// secondAfter is the longest pause before the second question, because a rate takes two answers.
const secondAfter = time.Second

// slowly keeps asking a question that other machines answer, so that a dead one delays no drawing.
// The function takes the question for the next time, and returns the last answer: the zero value if
// there is none yet.
func slowly[Q, A any](v *visit, every time.Duration, ask func(context.Context, Q) A) func(Q) A {
	var mu sync.Mutex
	var question Q
	var last A
	answered := make(chan struct{})
	keepAsking := func() {
		first := sync.OnceFunc(func() { close(answered) })
		for pause := min(every, secondAfter); ; pause = every {
			mu.Lock()
			q, begun := question, time.Now()
			mu.Unlock()
			a := ask(v.Context(), q)
			mu.Lock()
			last = a
			mu.Unlock()
			first()
			if v.redraw(); !backoff.Sleep(v.Context(), max(pause, drawShare*time.Since(begun))) {
				return
			}
		}
	}
	begin := sync.OnceFunc(func() {
		v.tasks.Go(keepAsking)
		select {
		case <-answered:
		case <-time.After(slowWait):
		}
	})
	return func(q Q) A {
		mu.Lock()
		question = q
		mu.Unlock()
		begin()
		mu.Lock()
		defer mu.Unlock()
		return last
	}
}
