package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/api/apitypes"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// What the server and its clients agree on.
const (
	// PathPrefix is the prefix of every path of the API.
	PathPrefix = "/clusterd/v1"
	// BodyMax is how many bytes the body of a call may have.
	BodyMax = 64 << 20
	// WatchBeat is how often a watcher gets an empty line while nothing changes.
	WatchBeat = 2 * time.Second
	// NoSuchPath is the end of a server's error message for an unknown path. For our
	// own clients it means that the server is older. They compare it, so never reword it.
	NoSuchPath = ": the API has no such path"
	// NotInSnapshot is the error message for a call that a saved cluster can't answer.
	NotInSnapshot = "this is a saved cluster, whose machines can't be asked; leave out --snapshot"
	// HeaderElse says that the client can ask another control machine. A control machine
	// that gets no answer from the registry then leaves the call to the other one, and says
	// so with the same header.
	HeaderElse = "Clusterd-Else"
)

type endpoint struct {
	name string // as the user wrote it
	base string // scheme and host of its URLs
	http *http.Client
	// answered is set once anything was heard from there.
	answered *atomic.Bool
	// wait is how long that may take.
	wait time.Duration
	// isTooOld is set if the probe has found a release that this one must not work with.
	isTooOld *atomic.Bool

	server  *atomic.Pointer[Version] // its answer to the last probe
	cluster string                   // see Options.Cluster
	person  string                   // see Options.Person
	tunnel  Tunnel                   // nil: it has none
}

// probeWait is how long an endpoint may take to answer at all. A clusterd that
// hangs still accepts connections, and the real request may take longer than
// this.
const probeWait = 4 * time.Second

func newEndpoint(name string, o Options) (endpoint, error) {
	dialer := Dialer(3 * time.Second)
	transport := &http.Transport{
		DialContext:           dialer.DialContext,
		TLSHandshakeTimeout:   5 * time.Second,
		ResponseHeaderTimeout: time.Minute,
		IdleConnTimeout:       time.Minute,
		MaxIdleConnsPerHost:   8, // over ssh, each new connection is a login
	}
	switch scheme, rest, _ := strings.Cut(name, "://"); {
	case scheme == "unix" && strings.HasPrefix(rest, "/"):
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialer.DialContext(ctx, "unix", rest)
		}
		return endpoint{name: name, base: "http://clusterd", http: &http.Client{Transport: transport}, answered: new(atomic.Bool), wait: probeWait}, nil
	case scheme == "ssh":
		return newSSHEndpoint(name, o, transport)
	case scheme == "https":
		if _, _, err := net.SplitHostPort(rest); err != nil {
			return endpoint{}, BadRequest("endpoint %s: no host and port; write it as https://host:7421", name)
		}
		if o.TLS == nil {
			return endpoint{}, noCertificate(name)
		}
		transport.TLSClientConfig = o.TLS.Clone()
		return endpoint{name: name, base: "https://" + rest, http: &http.Client{Transport: transport}, answered: new(atomic.Bool), wait: probeWait}, nil
	case scheme == "http":
		return endpoint{}, BadRequest("endpoint %s: clusterd never listens in plain text; write it as https://host:7421", name)
	}
	return endpoint{}, BadRequest("endpoint %s: want unix:///path/of/socket, https://host:port or ssh://user@host", name)
}

func noCertificate(endpoint string) error {
	return Refused("endpoint %s: no client certificate; give one with its key and the cluster's CA (clusterctl: --cert, --key and --ca), or use the unix socket of a machine", endpoint)
}

func newSSHEndpoint(name string, o Options, transport *http.Transport) (endpoint, error) {
	args, err := sshArgs(name)
	if err != nil {
		return endpoint{}, err
	}
	e := endpoint{name: name, base: "http://clusterd", answered: new(atomic.Bool), wait: sshWait}
	e.http = &http.Client{Transport: transport}
	if IsTLSOverSSH(name) {
		if o.TLS == nil {
			return endpoint{}, noCertificate(name)
		}
		if o.Tunnel == nil { // a plain login can't tell a shell's greeting from the handshake
			return endpoint{}, BadRequest("endpoint %s: only clusterctl can use ?tls; use https://host:7421", name)
		}
		e.base = "https://clusterd"
		transport.TLSClientConfig = o.TLS.Clone()
		transport.TLSHandshakeTimeout = sshWait // an upload may be ahead of it
	}
	command := append(SSHCommand{"ssh"}, args...)
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) { return command.Dial() }
	transport.ResponseHeaderTimeout = sshWait // the login is a part of it
	if o.Tunnel != nil {
		e.tunnel = o.Tunnel(name, command)
		e.wait = tunnelWait
		transport.DialContext = e.dialTunnel
	}
	return e, nil
}

