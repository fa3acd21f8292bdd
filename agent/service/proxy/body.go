package proxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

var errBodyGone = errors.New("the request's body can't be read again")

// body is a request's body. It keeps its beginning, so that another attempt can read it again.
// Transports read it in goroutines of their own, which may outlast an attempt and the handler.
type body struct {
	from   io.Reader
	client *http.ResponseController
	stall  time.Duration // how long a read may take; zero: any time

	size     atomic.Int64          // read so far
	result   atomic.Pointer[error] // of the last read; io.EOF if all went well
	current  atomic.Pointer[bodyReader]
	finished atomic.Bool

	mu   sync.Mutex // held during a read
	kept []byte
}

// reader reads the body from its beginning, and ends all earlier readers.
func (b *body) reader() io.ReadCloser {
	r := &bodyReader{body: b}
	b.current.Store(r)
	return r
}

// piped is reader with a Close that interrupts a Read. Without that, an HTTP/2 transport can't
// end a call while the client is silent. Nor does it watch ctx during a Read.
func (b *body) piped(ctx context.Context, buffers *bufferPool) io.ReadCloser {
	from := b.reader()
	r, w := io.Pipe()
	go func() {
		defer context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })()
		buffer := buffers.Get()
		defer buffers.Put(buffer)
		_, err := io.CopyBuffer(w, from, buffer)
		w.CloseWithError(err)
	}()
	return r
}

func (b *body) canReplay() bool { return b == nil || b.size.Load() <= replayBytesMax }

func (b *body) isRead() bool { return b == nil || b.err() == io.EOF }

// whole returns nil unless all of the body was read and kept. Nothing changes it after that.
func (b *body) whole() []byte {
	if b.err() != io.EOF || !b.canReplay() {
		return nil
	}
	return b.kept
}

func (b *body) err() error {
	if b == nil || b.result.Load() == nil {
		return nil
	}
	return *b.result.Load()
}

// finish ends all reading, before the handler returns. The server then discards some of the rest,
// so that the client gets the answer and not a reset; that may take a second.
func (b *body) finish() {
	if b.isRead() {
		return
	}
	b.finished.Store(true)
	b.client.SetReadDeadline(time.Unix(1, 0))
	b.mu.Lock()
	defer b.mu.Unlock()
	b.client.SetReadDeadline(time.Now().Add(time.Second))
}

func (b *body) readClient(p []byte) (int, error) {
	if b.stall > 0 {
		b.client.SetReadDeadline(time.Now().Add(b.stall))
		defer b.client.SetReadDeadline(time.Time{})
	}
	if b.finished.Load() { // finish may have set its deadline before this one
		return 0, errBodyGone
	}
	return b.from.Read(p)
}

type bodyReader struct {
	*body
	offset int64
}

func (r *bodyReader) Read(p []byte) (n int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.current.Load() != r, r.finished.Load():
		return 0, errBodyGone
	case r.offset < int64(len(r.kept)):
		n = copy(p, r.kept[r.offset:])
	case r.offset < r.size.Load():
		return 0, errBodyGone
	case r.err() != nil:
		return 0, r.err()
	default:
		if n, err = r.readClient(p); r.size.Add(int64(n)) <= replayBytesMax {
			r.kept = append(r.kept, p[:n]...)
		}
		if err != nil {
			r.result.Store(new(err))
		}
	}
	r.offset += int64(n)
	return n, err
}

func (r *bodyReader) Close() error { return nil }
