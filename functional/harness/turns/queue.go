package turns

import (
	"slices"
	"sync"
)

// Kind says what a turn is for. A kind goes before the kinds that follow it here.
//
// Tests with a lab of their own go before those that borrow one, or the borrowed labs would stand
// idle meanwhile. An idle lab takes a tenth of a core: a dozen labs leave two cores so little for
// work that all tests take longer, and machines miss their leases.
type Kind byte

const (
	// Serial takes all places, for the tests of a program that are not parallel. Each program asks once.
	Serial Kind = iota
	// Busy takes the places of two cores, for a lab whose clients write to replicated volumes all the
	// time. With less, a confirmation takes seconds, and the test measures the host instead of the cluster.
	Busy
	// Own takes one place, for a test that boots a lab.
	Own
	// Borrowed takes one place, for a test that uses a shared lab.
	Borrowed

	kinds
)

const busyCores = 2

// Config sizes a queue. All numbers must be positive.
type Config struct {
	Places int // how many labs run at once
	Cores  int // of this host
	// Programs is how many programs will ask for a [Serial] turn. No turn begins before all have
	// asked, so that nothing is compiled or linked beside a lab.
	Programs int
}

// queue decides whose turn it is.
type queue struct {
	placesOf [kinds]int

	mu              sync.Mutex
	free            int // places
	missingPrograms int
	lines           [kinds][]*ticket
}

// ticket is a request for a turn.
type ticket struct {
	kind     Kind
	admitted chan struct{} // is closed when the turn has come
}

func newQueue(c Config) *queue {
	busy := min(max(c.Places*busyCores/c.Cores, 1), c.Places)
	return &queue{
		placesOf:        [kinds]int{Serial: c.Places, Busy: busy, Own: 1, Borrowed: 1},
		free:            c.Places,
		missingPrograms: c.Programs,
	}
}

func (q *queue) join(kind Kind) *ticket {
	q.mu.Lock()
	defer q.mu.Unlock()
	t := &ticket{kind: kind, admitted: make(chan struct{})}
	q.lines[kind] = append(q.lines[kind], t)
	if kind == Serial {
		q.missingPrograms--
	}
	q.admit()
	return t
}

// leave ends a turn, or the wait for it.
func (q *queue) leave(t *ticket) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if i := slices.Index(q.lines[t.kind], t); i >= 0 {
		q.lines[t.kind] = slices.Delete(q.lines[t.kind], i, i+1)
	} else {
		q.free += q.placesOf[t.kind]
	}
	q.admit()
}

// stopExpecting lets turns begin without the programs that have not asked yet.
func (q *queue) stopExpecting() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.missingPrograms = 0
	q.admit()
}

// admit gives the free places away. The caller holds the lock.
func (q *queue) admit() {
	if q.missingPrograms > 0 {
		return
	}
	for kind, places := range q.placesOf {
		for q.free >= places && len(q.lines[kind]) > 0 {
			close(q.lines[kind][0].admitted)
			q.lines[kind] = q.lines[kind][1:]
			q.free -= places
		}
	}
}