func (e endpoint) dialTunnel(ctx context.Context, _, _ string) (net.Conn, error) {
	conn, err := e.tunnel.Dial(ctx)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "ssh", Err: err}
	}
	return conn, nil
}

// ask sends one request to the endpoints in turn, until one answers. A request
// that changes something goes to the next endpoint only if it can't have
// arrived. The answer is 2xx, or a change to the protocol; the caller closes its body.
func (c *Client) ask(ctx context.Context, method, path, protocol string, in any) (*http.Response, error) {
	var body []byte
	if _, none := in.(None); !none {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return nil, BadRequest("write %s: %v", path, err)
		}
	}
	if len(body) > BodyMax {
		return nil, TooLarge(PathPrefix+path, BodyMax)
	}
	begun, told := time.Now(), c.Starting == nil
	for {
		res, starting, err := c.askEach(ctx, method, path, protocol, body)
		if isWorthRepeating(ctx, err) && backoff.Sleep(ctx, startAgain) {
			continue
		}
		waited := time.Since(begun)
		if !starting || waited > c.StartWait {
			return res, err
		}
		if !told && waited > time.Second {
			c.Starting()
			told = true
		}
		if !backoff.Sleep(ctx, startAgain) {
			return nil, fmt.Errorf("%v: %w", err, ctx.Err())
		}
	}
}

// TooLarge is the error for a request whose body has more than limit bytes.
func TooLarge(path string, limit int64) error {
	return &Problem{Status: http.StatusRequestEntityTooLarge, Exit: ExitUsage,
		Message: fmt.Sprintf("%s: the request is larger than %d KiB; send it in parts", path, limit>>10)}
}

// startAgain is how soon a control machine that is starting is asked again.
const startAgain = 100 * time.Millisecond

// askEach asks one endpoint after the other, once. It says whether one is only starting and
// no other has begun anything, so that all may be asked again.
func (c *Client) askEach(ctx context.Context, method, path, protocol string, body []byte) (res *http.Response, starting bool, err error) {
	start, failed := int(c.last.Load()), []error(nil)
	ask := func(n int, others bool) (*http.Response, error) {
		begun := time.Now()
		res, err := c.endpoints[n].send(ctx, request{method, path, protocol, body, others, c.token})
		if c.Asked != nil {
			c.Asked(method+" "+c.endpoints[n].name+" "+PathPrefix+path, time.Since(begun), err)
		}
		if err == nil || isVerdict(err) {
			c.noteAnswer(n)
		}
		return res, err
	}
	noRegistry := -1 // a control machine that gets no answer from the registry; it has an old view
	for i := range c.endpoints {
		n := (start + i) % len(c.endpoints)
		res, err := ask(n, len(c.endpoints) > 1)
		if err == nil {
			return res, false, nil
		}
		if ctx.Err() != nil {
			return nil, false, fmt.Errorf("ask %s: %w", c.endpoints[n].name, ctx.Err())
		}
		if errors.Is(err, errNoRegistry) {
			noRegistry = n
			continue
		}
		if isVerdict(err) {
			return nil, false, err
		}
		failed = append(failed, err)
		if !tryNext(method, err) {
			return nil, false, joinFailures(failed)
		}
		starting = starting || errors.Is(err, errStarting)
	}
	if noRegistry >= 0 {
		res, err = ask(noRegistry, false)
		return res, errors.Is(err, errStarting), err
	}
	if c.options.Cluster != "" {
		// Some endpoints are guesses. Their refusals must not hide that the cluster is down.
		slices.SortStableFunc(failed, func(a, b error) int { return cmp.Compare(ExitCode(a), ExitCode(b)) })
	}
	return nil, starting, joinFailures(failed)
}

