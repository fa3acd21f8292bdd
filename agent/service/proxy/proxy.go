package proxy

import (
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/ingress/login"
	"github.com/clusterd/clusterd/agent/service/proxy/accesslog"
	"github.com/clusterd/clusterd/agent/service/proxy/clients"
	"github.com/clusterd/clusterd/agent/service/proxy/confirmwait"
	"github.com/clusterd/clusterd/agent/service/proxy/listeners"
	"github.com/clusterd/clusterd/agent/service/proxy/outage"
	"github.com/clusterd/clusterd/agent/service/proxy/passwords"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Config is what a [Proxy] needs. All fields are required.
type Config struct {
	StateDir     string      // keeps the last table
	RunDir       string      // keeps it until a reboot, if StateDir fails
	Relay        *api.Client // for the table
	Backends     string      // the socket for encrypted calls to other machines
	LoginDir     string      // has the facts of package login
	Confirm      confirmwait.Ask
	Certificates Certificates
	Access       *accesslog.Log
	Log          *slog.Logger
}

// Certificates is what the proxy needs of package certs, apart from handshakes.
type Certificates interface {
	Update(*ingress.Table)
	HandleChallenge(http.ResponseWriter, *http.Request) bool
	Problems() map[route.Host]string
	Expiries() map[route.Host]time.Time
}

// Proxy serves the routes of the last table.
type Proxy struct {
	Config
	limits  limits
	clients *clients.Set
	buffers bufferPool

	ports      *listeners.Set
	tcpClients *clients.Set // apart from those of HTTP, since they may stay for ever
	heldBytes  atomic.Int64 // by the streams of all routes

	passwords *passwords.Checker
	outside   *http.Transport
	barriers  *confirmwait.Set
	outages   *outage.Monitor

	isOwn func(netip.AddrPort) bool // tests replace it

	routing  atomic.Pointer[routing]
	changed  atomic.Pointer[chan struct{}] // closed when a waiting request should look again
	waiting  atomic.Int64
	paused   atomic.Int64  // answers
	held     atomic.Int64  // answers that wait for a confirmation
	unrouted atomic.Uint64 // requests

	lostAt    atomic.Pointer[time.Time] // nil while tables arrive
	asked     chan struct{}             // closed when the first call for a table has a result
	unsaved   chan struct{}
	saved     atomic.Pointer[saved]
	disk      disk
	isRetired atomic.Bool
}

// New returns a proxy without routes.
func New(c Config) *Proxy {
	p := &Proxy{Config: c, limits: defaultLimits(), asked: make(chan struct{}), unsaved: make(chan struct{}, 1)}
	p.disk = disk{atomicfile.WriteSync, atomicfile.Remove, os.Chmod}
	p.isOwn = isOwnAddress
	p.saved.Store(&saved{})
	p.routing.Store(&routing{})
	p.changed.Store(new(make(chan struct{})))
	p.lostAt.Store(new(time.Now()))
	p.clients = clients.NewSet(p.trusts)
	p.tcpClients = clients.NewTCPSet(p.trusts)
	readLogin := func() login.Facts { return login.Read(p.LoginDir) }
	p.ports = listeners.NewSet(listeners.Config{Login: readLogin, Serve: p.serveConnection, Log: c.Log})
	p.passwords, p.outside = passwords.NewChecker(), newOutsideTransport()
	p.barriers = confirmwait.NewSet(c.Confirm)
	p.outages = outage.NewMonitor(p.probeRoute)
	return p
}

// Requests counts the requests that have ended, except those of routes that are gone.
func (p *Proxy) Requests() uint64 {
	sum := p.unrouted.Load()
	for t := range p.routing.Load().targets {
		for class := range t.requests {
			sum += t.requests[class].Load()
		}
	}
	return sum
}

func (p *Proxy) wake() { close(*p.changed.Swap(new(make(chan struct{})))) }

// update serves a table from now on, and reports whether it differs from the last one in more
// than its revision. Calls must not overlap.
func (p *Proxy) update(table *ingress.Table) bool {
	old := p.routing.Load()
	if old.table != nil {
		same := *old.table
		if same.Revision = table.Revision; reflect.DeepEqual(&same, table) {
			p.routing.Store(&routing{table: &same, hosts: old.hosts, instances: old.instances})
			return false
		}
	}
	next := newRouting(table, old, p.newInstance)
	ready := map[*instance]bool{}
	for t := range next.targets {
		p.followChange(t)
		for _, i := range t.ready {
			ready[i] = true
		}
	}
	// Before the swap: whoever sees an instance withdrawn in the routing may rely on it.
	for _, i := range next.instances {
		i.setReady(ready[i])
	}
	for key, i := range old.instances {
		if next.instances[key] == nil {
			i.setReady(false)
			i.cancel(errInstanceLeft, func(*flight) bool { return true })
		}
	}
	p.Certificates.Update(table)
	p.barriers.Update(table) // first, so that it knows each route with confirm= that a request finds
	p.routing.Store(next)
	p.ports.Update(table)
	next.enforceGuards()
	p.wake()
	return true
}

const bufferBytes = 32 << 10

type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte {
	if buffer, ok := b.pool.Get().(*[bufferBytes]byte); ok {
		return buffer[:]
	}
	return make([]byte, bufferBytes)
}

func (b *bufferPool) Put(buffer []byte) { b.pool.Put((*[bufferBytes]byte)(buffer)) }
