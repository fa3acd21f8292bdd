package proxy

import (
	"context"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// unlogged takes ReverseProxy's messages, which the access log has, too.
var unlogged = log.New(io.Discard, "", 0)

func (x *exchange) forward() {
	proxy := httputil.ReverseProxy{Rewrite: x.rewrite, Transport: x, ErrorHandler: x.fail, BufferPool: &x.p.buffers, ErrorLog: unlogged}
	in := *x.in
	in.Body = http.NoBody // attempts read x.body; ReverseProxy would close this one, which waits for a silent client
	proxy.ServeHTTP(x, &in)
}

func (x *exchange) rewrite(r *httputil.ProxyRequest) {
	u := r.Out.URL
	u.Scheme, u.User, u.RawQuery = "http", nil, x.in.URL.RawQuery // ReverseProxy drops what it can't parse
	keepPath(u)
	// The transport drops it for other methods, but a signature may cover it.
	if m := x.in.Method; x.body == nil && x.in.Header["Content-Length"] != nil && !x.grpc && m != "POST" && m != "PUT" && m != "PATCH" {
		r.Out.Header["content-length"] = []string{"0"}
	}
	// After such a change of protocol, requests would pass without routes and forwarding headers.
	if offersHTTP(r.Out.Header["Upgrade"]) {
		r.Out.Header.Del("Upgrade")
		r.Out.Header.Del("Connection")
	}
	delete(r.Out.Header, "Proxy") // CGI would make it HTTP_PROXY
	if left, limited := forwardsLeft(x.in); limited && left > 0 {
		r.Out.Header.Set("Max-Forwards", strconv.FormatUint(left-1, 10))
	}
	x.caller.setHeaders(r.Out.Header, x.in)
	if r.Out.Header["Upgrade"] != nil {
		moveWebSocketHeaders(r.Out.Header, r.Out.Header)
	}
}

// offersHTTP reports whether an Upgrade header names a protocol that carries further requests.
func offersHTTP(upgrade []string) bool {
	for _, protocol := range elements(upgrade) {
		for _, start := range []string{"h2", "http/", "tls/"} {
			if strings.HasPrefix(strings.ToLower(protocol), start) {
				return true
			}
		}
	}
	return false
}

// keepPath prevents net/url from decoding a path and encoding it anew, which it does if the path
// has a character that should have been encoded.
func keepPath(u *url.URL) {
	if strings.HasPrefix(u.RawPath, "//") || strings.Contains(u.RawPath, " ") { // can't be opaque; encode only such characters
		u.RawPath = strings.ReplaceAll((&url.URL{Path: u.RawPath}).EscapedPath(), "%25", "%")
	} else {
		u.Opaque = u.RawPath
	}
}

// moveWebSocketHeaders restores the spelling of RFC 6455, on which some programs and devices insist.
func moveWebSocketHeaders(to, from http.Header) {
	for name, values := range from {
		if rest, ok := strings.CutPrefix(name, "Sec-Websocket-"); ok {
			delete(from, name)
			to["Sec-WebSocket-"+rest] = values
		}
	}
}

func (x *exchange) fail(_ http.ResponseWriter, _ *http.Request, err error) {
	if errors.Is(err, errPreflight) {
		x.answerPreflight()
		return
	}
	if to, ok := errors.AsType[redirection](err); ok {
		x.redirect(to)
		return
	}
	if denied, ok := errors.AsType[*accessrule.Denial](err); ok && x.in.Context().Err() == nil {
		x.deny(denied)
		return
	}
	refused, ok := errors.AsType[*refusal](err)
	switch bodyErr := x.body.err(); {
	case errors.Is(bodyErr, os.ErrDeadlineExceeded):
		refused = slowBody
	case x.in.Context().Err() != nil:
		refused = clientGone
	case bodyErr != nil && bodyErr != io.EOF:
		refused = badBody
	case !ok:
		refused, x.problem = noAnswer, err
	}
	x.refuse(refused)
}

// RoundTrip is for ReverseProxy.
func (x *exchange) RoundTrip(out *http.Request) (*http.Response, error) {
	res, ctx, err := x.send(out)
	if err == nil && x.target.affinity != nil {
		res, ctx = x.keepAffinity(ctx, out, res)
	}
	if err == nil && x.ticket != nil {
		res, err = x.holdAnswer(res)
	}
	if err == nil {
		x.endAnsweredVisit(res.StatusCode)
		x.accept(ctx, res)
	}
	return res, err
}

// send tries instances until one answers, or until the request must not be sent again. With an
// answer, it returns the context of its flight.
func (x *exchange) send(out *http.Request) (*http.Response, context.Context, error) {
	repeats := 0
	for attempts := 1; ; attempts++ {
		ctx, cancel := context.WithCancelCause(out.Context())
		if err := x.begin(ctx, cancel); err != nil {
			cancel(nil)
			return nil, nil, err
		}
		if attempts == 1 && x.viaStopsCompression() { // later, a transport may still read the header
			delete(out.Header, "Via")
		}
		res, unreached, err := x.countedAttempt(ctx, out)
		if err == nil {
			x.problem = nil
			return res, ctx, nil
		}
		x.flight.end()
		x.flight, x.problem = nil, err
		if !unreached {
			repeats++
			x.wasForwarded = true
		}
		if !unreached || attempts > 1 { // an idle connection that has just closed must not end a session
			x.failed = x.last
		}
		switch bodyErr := x.body.err(); {
		case out.Context().Err() != nil, bodyErr != nil && bodyErr != io.EOF, !x.body.canReplay():
			return nil, nil, err
		case !unreached && (!x.mayRepeat(out.Method) || repeats > repeatsMax):
			return nil, nil, err
		case unreached && time.Since(x.begun) > x.p.limits.wait:
			return nil, nil, noInstance
		case attempts > 1: // an instance may accept connections, and close them at once
			backoff.Sleep(out.Context(), min(time.Duration(attempts)*10*time.Millisecond, 250*time.Millisecond))
		}
	}
}

// isIdempotent follows RFC 9110, section 9.2.2.
func isIdempotent(method string) bool {
	switch method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, http.MethodTrace, http.MethodPut, http.MethodDelete:
		return true
	}
	return false
}