// isVerdict says whether err is the cluster's answer to a call, which any endpoint would give.
func isVerdict(err error) bool {
	p, ok := errors.AsType[*Problem](err)
	isFromServer := ok && p.Err == nil
	return isFromServer && !IsUnanswered(p) && p.Status != http.StatusMisdirectedRequest
}

// noteAnswer makes the next call begin at endpoint n.
func (c *Client) noteAnswer(n int) {
	c.last.Store(int32(n))
	e := c.endpoints[n]
	if server := e.server.Load(); server != nil && c.options.Answered != nil {
		c.options.Answered(e.name, *server)
	}
}

// unsent marks the error of a request that can't have arrived.
func unsent(err error) error {
	p := *ProblemOf(err)
	p.Err = errors.Join(errUnreached, p.Err)
	return &p
}

// joinFailures reports every endpoint that was tried, with the exit code of the last.
// Errors that only point to another endpoint are left out if there are other errors.
func joinFailures(failed []error) error {
	answers := slices.DeleteFunc(slices.Clone(failed), func(err error) bool {
		p := ProblemOf(err)
		return p.Status == http.StatusMisdirectedRequest && p.Exit == ExitRefused
	})
	if len(answers) > 0 {
		failed = answers
	}
	last := ProblemOf(failed[len(failed)-1])
	if len(failed) == 1 {
		return last
	}
	lines := make([]string, len(failed))
	for i, err := range failed {
		lines[i] = err.Error()
	}
	return &Problem{ID: last.ID, Status: last.Status, Exit: last.Exit, Message: strings.Join(lines, "\n"), Err: errors.Join(failed...)}
}

var (
	// errUnreached marks a request that can't have arrived.
	errUnreached = errors.New("not reached")
	// errStarting marks the answer of a control machine whose registry isn't ready yet.
	// It has not started the call.
	errStarting = errors.New("starting")
	// errNoRegistry is the answer of a control machine that leaves a call to others.
	errNoRegistry = errors.New("the cluster store does not answer there")
)

// tryNext says whether another endpoint may be asked after err.
func tryNext(method string, err error) bool {
	p, ok := errors.AsType[*Problem](err)
	if !ok {
		return false
	}
	if errors.Is(err, errUnreached) || p.Status == http.StatusMisdirectedRequest {
		return true
	}
	return method == http.MethodGet && p.Exit == ExitNoAnswer
}

// probe finds out whether the endpoint answers, if that isn't known yet. It
// makes a call that every clusterd can answer by itself. After a failure,
// the real request may go to another endpoint.
func (e endpoint) probe(ctx context.Context) error {
	if e.answered.Load() {
		return nil
	}
	if e.tunnel != nil {
		if err := e.tunnel.Open(ctx); err != nil {
			return unsent(e.explain(err))
		}
	}
	limited, cancel := context.WithTimeout(ctx, e.wait)
	defer cancel()
	req, err := http.NewRequestWithContext(limited, VersionCall.Method, e.base+PathPrefix+VersionCall.Path, nil)
	if err != nil {
		return BadRequest("ask %s: %v", e.name, err)
	}
	res, err := e.http.Do(req)
	switch {
	case err == nil:
		text, _ := io.ReadAll(io.LimitReader(res.Body, BodyMax)) // all of it, so that the connection can be reused
		res.Body.Close()
		var server Version
		_ = json.Unmarshal(text, &server) // a refusal is an answer, too
		if err := e.checkCluster(server); err != nil {
			return err
		}
		isTooOld := false
		if res.Header.Get(HeaderRelease) == "" {
			if isTooOld, err = e.predatesPrevious(limited); err != nil {
				return unsent(e.explain(err))
			}
		}
		e.isTooOld.Store(isTooOld)
		e.server.Store(&server)
		e.answered.Store(true)
		return nil
	case limited.Err() != nil && ctx.Err() == nil:
		return &Problem{ID: NotReached, Status: http.StatusServiceUnavailable, Exit: ExitNoAnswer, Err: errors.Join(errUnreached, err),
			Message: fmt.Sprintf("no answer from %s in %v, though it accepts connections; does its clusterd hang? systemctl status clusterd", e.name, e.wait)}
	}
	if isRemoteAlert(err) { // every endpoint would refuse this certificate
		return e.explain(err)
	}
	return unsent(e.explain(err))
}

