package handler

import (
	"net/http"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// A request that only reads is large above either size.
	smallUnitsMax = 1000
	smallBytesMax = 256 << 10
	// listsMax is how many lists of units a Queue lets run at once.
	listsMax = 4
	// stallSeconds is how long a client with a turn may take for the next stallBytes of its answer.
	stallSeconds = 30
	stallBytes   = 64 << 10
)

// Queue bounds the memory of requests that only read: large ones run one at a time, and lists
// a few at a time. Small requests never wait.
type Queue struct {
	large, lists chan struct{}
	bodyBytes    atomic.Int64 // of large bodies that are not decoded yet
	stall        time.Duration
}

// NewQueue returns an empty Queue.
func NewQueue() *Queue {
	return &Queue{large: make(chan struct{}, 1), lists: make(chan struct{}, listsMax), stall: stallSeconds * time.Second}
}

// AwaitTurn waits until no other large request runs, if this one concerns many units or reads
// many bytes of their files. The turn lasts until EndTurn.
func (r *Request) AwaitTurn(units, bytes int) error {
	if r.Queue == nil || units <= smallUnitsMax && bytes <= smallBytesMax {
		return nil
	}
	return r.await(r.Queue.large)
}

// AwaitListTurn is AwaitTurn for a request that goes through all units.
func (r *Request) AwaitListTurn() error {
	if r.Queue == nil {
		return nil
	}
	return r.await(r.Queue.lists)
}

func (r *Request) await(turns chan struct{}) error {
	if r.turn != nil { // one is enough, and waiting for a second could deadlock
		return nil
	}
	select {
	case turns <- struct{}{}:
		r.turn = &turn{r.Writer, turns, r.Queue.stall}
		r.Writer = r.turn
		return nil
	case <-r.Context().Done():
		return CutShort(r.Context())
	}
}

// EndTurn lets the next request run. The server calls it when the handler returns. A handler
// calls it sooner if it goes on to wait for something else.
func (r *Request) EndTurn() {
	if r.turn != nil {
		<-r.turn.of
		r.Writer, r.turn = r.turn.ResponseWriter, nil
	}
}

// turn is the writer of a request that others wait for. It fails if the client stops reading.
type turn struct {
	http.ResponseWriter
	of    chan struct{}
	stall time.Duration
}

func (t *turn) Write(p []byte) (written int, err error) {
	for piece := range slices.Chunk(p, stallBytes) {
		err = t.inTime(func() error {
			n, err := t.ResponseWriter.Write(piece)
			written += n
			return err
		})
		if err != nil {
			break
		}
	}
	return written, err
}

// FlushError is for http.ResponseController.
func (t *turn) FlushError() error {
	return t.inTime(http.NewResponseController(t.ResponseWriter).Flush)
}

func (t *turn) inTime(write func() error) error {
	conn := http.NewResponseController(t.ResponseWriter)
	_ = conn.SetWriteDeadline(time.Now().Add(t.stall)) // only a writer into memory has no deadlines
	defer conn.SetWriteDeadline(time.Time{})
	return write()
}
