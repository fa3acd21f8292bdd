package proxy

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/clients"
	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// bufferedBytes is how much of an answer net/http takes without waiting for the client.
const bufferedBytes = 2048

// exchange is a request with its answer. It is the [http.ResponseWriter] and the
// [http.RoundTripper] of the request's ReverseProxy.
type exchange struct {
	http.ResponseWriter
	client http.ResponseController
	p      *Proxy
	in     *http.Request
	conn   *clients.Conn
	begun  time.Time
	host   route.Host
	caller caller
	grpc   bool
	body   *body // nil: it has none

	passed *accessrule.Checker // the last guard that admitted the request
	pass   *accessrule.Pass    // from that guard
	// onBehalfOf is set for a request to an authentication service, which has no client of its own.
	onBehalfOf *exchange
	isProbe    bool             // the proxy itself has made the request
	watches    [2]*outage.Watch // that wait for its outcome: of all requests, and of writes
	awaits     ingress.Cause    // what is at fault if it gets no response; zero before it has passed the access rules

	target *target
	flight *flight             // the attempt under way
	last   *instance           // that was tried
	failed *instance           // has failed this request, which ends the affinity to it
	ticket *confirmwait.Ticket // nil: the answer does not wait for a confirmation
	// holdsStream says that each part of the answer waits. It doesn't change during a flight.
	holdsStream bool

	wasForwarded bool // an attempt that has failed may have reached its instance

	watch    writeWatch
	status   int
	length   int64 // of the instance's answer; not positive if unknown
	sent     atomic.Int64
	stream   bool
	complete bool
	problem  error
}

func (x *exchange) WriteHeader(status int) {
	switch {
	case status >= http.StatusOK:
		x.status = status
		x.addCookies()
		h := x.Header()
		if _, has := h["Content-Type"]; !has {
			h["Content-Type"] = nil // or net/http guesses one
		}
		if status == http.StatusNoContent || status == http.StatusNotModified {
			h.Del("Content-Length") // or an HTTP/2 client misses a body
		}
		// The rest of a body would be read as the next request.
		if x.conn.IsEnding() || x.in.ProtoMajor == 1 && !x.body.isRead() {
			h.Set("Connection", "close")
		}
	case !x.in.ProtoAtLeast(1, 1): // it would take this answer for the last one
		return
	case x.ticket != nil: // nothing of the program goes out before the confirmation
		return
	case status == http.StatusContinue, x.in.Header["Expect"] != nil:
		return // the server writes its own 100 when the body is read, from another goroutine
	default:
		x.beginWrite()
		defer x.endWrite()
	}
	x.ResponseWriter.WriteHeader(status)
}

func (x *exchange) Write(p []byte) (int, error) {
	if x.status == 0 {
		x.WriteHeader(http.StatusOK)
	}
	sent := x.sent.Add(int64(len(p)))
	if sent > bufferedBytes || sent < x.length {
		x.beginWrite()
		defer x.endWrite()
	}
	n, err := x.ResponseWriter.Write(p)
	// ReverseProxy flushes only answers without a length. The end of a download is flushed here, where
	// the client may pause.
	if err == nil && (sent < x.length || x.length > bufferBytes) {
		err = x.client.Flush()
	}
	return n, err
}

// FlushError is for [http.ResponseController].
func (x *exchange) FlushError() error {
	x.beginWrite()
	defer x.endWrite()
	return x.client.Flush()
}

// Hijack is for [http.ResponseController].
func (x *exchange) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := x.client.Hijack()
	if err != nil {
		return nil, nil, err
	}
	x.status = http.StatusSwitchingProtocols
	x.addCookies()
	// At an EOF, buffered would cancel the request, although the client may still be reading.
	from := io.MultiReader(io.LimitReader(buffered, int64(buffered.Reader.Buffered())), conn)
	return &upgraded{Conn: conn, from: from, x: x, cancel: x.flight.cancel}, buffered, nil
}

// upgraded is a client's connection after a change of protocol. It has no CloseWrite, so
// ReverseProxy closes it when the instance has closed.
type upgraded struct {
	net.Conn
	from   io.Reader
	x      *exchange
	cancel context.CancelCauseFunc
	silent atomic.Pointer[time.Timer] // runs after the client's EOF
}

// Read gives the instance a short time to write or close after the client has closed. ReverseProxy
// would wait for ever (https://go.dev/issue/75807).
func (u *upgraded) Read(p []byte) (int, error) {
	n, err := u.from.Read(p)
	if err == io.EOF {
		u.silent.Store(time.AfterFunc(u.x.p.limits.grace, func() { u.cancel(clientGone) }))
	}
	return n, err
}

func (u *upgraded) Write(p []byte) (int, error) {
	if timer := u.silent.Load(); timer != nil && timer.Stop() {
		defer timer.Reset(u.x.p.limits.grace)
	}
	u.SetWriteDeadline(time.Now().Add(u.x.p.limits.stall))
	u.x.sent.Add(int64(len(p)))
	return u.Conn.Write(p)
}
