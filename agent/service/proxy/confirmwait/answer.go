package confirmwait

import (
	"io"
	"net/http"
	"time"
)

// ReadAheadMax is the size in bytes up to which an answer can do with one confirmation.
const ReadAheadMax = 32 << 10

// Hold returns a program's answer once wait has succeeded. If the answer had not ended by then,
// the end of its body waits again: programs can commit after their headers. An answer of unknown
// length gets patience to end. After an error, res is closed.
func Hold(res *http.Response, timeout time.Duration, wait func() error) (*http.Response, error) {
	if res.StatusCode == http.StatusSwitchingProtocols { // its body is the connection
		if err := wait(); err != nil {
			res.Body.Close()
			return nil, err
		}
		return res, nil
	}
	// A read sets the trailers of res, maybe in another goroutine. So the caller gets a copy.
	held := new(*res)
	held.Trailer = res.Trailer.Clone()
	b := &body{from: res, held: held, wait: wait}
	held.Body = b
	b.readAhead(timeout)
	err := b.err
	if b.isConfirmed = err == io.EOF; err == nil || b.isConfirmed {
		err = wait()
	}
	if err != nil {
		b.Close()
		return nil, err
	}
	return held, nil
}

// body is the body of a held answer.
type body struct {
	from, held  *http.Response
	wait        func() error
	isConfirmed bool // its end needs no further wait

	ahead   []byte          // read from the program, and not passed on yet
	pending chan readResult // of the read into the spare capacity of ahead; nil: none is under way
	err     error           // that follows ahead
	passed  int64
}

type readResult struct {
	n   int
	err error
}

// readAhead reads until the answer ends, the buffer is full, or patience is over.
func (b *body) readAhead(timeout time.Duration) {
	size := b.from.ContentLength
	var over <-chan time.Time
	switch {
	case size > ReadAheadMax:
		return
	case size < 0:
		size, over = ReadAheadMax, time.After(timeout)
	}
	b.ahead = make([]byte, 0, size+1) // one more, so that a read can find the end
	for b.err == nil && len(b.ahead) < cap(b.ahead) {
		spare, result := b.ahead[len(b.ahead):cap(b.ahead)], make(chan readResult, 1)
		b.pending = result
		go func() {
			n, err := b.from.Body.Read(spare)
			result <- readResult{n, err}
		}()
		select {
		case r := <-result:
			b.take(r)
		case <-over:
			return
		}
	}
}

func (b *body) take(r readResult) {
	b.ahead, b.err, b.pending = b.ahead[:len(b.ahead)+r.n], r.err, nil
}

// next reads the program's body, beginning with what was read ahead.
func (b *body) next(p []byte) (n int, err error) {
	if len(b.ahead) == 0 && b.pending != nil {
		b.take(<-b.pending)
	}
	if len(b.ahead) > 0 {
		n = copy(p, b.ahead)
		b.ahead = b.ahead[n:]
		return n, nil
	}
	if b.err == nil {
		n, b.err = b.from.Body.Read(p)
	}
	return n, b.err
}

func (b *body) Read(p []byte) (int, error) {
	n, err := b.next(p)
	b.passed += int64(n)
	// With its last byte, a client takes an answer of known length for complete.
	isLast := b.passed == b.from.ContentLength
	for extra := 0; isLast && err == nil; {
		if extra, err = b.next(make([]byte, 1)); extra > 0 {
			err = http.ErrContentLength
		}
	}
	if err == io.EOF && !b.isConfirmed {
		if failed := b.wait(); failed != nil {
			err = failed
		}
		b.isConfirmed = err == io.EOF
	}
	switch {
	case err == io.EOF:
		b.held.Trailer = b.from.Trailer
	case err != nil:
		b.ahead, b.err = nil, err
		return 0, err
	}
	return n, err
}

func (b *body) Close() error {
	err := b.from.Body.Close() // it ends a read under way
	if b.pending != nil {
		<-b.pending
		b.pending = nil
	}
	return err
}
