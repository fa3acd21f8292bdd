//test:slow orders take real time
package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/pebble"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	serverroute "github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/ingress/certificates"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// rig is the real handlers on a registry in memory, with proxies and the two ports on which an
// ACME server checks challenges.
type rig struct {
	*testing.T
	store       *mem.Store
	cache       *registry.Cache
	handlers    certificates.Handlers
	table       atomic.Pointer[ingress.Table]
	ahead       atomic.Int64 // how far the control machine's clock is ahead
	proxies     []*proxy
	operator    *api.Client
	plain, safe *httptest.Server
	// The proxies that get HTTP-01 and TLS-ALPN-01 challenges; nil: they fail.
	http01, alpn01 atomic.Pointer[proxy]
}

// proxy is a Manager with its own relay.
type proxy struct {
	*Manager
	stop    func()
	away    atomic.Bool // its relay fails
	passive atomic.Bool // its relay fails for locks, so it never orders
	calls   atomic.Int64
}

func (r *rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) Cached() *status.Snapshot {
	return status.New(r.cache.View(), nil, status.Health{}, time.Now().Add(time.Duration(r.ahead.Load())))
}

func (r *rig) Fresh(ctx context.Context) (*status.Snapshot, error) {
	err := r.cache.Fresh(ctx)
	return r.Cached(), err
}

func (r *rig) Recent(ctx context.Context) (*status.Snapshot, error) { return r.Fresh(ctx) }

func newRig(t *testing.T) *rig {
	t.Parallel()
	quiet := slog.New(slog.DiscardHandler)
	r := &rig{T: t, store: mem.New(mem.Options{})}
	r.cache = registry.NewCache(r.store, []registry.Range{registry.Everything()}, quiet)
	r.background(func(ctx context.Context) { _ = r.cache.Run(ctx) })
	r.put(registry.IngressKey, &registry.Ingress{})
	authority, err := pki.NewAuthority("c1", "cluster", time.Now())
	r.must(err)
	env := &control.Env{Cluster: "c1", Log: quiet, Heartbeat: time.Second, Registry: r}
	r.handlers = certificates.Handlers{Env: env, Writer: control.NewWriter(env, r.store, r.store.Commit), Watcher: r.store, Authority: authority,
		Table: func(context.Context) (*ingress.Table, error) { return r.table.Load(), nil }}
	r.table.Store(&ingress.Table{})
	r.operator = r.relay("ada", &proxy{})

	r.plain = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if p := r.http01.Load(); p == nil || !p.HandleChallenge(w, req) {
			http.NotFound(w, req)
		}
	}))
	r.safe = httptest.NewUnstartedServer(http.NotFoundHandler())
	r.safe.Config.ErrorLog = log.New(t.Output(), "", 0)
	r.safe.TLS = &tls.Config{NextProtos: []string{ALPN}, GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
		if p := r.alpn01.Load(); p != nil {
			return p.GetCertificate(hello)
		}
		return nil, nil // the server's own
	}}
	r.safe.StartTLS()
	t.Cleanup(r.plain.Close)
	t.Cleanup(r.safe.Close)
	return r
}

func (r *rig) background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	stop = func() { cancel(); running.Wait() }
	r.Cleanup(stop)
	return stop
}

func (r *rig) put(key string, m registry.Message) {
	_, err := r.store.Commit(r.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(m)}})
	r.must(err)
}

func (r *rig) relay(caller string, p *proxy) *api.Client {
	mux := http.NewServeMux()
	for _, call := range slices.Concat(r.handlers.Routes(), r.handlers.ProxyRoutes()) {
		mux.HandleFunc(call.Method+" "+api.PathPrefix+call.Path, func(w http.ResponseWriter, req *http.Request) {
			p.calls.Add(1)
			err := api.NoAnswer("the relay is away")
			if !p.away.Load() && !(p.passive.Load() && strings.Contains(call.Path, "locks")) {
				err = call.Handle(&serverroute.Request{Request: req, Writer: w, Media: call.Media, Caller: control.Caller{ID: pki.Identity{Name: caller}}})
			}
			if err != nil {
				w.WriteHeader(api.ProblemOf(err).Status)
				_ = json.NewEncoder(w).Encode(api.Error{Error: api.ProblemOf(err).Body()})
			}
		})
	}
	dir, err := os.MkdirTemp("", "relay") // the test's own is too long for a socket
	r.must(err)
	listener, err := net.Listen("unix", filepath.Join(dir, "s"))
	r.must(err)
	server := &http.Server{Handler: mux}
	r.background(func(ctx context.Context) {
		context.AfterFunc(ctx, func() { server.Close() })
		_ = server.Serve(listener)
		os.RemoveAll(dir)
	})
	client, err := api.Dial("unix://"+listener.Addr().String(), nil)
	r.must(err)
	return client
}