// request is what an endpoint is asked.
type request struct {
	method, path string
	protocol     string // that the connection may change to
	body         []byte
	others       bool   // other endpoints can be asked, too
	token        string // of a web session
}

func (e endpoint) send(ctx context.Context, r request) (*http.Response, error) {
	if err := e.probe(ctx); err != nil {
		return nil, err
	}
	if e.isTooOld.Load() && r.method != http.MethodGet { // reading helps to plan the upgrade
		return nil, OlderClusterd.Errorf("the clusterd at %s is too old for this program, and nothing was changed; %s",
			e.name, WayForward)
	}
	var reader io.Reader
	if r.body != nil {
		reader = bytes.NewReader(r.body)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, e.base+PathPrefix+r.path, reader)
	if err != nil {
		return nil, BadRequest("ask %s: %v", e.name, err)
	}
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if r.protocol != "" {
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", r.protocol)
	}
	if r.others {
		req.Header.Set(HeaderElse, "yes")
	}
	if e.cluster != "" {
		req.Header.Set(HeaderCluster, e.cluster)
	}
	if r.token != "" {
		req.Header.Set("Authorization", "Bearer "+r.token)
	}
	if e.person != "" {
		req.Header.Set(HeaderPerson, url.QueryEscape(e.person))
	}
	req.Header.Set(HeaderRelease, strconv.Itoa(ReleaseNumber))
	setReason(ctx, req.Header)
	setConsent(ctx, req.Header)
	setPatience(ctx, req.Header)
	res, err := e.http.Do(req)
	if err != nil {
		e.answered.Store(false)
		return nil, e.explain(err)
	}
	if res.StatusCode >= 200 && res.StatusCode < 300 || res.StatusCode == http.StatusSwitchingProtocols {
		return res, nil
	}
	defer res.Body.Close()
	if r.others && res.Header.Get(HeaderElse) != "" {
		return nil, errNoRegistry
	}
	return nil, readProblem(e.name, res)
}

// explain says what a failed connection means to the user.
func (e endpoint) explain(err error) error {
	var out *Problem
	var cause *net.OpError
	var alert tls.AlertError
	var unverified *tls.CertificateVerificationError
	var ssh *sshError
	switch {
	case errors.As(err, &ssh):
		out = explainSSH(e.name, ssh)
	case errors.As(err, &out): // from a tunnel
		out = &Problem{ID: out.ID, Status: out.Status, Exit: out.Exit, Message: fmt.Sprintf("connect to %s: %s", e.name, out.Message)}
	case errors.Is(err, syscall.EACCES):
		out = &Problem{Status: http.StatusForbidden, Exit: ExitRefused,
			Message: fmt.Sprintf("connect to %s: permission denied; use sudo, or join the group that SocketGroup= names in /etc/clusterd/clusterd.conf", e.name)}
	case errors.As(err, &unverified):
		out = &Problem{Status: http.StatusForbidden, Exit: ExitRefused,
			Message: fmt.Sprintf("connect to %s: %v", e.name, unverified.Err)}
		if errors.Is(err, apitypes.ErrReplaced) && IsTLSOverSSH(e.name) {
			out.Message += "; get a new certificate: " + CertificateCommand(e.name)
		} else if errors.Is(err, apitypes.ErrReplaced) {
			out.Message += "; have a new certificate made on a control machine: clusterd operator NAME"
		} else if errors.Is(err, apitypes.ErrForeign) {
			out.Message += "; use the CA of the cluster that is meant"
		}
	case errors.As(err, &alert), isRemoteAlert(err):
		out = &Problem{Status: http.StatusForbidden, Exit: ExitRefused,
			Message: fmt.Sprintf("connect to %s: the client certificate was refused (%v); use a certificate of this cluster", e.name, unwrapURL(err))}
	default:
		out = &Problem{ID: NotReached, Status: http.StatusServiceUnavailable, Exit: ExitNoAnswer,
			Message: fmt.Sprintf("no answer from %s: %v; is clusterd running%s? systemctl status clusterd", e.name, unwrapURL(err), e.there())}
	}
	out.Err = err
	// An address that was a control machine's may be any host's by now. Nothing is sent to
	// one that shows another certificate.
	if errors.As(err, &cause) && cause.Op == "dial" || unverified != nil {
		out.Err = errors.Join(errUnreached, err)
	}
	return out
}

