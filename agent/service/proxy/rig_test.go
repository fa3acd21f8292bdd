package proxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/service/proxy/accesslog"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// timeout is how long a test waits for something that must happen.
const timeout = 40 * time.Second

// rig is a proxy on loopback, with a relay that sends the test's tables.
type rig struct {
	*testing.T
	p             *Proxy
	plain, secure string // addresses
	listeners     []net.Listener
	h1, h2        *http.Client
	control       *api.Client
	retiring      []*api.Client
	tables        chan ingress.Table
	revision      int64
	trusted       []netip.Prefix
	machines      []netip.Addr
	options       options
	primary       *fakePrimary
	access        lockedBuffer
}

type lockedBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// oneChallenge has an order for shop.test under way, which has failed before.
type oneChallenge struct{}

func (oneChallenge) Update(*ingress.Table) {}
func (oneChallenge) Problems() map[route.Host]string {
	return map[route.Host]string{"shop.test": "refused"}
}
func (oneChallenge) Expiries() map[route.Host]time.Time {
	return map[route.Host]time.Time{"shop.test": time.Unix(2e9, 0)}
}
func (oneChallenge) HandleChallenge(w http.ResponseWriter, r *http.Request) bool {
	ours := r.URL.Path == "/.well-known/acme-challenge/token"
	if ours {
		io.WriteString(w, "proof")
	}
	return ours
}

func newRig(t *testing.T, adjust ...func(*Proxy)) *rig {
	t.Parallel()
	return startRig(t, adjust...)
}

func startRig(t *testing.T, adjust ...func(*Proxy)) *rig {
	r := &rig{T: t, tables: make(chan ingress.Table), primary: newFakePrimary()}
	r.p = New(Config{
		StateDir: t.TempDir(), RunDir: t.TempDir(), Relay: r.onSocket(http.HandlerFunc(r.relay)), Certificates: oneChallenge{},
		Confirm: r.primary.ask, Access: accesslog.New(&r.access), Log: slog.New(slog.DiscardHandler),
	})
	r.p.Relay.SilenceMax, r.p.limits.refollow = time.Hour, time.Millisecond
	for _, change := range adjust {
		change(r.p)
	}
	r.control = r.onSocket(r.p.Control(func() []*api.Client { return r.retiring }))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { r.p.Follow(t.Context()) })
	running.Go(func() { r.p.Access.Run(t.Context()) })

	donor := httptest.NewTLSServer(nil)
	donor.Close()
	for _, config := range []*tls.Config{nil, {Certificates: donor.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}}} {
		l := r.listen("127.0.0.1:0")
		r.listeners = append(r.listeners, l)
		go r.p.Serve(l, config)
	}
	r.plain, r.secure = r.listeners[0].Addr().String(), r.listeners[1].Addr().String()
	r.h1, r.h2 = r.client(false), r.client(true)
	return r
}

func (r *rig) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) listen(address string) net.Listener {
	l, err := net.Listen("tcp", address)
	r.check(err)
	r.Cleanup(func() { l.Close() })
	return l
}

func (r *rig) onSocket(h http.Handler) *api.Client {
	dir, err := os.MkdirTemp("", "proxy") // a test's own directory may be too long for a socket
	r.check(err)
	r.Cleanup(func() { os.RemoveAll(dir) })
	path := filepath.Join(dir, "s")
	l, err := net.Listen("unix", path)
	r.check(err)
	server := &http.Server{Handler: h}
	go server.Serve(l)
	r.Cleanup(func() { server.Close() })
	client, err := api.Dial("unix://"+path, nil)
	r.check(err)
	return client
}

func (r *rig) relay(w http.ResponseWriter, req *http.Request) {
	for req.URL.Path == api.PathPrefix+ingress.FollowCall.Path {
		w.(http.Flusher).Flush()
		select {
		case table := <-r.tables:
			json.NewEncoder(w).Encode(table)
		case <-req.Context().Done():
			return
		}
	}
}

