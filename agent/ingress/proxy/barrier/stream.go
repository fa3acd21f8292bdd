package barrier

import (
	"io"
	"net"
	"net/http"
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
	// A stream waits with a small buffer, and reads with a large one while the program has more.
	smallPiece = 2 << 10
	largePiece = 64 << 10
)

// Budget counts the bytes that the streams of one proxy hold. The zero value is ready.
type Budget struct{ held atomic.Int64 }

// Stream passes a program's bytes on, each only after a confirmation that began after it was read.
// The same holds for the stream's end. One goroutine reads from it; any may close it.
type Stream struct {
	from   io.ReadCloser
	wait   func() error
	budget *Budget

	arrived chan struct{} // signals that next has grown or ended
	taken   chan struct{} // signals that next is empty again
	closed  chan struct{}
	closing sync.Once

	mu      sync.Mutex
	next    batch // has no confirmation yet
	charged int   // the stream's bytes in the budget

	confirmed batch // only Read touches it
}

// batch is bytes of the program that share a confirmation.
type batch struct {
	pieces [][]byte
	size   int
	end    error // follows the pieces; nil: the program may send more
}

// NewStream begins to read from a program. wait returns nil when all that the program has written so
// far is durable. The caller must close the stream, which closes from.
func NewStream(from io.ReadCloser, wait func() error, budget *Budget) *Stream {
	s := &Stream{
		from: from, wait: wait, budget: budget,
		arrived: make(chan struct{}, 1), taken: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	go s.readAhead()
	return s
}

func (s *Stream) readAhead() {
	small := make([]byte, smallPiece)
	for buffer := small; s.awaitRoom(); {
		n, err := s.from.Read(buffer)
		s.add(buffer[:n], err)
		switch {
		case err != nil:
			return
		case n < smallPiece:
			buffer = small
		case len(buffer) == smallPiece:
			buffer = make([]byte, largePiece)
		}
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
	return s.next.size == 0 || s.next.size < StreamAheadMax && s.budget.held.Load() < allAheadMax
}

// add copies bytes to the next batch. Small ones share a piece, so that memory follows the count of bytes.
func (s *Stream) add(read []byte, end error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer notify(s.arrived)
	s.next.end = end
	if len(read) == 0 || s.isClosed() {
		return
	}
	if n := len(s.next.pieces); n == 0 || len(s.next.pieces[n-1]) >= smallPiece {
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
	s.budget.held.Add(int64(bytes))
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
func (s *Stream) await(isWanted func(batch) bool, patience <-chan time.Time) {
	for {
		s.mu.Lock()
		has := isWanted(s.next)
		s.mu.Unlock()
		if has {
			return
		}
		select {
		case <-s.arrived:
		case <-patience:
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

// Read returns the error of a confirmation that has failed, from then on.
func (s *Stream) Read(p []byte) (int, error) {
	for len(s.confirmed.pieces) == 0 {
		if s.confirmed.end != nil {
			return 0, s.confirmed.end
		}
		s.await(func(b batch) bool { return b.size > 0 || b.end != nil }, nil)
		_ = s.confirm() // the batch has the error
	}
	n, _ := (*net.Buffers)(&s.confirmed.pieces).Read(p) // its error is only the end of the batch
	s.mu.Lock()
	defer s.mu.Unlock()
	s.charge(-min(n, s.charged)) // Close may have returned all
	return n, nil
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

// HoldStream is [Hold] for an answer whose every part waits, as the messages of a WebSocket or of gRPC do.
// An answer that ends within patience needs only one confirmation.
func HoldStream(res *http.Response, patience time.Duration, wait func() error, budget *Budget) (*http.Response, error) {
	// A read sets the trailers of res, in the stream's goroutine. So the caller gets a copy.
	held := new(*res)
	held.Trailer = res.Trailer.Clone()
	s := NewStream(res.Body, wait, budget)
	held.Body = withTrailers{s, res, held}
	if program, isConnection := res.Body.(io.Writer); isConnection && res.StatusCode == http.StatusSwitchingProtocols {
		held.Body = upgraded{s, program}
	} else {
		s.await(func(b batch) bool { return b.end != nil }, time.After(patience))
	}
	if err := s.confirm(); err != nil {
		s.Close()
		return nil, err
	}
	return held, nil
}

// withTrailers passes an answer's trailers on with its confirmed end.
type withTrailers struct {
	*Stream
	from, held *http.Response
}

func (b withTrailers) Read(p []byte) (int, error) {
	n, err := b.Stream.Read(p)
	if err == io.EOF {
		b.held.Trailer = b.from.Trailer
	}
	return n, err
}

// upgraded is a connection after a change of protocol. The caller's bytes pass at once.
type upgraded struct {
	*Stream
	io.Writer
}

// CloseWrite passes on the caller's half-close.
func (u upgraded) CloseWrite() error {
	if program, can := u.Writer.(interface{ CloseWrite() error }); can {
		return program.CloseWrite()
	}
	return http.ErrNotSupported
}
