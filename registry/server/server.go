package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/exec"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/server/images"
	"github.com/clusterd/clusterd/registry/server/journal"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/server/networks"
	"github.com/clusterd/clusterd/registry/server/networks/reaches"
	"github.com/clusterd/clusterd/registry/server/ports"
	"github.com/clusterd/clusterd/registry/server/snapshots"
	"github.com/clusterd/clusterd/registry/server/usages"
	"github.com/clusterd/clusterd/registry/server/volumes"
	"github.com/clusterd/clusterd/registry/server/volumes/carry"
)

// Config is what a Server needs on every machine.
type Config struct {
	Version string             // of this software
	Cluster string             // the cluster's id
	Machine registry.MachineID // this machine
	// Credentials are this machine's; nil: ServeTLS is not available.
	Credentials *pki.Credentials
	// Local answers for this machine's units; nil: it has none.
	Local control.Local
	// Journal is this machine's; nil: it can't be read.
	Journal journal.Reader
	// JournalCopies has the last lines of other machines; nil: this one keeps none.
	JournalCopies journal.Copies
	// Executor runs commands for this machine's units; nil: it has none.
	Executor Executor
	// Ports reads the ports that this machine's containers have published; nil: it has none.
	Ports ports.Reader
	// Past has the past CPU and memory of this machine's units; nil: it has none.
	Past usages.Recorder
	// Volumes are this machine's; nil: it has none.
	Volumes volumes.Store
	// Directories are its state directories; nil: it has none.
	Directories carry.Store
	// Images are this machine's; nil: it has none.
	Images images.Store
	// Newest looks up new images for this machine's units; nil: it has none.
	Newest calls.ImageAsker
	// TryTrust checks this machine's units against rules for signatures; nil: it has no units.
	TryTrust calls.TrustTrier
	// Replicator is the service that keeps this machine's copies of volumes; nil: it has none.
	Replicator *api.Client
	// Probe checks the tunnels of this machine's overlay networks; nil: it has none.
	Probe networks.Prober
	// Find looks for paths and devices on this machine; nil: it runs no units.
	Find snapshots.Finder
	// Paths measures network paths.
	Paths reaches.Local
	// Ingress reaches this machine's proxy.
	Ingress ingress.Local
	// MachineAt says which machine has an address, as far as this one knows; nil: none has.
	MachineAt func(address string) (registry.MachineID, bool)
	// MemberFault says why this machine's etcd member doesn't run; nil or empty: no such fault.
	MemberFault func() string
	// Peers reaches the clusterds of other machines; nil: none can be reached.
	Peers control.Peers
	// Forward is where calls go while this isn't a control machine.
	Forward Forward
	// OnCall is called at the start of each call, and must not block; it may be nil.
	OnCall func()
	// Metrics is served, with the API's own added; nil makes a new one.
	Metrics *prometheus.Registry
	// Gather is served among the metrics as well, such as those of etcd and of
	// this process; nil: there are none.
	Gather prometheus.Gatherer
	// Keep has this machine's keys. It also keeps whose certificates were revoked; without a Path, the
	// machine forgets that when it ends.
	Keep pki.Dir
	Log  *slog.Logger
	// Now is the clock; nil is time.Now.
	Now func() time.Time
}

// Executor runs commands on the machine that the API runs on, and measures it.
type Executor interface {
	exec.Executor
	machines.Meter
}

// Server answers the API's calls. It only ever listens on unix sockets and
// with mutual TLS. It is safe for concurrent use.
type Server struct {
	Config
	// table has the routes with an empty Control. Only those for each machine are handled
	// from here; the others by the route of the same index in control.
	table   []handler.Route
	handler http.Handler
	metrics *metrics
	control atomic.Pointer[binding]
	// ordinary says that this machine is not a control machine, though its certificate may
	// still be that of one.
	ordinary    atomic.Bool
	rights      rights
	handover    handover
	connections connections
	wake        chan struct{} // tells Run of SetControl
	// Operators have a queue of their own, so that nobody else can hold up their dry runs.
	operators, others *handler.Queue
}

