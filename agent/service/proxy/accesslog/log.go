package accesslog

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strconv"
	"sync"
	"time"
)

const (
	linesPerSecondMax = 1000
	valueBytesMax     = 1024
	pendingBytesMax   = 1 << 20
)

// Entry describes a request or a connection that has ended.
type Entry struct {
	Client         netip.Addr
	Request        *http.Request
	Status         int
	Bytes          int64 // of the answer's body
	Took           time.Duration
	Unit, Instance string // empty: none was tried
	User           string // whom an access rule has admitted
	Problem        string

	// A connection of a TCP route has these, and no Request.
	Route    string
	Received int64 // bytes from the caller
}

// Log is an access log.
type Log struct {
	to   io.Writer
	wake chan struct{}

	mu      sync.Mutex
	pending []byte
	second  int64
	lines   int // in that second
	dropped uint64
}

// New returns a log that writes to w while [Log.Run] runs.
func New(w io.Writer) *Log { return &Log{to: w, wake: make(chan struct{}, 1)} }

// Dropped counts the entries that were not logged.
func (l *Log) Dropped() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dropped
}

// Add logs an entry, or drops it.
func (l *Log) Add(e Entry) {
	now := time.Now().Unix()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now != l.second {
		l.second, l.lines = now, 0
	}
	if l.lines++; l.lines > linesPerSecondMax || len(l.pending) > pendingBytesMax {
		l.dropped++
	} else {
		l.pending = e.appendTo(l.pending)
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Run writes the lines until ctx ends, and then those that are left.
func (l *Log) Run(ctx context.Context) {
	var batch []byte
	var reported uint64
	var reportedAt time.Time
	for last := false; !last; {
		select {
		case <-l.wake:
			time.Sleep(20 * time.Millisecond) // one write for many lines
		case <-ctx.Done():
			last = true
		}
		l.mu.Lock()
		batch, l.pending = l.pending, batch[:0]
		dropped := l.dropped
		l.mu.Unlock()
		if dropped > reported && (last || time.Since(reportedAt) >= time.Second) {
			batch = fmt.Appendf(batch, "dropped=%d\n", dropped-reported)
			reported, reportedAt = dropped, time.Now()
		}
		if len(batch) > 0 {
			l.to.Write(batch)
		}
	}
}

func (e Entry) appendTo(line []byte) []byte {
	text := func(key, value string) {
		if value != "" {
			line = strconv.AppendQuoteToASCII(append(line, key...), value[:min(len(value), valueBytesMax)])
		}
	}
	r := e.Request
	line = e.Client.AppendTo(append(line, "client="...))
	var agent string
	if r == nil {
		text(" route=", e.Route)
		line = strconv.AppendInt(append(line, " received="...), e.Received, 10)
	} else {
		text(" method=", r.Method)
		text(" host=", r.Host)
		text(" path=", r.URL.EscapedPath())
		text(" protocol=", r.Proto)
		line = strconv.AppendBool(append(line, " tls="...), r.TLS != nil)
		line = strconv.AppendInt(append(line, " status="...), int64(e.Status), 10)
		agent = r.UserAgent()
	}
	line = strconv.AppendInt(append(line, " bytes="...), e.Bytes, 10)
	line = strconv.AppendFloat(append(line, " seconds="...), e.Took.Seconds(), 'f', 4, 64)
	text(" unit=", e.Unit)
	text(" instance=", e.Instance)
	text(" agent=", agent)
	text(" user=", e.User)
	text(" problem=", e.Problem)
	return append(line, '\n')
}