func portOf(l net.Listener) int { return l.Addr().(*net.TCPAddr).Port }

// proxy starts one on a directory. prepare runs before it does.
func (r *rig) proxy(dir string, prepare ...func(*proxy)) *proxy {
	id, p := registry.MachineID(fmt.Sprint("m", len(r.proxies)+1)), &proxy{}
	r.put(registry.MachineKey(id), version.Current.MarkMachine(&registry.Machine{}))
	r.put(registry.AliveKey(id), &registry.Alive{})
	p.Manager = New(Config{Dir: dir, Client: r.relay(string(id), p), Log: slog.New(slog.NewTextHandler(r.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
		HTTPPort: portOf(r.plain.Listener), HTTPSPort: portOf(r.safe.Listener)})
	for _, f := range prepare {
		f(p)
	}
	p.Update(r.table.Load())
	p.stop, r.proxies = r.background(p.Run), append(r.proxies, p)
	return p
}

func passive(p *proxy) { p.passive.Store(true) }
func away(p *proxy)    { p.away.Store(true) }

// pebble starts an ACME server whose names all lead to the rig's ports.
func (r *rig) pebble(lifetime time.Duration) (*pebble.Server, ingress.ACME) {
	return r.pebbleFor("127.0.0.1", lifetime)
}

// pebbleFor starts one whose names lead to the same ports of an address.
func (r *rig) pebbleFor(target string, lifetime time.Duration) (*pebble.Server, ingress.ACME) {
	return r.pebbleWith(pebble.Options{Target: target, Lifetime: lifetime})
}

func (r *rig) pebbleWith(o pebble.Options) (*pebble.Server, ingress.ACME) {
	o.Bin = "../../../../bin"
	o.HTTPPort = portOf(r.plain.Listener)
	o.TLSPort = portOf(r.safe.Listener)
	// An address of its own, since another test may take a port that was free a moment ago.
	o.Address = fmt.Sprintf("127.%d.%d.1", o.HTTPPort>>8, o.HTTPPort&0xff)
	o.Ports = [3]int{14000, 8053, 8055}
	server := pebble.Start(r, o)
	root, err := os.ReadFile(server.RootFile)
	r.must(err)
	return server, ingress.ACME{Directory: server.Directory, Roots: string(root)}
}

func (r *rig) route(acme ingress.ACME, names ...route.Host) {
	t := &ingress.Table{ACME: acme}
	for _, name := range slices.Sorted(slices.Values(names)) {
		t.Hosts = append(t.Hosts, ingress.Host{Name: name})
	}
	r.table.Store(t)
	for _, p := range r.proxies {
		p.Update(t)
	}
}

func (r *rig) eventually(what string, holds func() bool) {
	r.Helper()
	for end := time.Now().Add(90 * time.Second); !holds(); <-time.After(20 * time.Millisecond) {
		if time.Now().After(end) {
			r.Fatalf("never saw that %s; the last proxy's problems: %v", what, r.proxies[len(r.proxies)-1].Problems())
		}
	}
}

// leaf is what a handshake gets; nil if it fails.
func (p *proxy) leaf(name route.Host) *x509.Certificate {
	c, err := p.GetCertificate(&tls.ClientHelloInfo{ServerName: string(name)})
	if err != nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(c.Certificate[0])
	return leaf
}

// agreed waits until the proxies serve the same certificate of an issuer.
func (r *rig) agreed(name route.Host, issuer string, proxies ...*proxy) (leaf *x509.Certificate) {
	r.Helper()
	r.eventually(fmt.Sprintf("all serve %s with one certificate of %s", name, issuer), func() bool {
		leaf = proxies[0].leaf(name)
		return leaf != nil && strings.Contains(leaf.Issuer.CommonName, issuer) && !slices.ContainsFunc(proxies, func(p *proxy) bool { return !leaf.Equal(p.leaf(name)) })
	})
	return leaf
}
