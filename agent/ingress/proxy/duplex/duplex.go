package duplex

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// HalfClosedMax is how long a connection may be silent after one side has closed. A close looks like a
// half-close, so a peer that hangs would keep the connection for ever.
const HalfClosedMax = 10 * time.Minute

// A direction waits with a small buffer, and takes a large one while its source has more.
const (
	smallBuffer = 2 << 10
	largeBuffer = 128 << 10
)

var largeBuffers = sync.Pool{New: func() any { return new([largeBuffer]byte) }}

var errSilent = fmt.Errorf("it was half-closed, and silent for %v", HalfClosedMax)

// Side is the caller's or the program's connection.
type Side interface {
	io.ReadWriteCloser
	CloseWrite() error
	// SetLinger is that of a TCP connection: with 0, a close is a reset.
	SetLinger(seconds int) error
}

// Traffic is what a connection has carried. It may be read during [Join].
type Traffic struct {
	ToCaller, ToProgram atomic.Int64 // bytes

	lastUnixNano atomic.Int64
}

// Touch counts as traffic now.
func (t *Traffic) Touch() { t.lastUnixNano.Store(time.Now().UnixNano()) }

// Silence is the time since the last traffic.
func (t *Traffic) Silence() time.Duration { return time.Since(time.Unix(0, t.lastUnixNano.Load())) }

// writeError says that a direction's destination takes no more bytes.
type writeError struct{ error }

// Join returns when both directions have ended, one has failed, or ctx ends. It closes both sides.
// The error is nil after a regular end.
func Join(ctx context.Context, caller, program Side, traffic *Traffic) error {
	var directions sync.WaitGroup
	defer directions.Wait()
	defer caller.Close()
	defer program.Close()
	// Until a side has had its regular end, any close resets it. That includes the death of this process.
	_ = errors.Join(caller.SetLinger(0), program.SetLinger(0)) // the first read finds a connection that is gone
	traffic.Touch()

	requests := make(chan error, 1)
	answers := make(chan error, 1)
	directions.Go(func() { requests <- traffic.carry(program, caller, &traffic.ToProgram) })
	directions.Go(func() { answers <- traffic.carry(caller, program, &traffic.ToCaller) })
	var silence <-chan time.Time
	for open := 2; open > 0; {
		select {
		case err := <-requests:
			// A program may answer and close without reading all. Its answer must still arrive.
			if _, hasClosed := errors.AsType[writeError](err); err != nil && !hasClosed {
				return fmt.Errorf("from the caller: %w", err)
			}
			open--
		case err := <-answers:
			if err != nil {
				return fmt.Errorf("to the caller: %w", err)
			}
			open--
		case <-silence:
			if traffic.Silence() >= HalfClosedMax {
				return errSilent
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		silence = time.After(HalfClosedMax - traffic.Silence())
	}
	return nil
}

// carry copies one direction, and passes its regular end on.
func (t *Traffic) carry(to Side, from io.Reader, count *atomic.Int64) error {
	small := make([]byte, smallBuffer)
	for {
		n, err := t.pass(to, from, small, count)
		if n == len(small) && err == nil {
			err = t.passBulk(to, from, count)
		}
		if err == io.EOF {
			t.Touch()
			_ = errors.Join(to.SetLinger(-1), to.CloseWrite()) // the other direction finds a connection that is gone
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// passBulk copies until the source has only little to read.
func (t *Traffic) passBulk(to io.Writer, from io.Reader, count *atomic.Int64) error {
	large := largeBuffers.Get().(*[largeBuffer]byte)
	defer largeBuffers.Put(large)
	for {
		if n, err := t.pass(to, from, large[:], count); n < smallBuffer || err != nil {
			return err
		}
	}
}

// pass copies what one read returns.
func (t *Traffic) pass(to io.Writer, from io.Reader, buffer []byte, count *atomic.Int64) (int, error) {
	n, err := from.Read(buffer)
	if n == 0 {
		return 0, err
	}
	t.Touch()
	if _, err := to.Write(buffer[:n]); err != nil {
		return n, writeError{err}
	}
	count.Add(int64(n))
	return n, err
}