// New makes a server that forwards until SetControl.
func New(c Config) (*Server, error) {
	if c.Log == nil {
		return nil, errors.New("make API server: no logger given")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.MachineAt == nil {
		c.MachineAt = func(string) (registry.MachineID, bool) { return "", false }
	}
	if c.Metrics == nil {
		c.Metrics = prometheus.NewRegistry()
	}
	s := &Server{Config: c, wake: make(chan struct{}, 1), operators: handler.NewQueue(), others: handler.NewQueue()}
	err := s.loadRevoked()
	if err != nil {
		return nil, fmt.Errorf("make API server: %w", err)
	}
	if s.metrics, err = newMetrics(s); err != nil {
		return nil, fmt.Errorf("make API server: %w", err)
	}
	s.table = s.bind(&Control{}).routes
	s.handler = s.mux()
	return s, nil
}

// SetOrdinary says whether this machine is one that only forwards, and not a control
// machine whose registry isn't there yet.
func (s *Server) SetOrdinary(ordinary bool) { s.ordinary.Store(ordinary) }

// SetControl makes the server answer from this machine's registry; nil makes
// it forward again. It may be called at any time.
func (s *Server) SetControl(c *Control) error {
	var bound *binding
	if c != nil {
		if err := c.prepare(s.Now); err != nil {
			return err
		}
		bound = s.bind(c)
		bound.role, bound.endRole = context.WithCancel(context.Background())
	}
	if former := s.control.Swap(bound); former != nil {
		former.endRole()
	}
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// Run tracks the times that the API itself needs, until ctx ends. Without it, a
// machine's death is noticed only when somebody asks.
func (s *Server) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for {
		select {
		case <-s.wake: // it is about the control that is loaded now; to act on it would dismiss its first followers
		default:
		}
		inner, cancel := context.WithCancel(ctx)
		if c := s.control.Load(); c != nil {
			running.Go(func() { c.watchMissing(inner) })
			running.Go(func() { c.ingress.Run(inner) })
			running.Go(func() { c.networks.Run(inner) })
			running.Go(func() { s.followOperators(inner, c) })
		}
		select {
		case <-ctx.Done():
			cancel()
			return
		case <-s.wake:
			cancel()
		}
	}
}

// ServeUnix answers on a unix socket until ctx ends; the kernel tells who
// calls. It closes the listener.
func (s *Server) ServeUnix(ctx context.Context, l *net.UnixListener) error {
	path := l.Addr().String()
	return s.serve(ctx, l, s.handler, withConnection(func(conn net.Conn) control.Caller {
		socket, err := socketAt(path)
		if err != nil {
			return control.Caller{Local: true, Err: fmt.Errorf("look at the socket's owner: %w", err)}
		}
		return unixCaller(conn, socket)
	}))
}

// ServeTLS answers with mutual TLS on a listener of TCP connections until ctx
// ends. A client that shows no certificate is refused in the handshake. It
// closes the listener.
func (s *Server) ServeTLS(ctx context.Context, l net.Listener) error {
	if s.Credentials == nil {
		l.Close()
		return errors.New("serve the API over TLS: this machine has no certificate; see clusterd init and clusterd join")
	}
	return s.serve(ctx, tls.NewListener(l, s.Credentials.OpenServerTLS()), s.handler, withConnection(func(conn net.Conn) control.Caller {
		return tlsCaller(s.Credentials, conn)
	}))
}

// ServeNames answers on a unix socket where names lead, and nothing else, so that the
// name server for programs needs no rights. It closes the listener.
func (s *Server) ServeNames(ctx context.Context, l *net.UnixListener) error {
	mux := http.NewServeMux()
	path := api.PathPrefix + api.NamesCall.Path
	i := slices.IndexFunc(s.table, func(r handler.Route) bool { return r.Spec == api.Spec(api.NamesCall) })
	lookUp := func(w http.ResponseWriter, r *http.Request) {
		r.Body = http.MaxBytesReader(w, r.Body, api.BodyMax)
		request := &handler.Request{Request: r, Writer: w, Media: api.NamesCall.Media, Queue: s.others}
		defer request.EndTurn()
		var err error
		if c := s.control.Load(); c != nil {
			request.BindToRole(c.role)
			err = c.routes[i].Handle(request)
		} else {
			err = s.forwardWith(s.Credentials, request, "programs on machine "+string(s.Machine), nil)
		}
		if err != nil {
			s.fail(w, r, err)
		}
	}
	mux.HandleFunc(api.NamesCall.Method+" "+path, lookUp)
	mux.HandleFunc(api.NamesAtCall.Method+" "+api.PathPrefix+api.NamesAtCall.Path, func(w http.ResponseWriter, r *http.Request) {
		address := r.PathValue("address")
		machine, ok := s.MachineAt(address)
		if !ok {
			return // most addresses are not the cluster's, and cost no control machine anything
		}
		body, _ := json.Marshal(api.NamesRequest{Machine: machine, Names: []string{address}}) // it always has a JSON form
		asked := r.Clone(r.Context())
		asked.Method, asked.URL.Path, asked.ContentLength = api.NamesCall.Method, path, int64(len(body))
		asked.Body = io.NopCloser(bytes.NewReader(body))
		lookUp(w, asked)
	})
	return s.serve(ctx, l, mux, nil)
}

// shutdownWait is how long calls in progress may go on when the server stops.
const shutdownWait = 2 * time.Second

func (s *Server) serve(ctx context.Context, l net.Listener, h http.Handler, connContext func(context.Context, net.Conn) context.Context) error {
	// Streams end as soon as ctx does, other calls may finish.
	streams, cancelStreams := context.WithCancel(context.WithoutCancel(ctx))
	defer cancelStreams()
	server := &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug),
		ConnContext:       connContext,
		ConnState:         s.connections.note,
		BaseContext:       func(net.Listener) context.Context { return handler.BaseContext(streams) },
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	select {
	case err := <-served:
		return fmt.Errorf("serve the API at %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	cancelStreams()
	limited, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWait)
	defer cancel()
	if server.Shutdown(limited) != nil {
		server.Close()
	}
	<-served
	return nil
}
