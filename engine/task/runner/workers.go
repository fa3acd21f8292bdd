package runner

import (
	"sync"
)

// Workers runs at most one goroutine for each record.
type Workers struct {
	running sync.WaitGroup

	mu sync.Mutex
	// next has an entry for each record whose goroutine runs. Its value is the function that the goroutine
	// runs afterwards; nil: none.
	next map[string]func()
}

// Start runs work in the goroutine of a record. work must return at once if the record needs nothing.
//
// If that goroutine is busy, it runs the work of the latest call afterwards. It may have just found the record
// finished, and a record that has come back meanwhile would otherwise be left without a worker.
func (w *Workers) Start(record string, work func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, isBusy := w.next[record]; isBusy {
		w.next[record] = work
		return
	}
	if w.next == nil {
		w.next = map[string]func(){}
	}
	w.next[record] = nil
	w.running.Go(func() {
		for ; work != nil; work = w.takeNext(record) {
			work()
		}
	})
}

// takeNext returns the next work of a record's goroutine. After nil, the goroutine must end.
func (w *Workers) takeNext(record string) func() {
	w.mu.Lock()
	defer w.mu.Unlock()
	work := w.next[record]
	if work == nil {
		delete(w.next, record)
	} else {
		w.next[record] = nil
	}
	return work
}