// Unreached explains why a call got no answer from a server that is not one of a
// Client's endpoints.
func Unreached(name string, err error) error { return endpoint{name: name}.explain(err) }

// there returns an extra hint about the network when the endpoint is on another machine.
func (e endpoint) there() string {
	if strings.HasPrefix(e.name, "unix:") {
		return ""
	}
	return " there, and its port open to this machine"
}

// isRemoteAlert finds the alert with which a TLS peer ends a handshake; the
// standard library wraps it in an OpError of this name.
func isRemoteAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// unwrapURL drops the method and address that net/http puts before an error.
func unwrapURL(err error) error {
	if u, ok := errors.AsType[*url.Error](err); ok {
		err = u.Err
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Err != nil {
		return op.Err
	}
	return err
}

func readProblem(name string, res *http.Response) error {
	var e Error
	body, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	if err == nil {
		err = json.Unmarshal(body, &e)
	}
	if err != nil || e.Error.Message == "" {
		return &Problem{Status: res.StatusCode, Exit: ExitFailed,
			Message: fmt.Sprintf("%s answered %s, which clusterd never does; is it clusterd's endpoint?", name, res.Status)}
	}
	p := &Problem{ID: e.Error.ID, Status: res.StatusCode, Exit: cmp.Or(e.Error.Exit, ExitFailed), Message: e.Error.Message}
	p.Unprotects = e.Error.Unprotects
	p.explainNoSuchPath()
	if p.Status == http.StatusMisdirectedRequest && p.Exit == ExitNoAnswer {
		p.Err = errStarting
	}
	return p
}

// Trailers of streamed answers: the exit code of what ran, and what went wrong
// after the stream had begun.
const (
	TrailerExit    = "Clusterd-Exit"
	TrailerProblem = "Clusterd-Error"
)

// copyStream copies a streamed answer and returns the exit code at its end.
func copyStream(ctx context.Context, res *http.Response, w io.Writer) (int, error) {
	defer res.Body.Close()
	if _, err := io.Copy(w, res.Body); err != nil {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		return 0, NoAnswer("read answer: %v; try again", err)
	}
	if err := trailerError(res); err != nil {
		return 0, err
	}
	exit, _ := strconv.Atoi(res.Trailer.Get(TrailerExit))
	return exit, nil
}

// trailerError is the error a stream ended with, if any.
func trailerError(res *http.Response) error {
	text := res.Trailer.Get(TrailerProblem)
	if text == "" {
		return nil
	}
	var body ErrorBody
	if err := json.Unmarshal([]byte(text), &body); err != nil || body.Exit == 0 {
		return &Problem{Status: http.StatusInternalServerError, Exit: ExitFailed, Message: text}
	}
	return &Problem{ID: body.ID, Status: body.Status, Exit: body.Exit, Message: body.Message}
}

// unacknowledgedMax is how long a machine may leave packets from this kernel unanswered.
const unacknowledgedMax = 5 * time.Second

// Dialer connects to other machines within the given time. A connection to a machine that
// has lost power ends soon, even if nothing reports the loss and the connection is a
// reused one.
func Dialer(wait time.Duration) *net.Dialer {
	return &net.Dialer{
		Timeout: wait,
		// These probes are the only traffic while an answer is awaited.
		KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: unacknowledgedMax / 2, Interval: unacknowledgedMax / 5, Count: 3},
		Control: func(network, _ string, conn syscall.RawConn) error {
			if network == "unix" {
				return nil
			}
			var failed error
			err := conn.Control(func(fd uintptr) {
				failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, tcpTimeoutOption, int(unacknowledgedMax/tcpTimeoutUnit))
			})
			return cmp.Or(err, failed)
		},
	}
}