// begin starts a flight to an instance. It waits for one if it must.
func (x *exchange) begin(ctx context.Context, cancel context.CancelCauseFunc) error {
	p := x.p
	var deadline <-chan time.Time
	for {
		changed := *p.changed.Load() // before the routing, so that no change is missed
		r := p.routing.Load()
		t, err := x.admit(r)
		if err != nil {
			return err
		}
		if p.routing.Load() != r { // an access rule may take seconds
			continue
		}
		unconfirmable := x.noteDatasets(t)
		x.awaits = causeOfWait(unconfirmable)
		if unconfirmable == tooManyHeld {
			return x.refuseUnsent(tooManyHeld)
		}
		var i *instance
		if unconfirmable == nil { // a choice uses up a turn
			i = x.choose(t)
		}
		if i != nil {
			x.flight = i.begin(x, x.grpc, cancel)
			if x.flight != nil {
				x.last = i
				x.awaits = ingress.CauseTimeout
				if now := p.routing.Load(); now != r && x.mustEnd(now) { // enforceGuards may have missed this flight
					cancel(guardChanged)
				}
				if t.starvedAt.Load() != nil {
					t.starvedAt.Store(nil)
				}
				return nil
			}
		} else if t.stopped {
			return routeStopped
		}
		if errors.Is(unconfirmable, confirmwait.ErrLongPause) {
			return x.refuseUnsent(unconfirmable)
		}
		if deadline == nil {
			deadline = time.After(p.limits.wait - time.Since(x.begun))
		}
		refused := p.awaitChange(ctx, t, x.ticket, changed, deadline)
		if (refused == noInstance || refused == tooManyWait) && unconfirmable != nil {
			return x.refuseUnsent(unconfirmable)
		}
		if refused != nil {
			return refused
		}
	}
}

// awaitChange returns nil when a route may have an instance, or a ticket may pass. The ticket may be nil.
func (p *Proxy) awaitChange(
	ctx context.Context, t *target, ticket *confirmwait.Ticket, changed <-chan struct{}, deadline <-chan time.Time,
) *refusal {
	ofRoute, ofAll := t.waiting.Add(1), p.waiting.Add(1)
	defer t.waiting.Add(-1)
	defer p.waiting.Add(-1)
	if ofRoute > p.limits.routeWaiting || ofAll > p.limits.waiting {
		return tooManyWait
	}
	t.starvedAt.CompareAndSwap(nil, new(time.Now()))
	select {
	case <-changed:
		return nil
	case <-ticket.Changed():
		return nil
	case <-deadline:
		return noInstance
	case <-ctx.Done():
		return clientGone
	}
}

