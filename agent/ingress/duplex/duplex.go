package duplex

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// HalfClosedMax is how long a connection may be silent after one side has closed. A close looks like a
	// half-close, so a peer that hangs would keep the connection for ever.
	HalfClosedMax = 10 * time.Minute
	// deliveryStallMax is how long a side may take none of the last bytes, when the other side is gone.
	deliveryStallMax = 10 * time.Second
)

var errSilent = fmt.Errorf("it was half-closed, and silent for %v", HalfClosedMax)

// Traffic is what a connection has carried. It may be read during [Join].
type Traffic struct {
	ToCaller, ToProgram atomic.Int64 // bytes

	lastUnixNano atomic.Int64
}

// Touch counts as traffic now.
func (t *Traffic) Touch() { t.lastUnixNano.Store(time.Now().UnixNano()) }

// Silence is the time since the last traffic.
func (t *Traffic) Silence() time.Duration { return time.Since(time.Unix(0, t.lastUnixNano.Load())) }

// direction is one half of a connection.
type direction struct {
	from, to Side
	source   string // for errors
	count    *atomic.Int64

	readErr   error // nil after a regular close
	isRefused bool  // its destination takes no more bytes
}

// Join returns when both directions have ended, a read has failed, or ctx ends. It closes both sides.
// The error is nil after a regular end.
//
// A write that fails ends only its direction: a side may answer and close without reading all, and its
// answer must still arrive. If that side was reset, its read says so.
func Join(ctx context.Context, caller, program Side, traffic *Traffic) error {
	var carrying sync.WaitGroup
	defer carrying.Wait()
	defer caller.Close()
	defer program.Close()
	traffic.Touch()

	directions := [...]*direction{
		{from: caller, to: program, source: "the caller", count: &traffic.ToProgram},
		{from: program, to: caller, source: "the program", count: &traffic.ToCaller},
	}
	ended := make(chan *direction, len(directions))
	for _, d := range directions {
		carrying.Go(func() {
			d.carry(traffic)
			ended <- d
		})
	}
	var silence <-chan time.Time
	for open := len(directions); open > 0; {
		select {
		case d := <-ended:
			if d.readErr != nil {
				return fmt.Errorf("from %s: %w", d.source, d.readErr)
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
	var undelivered error
	for _, d := range directions {
		if d.isRefused {
			undelivered = errors.Join(undelivered, awaitDelivery(ctx, d.from))
		}
	}
	return undelivered
}

// carry copies bytes, and passes a regular end on.
func (d *direction) carry(traffic *Traffic) {
	for {
		piece, err := d.from.Next()
		traffic.Touch()
		if err == io.EOF {
			_ = d.to.CloseWrite() // the other direction finds a connection that is gone
			return
		}
		if err != nil {
			d.readErr = err
			return
		}
		if _, err := d.to.Write(piece); err != nil {
			d.isRefused = true
			return
		}
		d.count.Add(int64(len(piece)))
	}
}

// awaitDelivery is for a side that still sends. The kernel answers its next bytes with a reset as soon as
// the socket is closed, and drops what it has not delivered.
func awaitDelivery(ctx context.Context, to Side) error {
	left := to.Undelivered()
	pauses := backoff.Backoff{First: time.Millisecond, Max: 100 * time.Millisecond, NoJitter: true}
	for progressAt := time.Now(); left > 0 && time.Since(progressAt) < deliveryStallMax && pauses.Wait(ctx); {
		if now := to.Undelivered(); now < left {
			left = now
			progressAt = time.Now()
		}
	}
	if left > 0 {
		return fmt.Errorf("the last %d bytes were not taken", left)
	}
	return nil
}
