package confirmwait

import (
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// StreamAheadMax is how many bytes of one stream may wait for the next confirmation. It bounds the
	// stream's speed to that much for each round.
	StreamAheadMax = 4 << 20
	// allAheadMax is the same for all streams together. Beyond it, each stream reads only one piece ahead.
	allAheadMax = 64 << 20
	// Each route may hold routeAheadMin regardless, so that callers that don't read slow down no other route.
	routeAheadMin = 2 * StreamAheadMax
	// pieceMin is the size up to which reads share a piece, so that memory follows the count of bytes.
	pieceMin = 2 << 10
)

// Budget counts the bytes that the streams of a route hold, and those of all routes.
type Budget struct{ OfRoute, OfAll *atomic.Int64 }

func (b Budget) hasRoom() bool {
	return b.OfAll.Load() < allAheadMax || b.OfRoute.Load() < routeAheadMin
}

// Source is a program's connection, or the body of its answer.
type Source interface {
	// Next returns the bytes that have come, which are valid until its next call.
	Next() ([]byte, error)
	Close() error
}

// Stream passes a program's bytes on, each only after a confirmation that began after it was read.
// The same holds for the stream's end. One goroutine reads from it; any may close it.
type Stream struct {
	from   Source
	wait   func() error
	budget Budget

	arrived chan struct{} // signals that next has grown or ended
	taken   chan struct{} // signals that next is empty again
	closed  chan struct{}
	closing sync.Once

	mu      sync.Mutex
	next    batch // has no confirmation yet
	charged int   // the stream's bytes in the budget

	confirmed batch // only Next touches it
}

// batch is bytes of the program that share a confirmation.
type batch struct {
	pieces [][]byte
	size   int
	end    error // follows the pieces; nil: the program may send more
}

// NewStream begins to read from a program. wait returns nil when all that the program has written so
// far is durable. The caller must close the stream, which closes from.
func NewStream(from Source, wait func() error, budget Budget) *Stream {
	s := &Stream{
		from: from, wait: wait, budget: budget,
		arrived: make(chan struct{}, 1), taken: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	go s.readAhead()
	return s
}

func (s *Stream) readAhead() {
	var err error
	for err == nil && s.awaitRoom() {
		var read []byte
		read, err = s.from.Next()
		s.add(read, err)
	}
}

// awaitRoom reports whether the stream is to read on; false: it is closed.
func (s *Stream) awaitRoom() bool {
	for !s.hasRoom() {
		select {
		case <-s.taken:
		case <-s.closed:
			return false
		}
	}
	return true
}

func (s *Stream) hasRoom() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next.size == 0 || s.next.size < StreamAheadMax && s.budget.hasRoom()
}

// add copies bytes to the next batch.
func (s *Stream) add(read []byte, end error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer notify(s.arrived)
	s.next.end = end
	if len(read) == 0 || s.isClosed() {
		return
	}
	if n := len(s.next.pieces); n == 0 || len(s.next.pieces[n-1]) >= pieceMin {
		s.next.pieces = append(s.next.pieces, nil)
	}
	last := &s.next.pieces[len(s.next.pieces)-1]
	*last = append(*last, read...)
	s.next.size += len(read)
	s.charge(len(read))
}

// charge needs the stream's lock.
func (s *Stream) charge(bytes int) {
	s.charged += bytes
	s.budget.OfRoute.Add(int64(bytes))
	s.budget.OfAll.Add(int64(bytes))
}

func (s *Stream) isClosed() bool {
	select {
	case <-s.closed:
		return true
	default:
		return false
	}
}

func notify(signal chan struct{}) {
	select {
	case signal <- struct{}{}:
	default:
	}
}

// await returns when the next batch is as wanted, patience is over, or the stream is closed.
func (s *Stream) await(isWanted func(batch) bool, timeout <-chan time.Time) {
	for {
		s.mu.Lock()
		has := isWanted(s.next)
		s.mu.Unlock()
		if has {
			return
		}
		select {
		case <-s.arrived:
		case <-timeout:
			return
		case <-s.closed:
			return
		}
	}
}

// confirm has the next batch confirmed, in place of the one that was passed on. After a failure the
// batch is dropped, also if it has the program's close.
func (s *Stream) confirm() error {
	s.mu.Lock()
	s.confirmed = s.next
	s.next = batch{end: s.next.end}
	s.mu.Unlock()
	notify(s.taken)
	err := net.ErrClosed
	if !s.isClosed() {
		err = s.wait()
	}
	if err != nil {
		s.confirmed = batch{end: err}
	}
	return err
}

// Next returns confirmed bytes. After a confirmation that has failed, it returns only that error.
func (s *Stream) Next() ([]byte, error) {
	for len(s.confirmed.pieces) == 0 {
		if s.confirmed.end != nil {
			return nil, s.confirmed.end
		}
		s.await(func(b batch) bool { return b.size > 0 || b.end != nil }, nil)
		_ = s.confirm() // the batch has the error
	}
	piece := s.confirmed.pieces[0]
	s.confirmed.pieces[0] = nil
	s.confirmed.pieces = s.confirmed.pieces[1:]
	s.mu.Lock()
	defer s.mu.Unlock()
	s.charge(-min(len(piece), s.charged)) // Close may have returned all
	return piece, nil
}

// Close drops the bytes that are held.
func (s *Stream) Close() error {
	s.closing.Do(func() { close(s.closed) })
	s.mu.Lock()
	s.next = batch{}
	s.charge(-s.charged)
	s.mu.Unlock()
	return s.from.Close()
}
