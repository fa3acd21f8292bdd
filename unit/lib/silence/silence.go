package silence

import (
	"fmt"
	"io"
	"time"
)

// Limit returns a reader that calls hangUp, and fails, when a read has waited for the whole limit.
// hangUp must make that read return. The time between reads doesn't count: a pager may take any time.
func Limit(stream io.Reader, limit time.Duration, hangUp func()) io.Reader {
	return &reader{stream: stream, limit: limit, hangUp: hangUp}
}

type reader struct {
	stream io.Reader
	limit  time.Duration
	hangUp func()
	silent error
}

func (r *reader) Read(p []byte) (int, error) {
	if r.silent != nil {
		return 0, r.silent
	}
	timer := time.AfterFunc(r.limit, r.hangUp)
	n, err := r.stream.Read(p)
	if timer.Stop() {
		return n, err
	}
	// Also at an EOF: a server may answer TLS's closing alert with a regular end of its stream.
	r.silent = fmt.Errorf("nothing was received for %v", r.limit)
	return n, r.silent
}
