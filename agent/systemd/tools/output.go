package tools

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

const (
	// heldMost is how many bytes a pipe or terminal may still hold when its program has ended.
	heldMost = 128 << 10
	// heldWait is how long we then wait for more: what the program left running may have
	// the pipe or terminal open, too.
	heldWait = time.Second
)

// outputs are the pipes and the terminal that a program prints to. All of it reaches the
// client, however slow that is.
type outputs struct {
	session *api.Session
	all     []*output
	pipes   []*os.File // both ends
}

// output is read until the program has ended and what it printed is read.
type output struct {
	from  *os.File
	ended atomic.Bool
	held  int // bytes that may still come from the program once it has ended
	done  chan struct{}
}

// pipe returns what a program is to print to.
func (o *outputs) pipe(kind byte) (*os.File, error) {
	read, write, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	o.pipes = append(o.pipes, read, write)
	o.copy(kind, read)
	return write, nil
}

// copy sends what comes from a file in frames of the given kind.
func (o *outputs) copy(kind byte, from *os.File) {
	out := &output{from: from, held: heldMost, done: make(chan struct{})}
	o.all = append(o.all, out)
	go func() {
		defer close(out.done)
		_, _ = io.Copy(o.session.Writer(kind), out) // a terminal ends with EIO
	}()
}

// started leaves the program's ends of pipes to the program.
func (o *outputs) started() {
	for i := 1; i < len(o.pipes); i += 2 {
		o.pipes[i].Close()
	}
}

// finish waits until the client has all that the program printed before it ended.
func (o *outputs) finish(ctx context.Context) {
	for _, out := range o.all {
		out.ended.Store(true)
		_ = out.from.SetReadDeadline(time.Now().Add(heldWait)) // for a read that has begun
	}
	for _, out := range o.all {
		select {
		case <-out.done:
		case <-ctx.Done():
		}
	}
}

func (o *outputs) close() {
	for _, end := range o.pipes {
		end.Close()
	}
}

func (o *output) Read(p []byte) (int, error) {
	ended := o.ended.Load()
	if ended && o.held <= 0 {
		return 0, io.EOF
	}
	if ended {
		_ = o.from.SetReadDeadline(time.Now().Add(heldWait)) // the client may have taken longer
	}
	n, err := o.from.Read(p)
	if ended {
		o.held -= n
	}
	return n, err
}