// attempt sends the request once. With an error, it reports whether the instance has certainly not
// seen the request.
func (x *exchange) attempt(ctx context.Context, template *http.Request) (res *http.Response, unreached bool, err error) {
	var used *link
	var offset uint64
	if !x.grpc && !x.mayRepeat(template.Method) { // tracing is slow, and only these requests need it
		ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
			used = linkOf(got.Conn)
			offset = used.written.Load()
		}})
	}
	out := template.WithContext(ctx)
	out.URL = new(*template.URL)
	out.URL.Host = x.flight.to.hostPort
	if x.flight.to.https { // the host is the name in the handshake
		out.URL.Scheme, out.URL.Host = "https", string(x.host)
	}
	if x.target.reserved != nil && x.onBehalfOf == nil {
		out.Header = x.guardedHeader(out.Header)
	}
	switch {
	case x.body == nil && x.isWritingRead():
		out.Body = io.NopCloser(strings.NewReader("")) // the transport itself repeats a GET that has no Body
	case x.body == nil:
	case x.grpc: // the transport itself repeats calls that the instance has refused
		out.Body = x.body.piped(ctx, &x.p.buffers)
		out.GetBody = func() (io.ReadCloser, error) { return x.body.piped(ctx, &x.p.buffers), nil }
	default:
		out.Body = x.body.reader()
	}
	if res, err = x.flight.transport.RoundTrip(out); err == nil {
		return res, false, nil
	}
	if errors.Is(err, errHandshake) { // waiting would not help
		return nil, false, err
	}
	traced := !x.grpc && !x.mayRepeat(template.Method)
	return nil, errors.Is(err, errDial) || traced && (used == nil || used.abandon(offset)), err
}

// accept notes what kind of answer the instance gives. ctx is the flight's.
func (x *exchange) accept(ctx context.Context, res *http.Response) {
	x.length = res.ContentLength
	x.target.noteServer(res.Header["Server"])
	if x.caller.trusted && x.target.isGuarded() {
		keepFromSharedCaches(res.Header)
	}
	media, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";")
	switch body := res.Body; {
	case res.StatusCode == http.StatusSwitchingProtocols: // the transport no longer watches ctx
		moveWebSocketHeaders(x.Header(), res.Header)
		context.AfterFunc(ctx, func() {
			if x.holdsStream && context.Cause(ctx) != context.Canceled { // bytes may have been dropped
				x.conn.Reset()
			}
			body.Close()
			if context.Cause(ctx) != context.Canceled { // ReverseProxy may be stuck in a write
				x.conn.Close()
			}
		})
	case strings.EqualFold(strings.TrimSpace(media), "text/event-stream") && x.in.Method == http.MethodGet:
		res.Body = eventStream{body, func() bool { return context.Cause(ctx) == errStreamEnded }}
	case x.grpc && isGRPC(media):
		res.Body = grpcAnswer{body, res, x}
		return
	default:
		return
	}
	x.stream = true
	x.flight.becomeStream()
	x.conn.BecomeStream()
}

// grpcAnswer ends with the status UNAVAILABLE if it breaks off, as it does without a proxy. A reset
// stream would mean INTERNAL, at which clients don't call again.
type grpcAnswer struct {
	io.ReadCloser
	res *http.Response
	x   *exchange
}

func (a grpcAnswer) Read(p []byte) (int, error) {
	n, err := a.ReadCloser.Read(p)
	if err != nil && err != io.EOF && a.x.in.Context().Err() == nil {
		a.res.Trailer = http.Header{"Grpc-Status": {"14"}, "Grpc-Message": {"the service's answer was cut off"}}
		a.x.problem, err = err, io.EOF
	}
	return n, err
}

// eventStream ends in the regular way when the proxy ends it. Clients then reconnect, which they
// can't do for the answer to a POST.
type eventStream struct {
	io.ReadCloser
	isEnded func() bool
}

func (s eventStream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if err != nil && s.isEnded() {
		err = io.EOF
	}
	return n, err
}