func (r *rig) client(http2 bool) *http.Client {
	transport := &http.Transport{
		ForceAttemptHTTP2: http2, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableCompression: true, MaxIdleConnsPerHost: 16,
		DialContext: func(_ context.Context, _, address string) (net.Conn, error) {
			if strings.HasSuffix(address, ":80") {
				return net.Dial("tcp", r.plain)
			}
			return net.Dial("tcp", r.secure)
		},
	}
	r.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

type routes map[string][]ingress.Instance

// options has the access rules and redirects of routes.
type options map[string]ingress.Route

// tableOf makes a table. A route whose instances are nil is stopped.
func (r *rig) tableOf(all routes) ingress.Table {
	r.revision++
	table := ingress.Table{Epoch: 1, Revision: r.revision, TrustedProxies: r.trusted, Machines: r.machines}
	for _, text := range slices.Sorted(maps.Keys(all)) {
		parsed, err := route.Parse(text)
		r.check(err)
		hosts := &table.Hosts
		if parsed.Host.IsTCP() {
			hosts = &table.TCP
		}
		if n := len(*hosts); n == 0 || (*hosts)[n-1].Name != parsed.Host {
			*hosts = append(*hosts, ingress.Host{Name: parsed.Host})
		}
		host := &(*hosts)[len(*hosts)-1]
		entry := r.options[text]
		entry.Path, entry.Instances, entry.Stopped = parsed.Path, all[text], all[text] == nil
		host.Routes = append(host.Routes, entry)
	}
	return table
}

// route sends a table, and waits until the proxy has it.
func (r *rig) route(all routes) {
	r.Helper()
	r.tables <- r.tableOf(all)
	r.until("the table is served", func() bool { s := r.p.Status(); return s.Revision == r.revision && s.Silent == 0 })
}

func (r *rig) shop(instances ...ingress.Instance) {
	r.Helper()
	r.route(routes{"shop.test": append([]ingress.Instance{}, instances...)})
}

func (r *rig) until(what string, holds func() bool) {
	r.Helper()
	deadline := time.Now().Add(timeout)
	for tick := time.Tick(2 * time.Millisecond); !holds(); <-tick {
		if time.Now().After(deadline) {
			r.Fatalf("waited in vain until %s; the access log:\n%s", what, &r.access)
		}
	}
}

func (r *rig) untilWaiting(n int64) {
	r.Helper()
	r.until(fmt.Sprint(n, " requests wait"), func() bool { return r.p.waiting.Load() == n })
}

func (r *rig) untilLogged(text string) {
	r.Helper()
	r.until("the log has "+text, func() bool { return strings.Contains(r.access.String(), text) })
}

func (r *rig) untilNoConnections() {
	r.Helper()
	r.until("all connections are closed", func() bool { return r.p.clients.Len() == 0 })
}

func instanceAt(name string, address net.Addr) ingress.Instance {
	return ingress.Instance{InstanceID: ingress.InstanceID{Unit: unit.Name(name + ".service"), Machine: "m1"}, Address: address.(*net.TCPAddr).AddrPort(), Ready: true}
}

func withdrawn(i ingress.Instance) ingress.Instance {
	i.Ready = false
	return i
}

func (r *rig) instance(name string, h http.HandlerFunc) ingress.Instance {
	l := r.listen("127.0.0.1:0")
	server := &http.Server{Handler: h}
	go server.Serve(l)
	r.Cleanup(func() { server.Close() })
	return instanceAt(name, l.Addr())
}

// says answers with a name, the request's target and its body.
func says(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprint(w, name, " ", r.RequestURI, " ", string(body))
	}
}

func (r *rig) named(name string) ingress.Instance { return r.instance(name, says(name)) }

// holding is named, but holds requests for /hold until release is called.
func (r *rig) holding(name string) (_ ingress.Instance, arrived <-chan bool, release func()) {
	arrivals, released := make(chan bool, 100), make(chan bool)
	return r.instance(name, func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/hold" {
			arrivals <- true
			select {
			case <-released:
			case <-req.Context().Done():
			}
		}
		says(name)(w, req)
	}), arrivals, func() { close(released) }
}

// call returns the status code and the body, or the error.
func call(c *http.Client, method, url, body string) string {
	req, _ := http.NewRequest(method, url, strings.NewReader(body))
	return describe(c.Do(req))
}

func describe(res *http.Response, err error) string {
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location"), string(body)))
}

func later[T any](f func() T) <-chan T {
	result := make(chan T, 1)
	go func() { result <- f() }()
	return result
}

func (r *rig) start(method, path, body string) <-chan string {
	return later(func() string { return call(r.h1, method, "https://shop.test"+path, body) })
}

func receive[T any](r *rig, from <-chan T) (value T) {
	r.Helper()
	select {
	case value = <-from:
	case <-time.After(timeout):
		r.Fatalf("nothing came; the access log:\n%s", &r.access)
	}
	return value
}

func (r *rig) want(got, want string) {
	r.Helper()
	if got != want {
		r.Errorf("got %.300q, want %.300q", got, want)
	}
}

func (r *rig) wantRefusal(got string, want *refusal) {
	r.Helper()
	r.want(got, fmt.Sprint(want.status, " ", want.text))
}

// dial opens a connection for HTTP/1.1, with TLS if it goes to r.secure, and sends text.
func (r *rig) dial(address, text string) net.Conn {
	r.Helper()
	conn, err := net.Dial("tcp", address)
	r.check(err)
	r.Cleanup(func() { conn.Close() })
	if address == r.secure {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
	}
	conn.SetDeadline(time.Now().Add(timeout))
	_, err = io.WriteString(conn, text)
	r.check(err)
	return conn
}

func answerOn(conn net.Conn) string { return describe(http.ReadResponse(bufio.NewReader(conn), nil)) }

// raw sends a GET exactly as it is given.
func (r *rig) raw(address, host, target string, headers ...string) string {
	r.Helper()
	conn := r.dial(address, "GET "+target+" HTTP/1.1\r\n"+strings.Join(append(headers, "Host: "+host), "\r\n")+"\r\n\r\n")
	defer conn.Close()
	return answerOn(conn)
}
