package proxy

import (
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accesslog"
	"github.com/clusterd/clusterd/agent/service/proxy/accessrule"
	"github.com/clusterd/clusterd/agent/service/proxy/clients"
)

// refusal is an answer of the proxy's own. Strangers read its text, so that names no unit or address.
type refusal struct {
	status int
	text   string
}

func (r *refusal) Error() string { return r.text }

var (
	notAPath      = &refusal{http.StatusBadRequest, "the request has no path"}
	ambiguousPath = &refusal{http.StatusBadRequest, "the path is ambiguous; check its upper and lower case, and write it without dot segments, needless encoding or repeated slashes"}
	badBody       = &refusal{http.StatusBadRequest, "the request's body is incomplete or malformed"}
	unknownRoute  = &refusal{http.StatusNotFound, "no such route"}
	lastHop       = &refusal{http.StatusNotImplemented, "Max-Forwards is 0, and the proxy itself does not answer this method"}
	slowBody      = &refusal{http.StatusRequestTimeout, "the request's body did not arrive in time"}
	clientGone    = &refusal{499, "the client closed the connection"} // nginx's code, for the log
	noAnswer      = &refusal{http.StatusBadGateway, "the service gave no valid answer"}
	guardChanged  = &refusal{http.StatusServiceUnavailable, "the rules of access have changed"}
	noTable       = &refusal{http.StatusServiceUnavailable, "this machine has no routes yet"}
	routeStopped  = &refusal{http.StatusServiceUnavailable, "the service is stopped"}
	noInstance    = &refusal{http.StatusServiceUnavailable, "the service has no ready instance"}
	tooManyWait   = &refusal{http.StatusServiceUnavailable, "too many requests are waiting for the service"}
)

// ServeHTTP answers a request on port 80 or 443, from a server of [Proxy.Serve].
func (p *Proxy) ServeHTTP(w http.ResponseWriter, in *http.Request) {
	r, conn := p.routing.Load(), clients.Of(in.Context())
	x := &exchange{ResponseWriter: w, p: p, in: in, conn: conn, begun: time.Now(), host: hostOf(in.Host), caller: r.callerOf(in, conn)}
	x.client = *http.NewResponseController(w)
	x.grpc = in.ProtoMajor == 2 && isGRPC(in.Header.Get("Content-Type"))
	if in.ContentLength != 0 {
		x.body = &body{from: in.Body, client: &x.client}
		if !x.grpc { // a stream may be silent
			x.body.stall = p.limits.stall
		}
		x.client.EnableFullDuplex()
	}
	conn.Begin()
	defer x.finish() // ReverseProxy panics to abort an answer
	if refused := x.dispatch(r); refused != nil {
		x.refuse(refused)
	}
	x.complete = true
}

func isGRPC(contentType string) bool {
	rest, ok := strings.CutPrefix(contentType, "application/grpc")
	return ok && (rest == "" || rest[0] == '+' || rest[0] == ';')
}

func (x *exchange) dispatch(r *routing) *refusal {
	in := x.in
	if in.URL.Path == "" && in.URL.Scheme != "" && in.URL.Opaque == "" {
		in.URL.Path = "/"
	}
	targets := r.routesOf(x.host)
	switch {
	case !strings.HasPrefix(in.URL.Path, "/"), in.Method == http.MethodConnect:
		return notAPath
	case x.p.Certificates.HandleChallenge(x, in): // also over TLS, to which a CDN may have redirected it
	case r.table == nil:
		return noTable
	case x.host == "" && !accessrule.IsAuthRequest(in): // a balancer's check
		x.Header().Set("Content-Type", "text/plain")
		io.WriteString(x, "ok\n")
	case targets == nil:
		return unknownRoute
	case accessrule.IsAuthRequest(in) && r.hosts[x.host] == nil: // DNS has led it back here, and a wildcard's 200 would admit everybody
		return unknownRoute
	case in.TLS == nil && !x.caller.https:
		x.redirect(redirection("https://" + string(x.host) + in.URL.RequestURI()))
	default:
		x.forward()
	}
	return nil
}

func (x *exchange) refuse(r *refusal) {
	if x.problem == nil {
		x.problem = r
	}
	if x.status == 0 { // else the connection has changed its protocol
		r = x.refusalOfWrite(r)
		http.Error(x, r.text, r.status)
	}
}

func (x *exchange) finish() {
	x.endRefusedVisit()
	if x.flight != nil {
		x.flight.end()
	}
	x.ticket.Close()
	if x.status != http.StatusSwitchingProtocols {
		x.body.finish()
		if x.in.ProtoMajor == 1 && !x.body.isRead() {
			x.conn.Linger()
		}
		x.client.SetWriteDeadline(time.Now().Add(x.p.limits.stall)) // for what the server has buffered
	}
	endsWithConnection := !x.in.ProtoAtLeast(1, 1) && x.length < 0
	if endsWithConnection && !x.complete {
		x.conn.Reset()
	}
	x.conn.End(x.stream)
	took := time.Since(x.begun)
	if x.target != nil {
		x.target.count(x.status, took, x.stream)
		x.countTraffic(took)
	} else {
		x.p.unrouted.Add(1)
	}
	entry := accesslog.Entry{Client: x.caller.client, Request: x.in, Status: x.status, Bytes: x.sent.Load(), Took: took}
	if x.last != nil {
		entry.Unit, entry.Instance = string(x.last.Unit), x.last.hostPort
	}
	if x.pass != nil {
		entry.User = x.pass.User
	}
	if x.problem != nil {
		entry.Problem = x.problem.Error()
	} else if !x.complete {
		entry.Problem = "the answer was cut off"
	}
	x.p.Access.Add(entry)
}
