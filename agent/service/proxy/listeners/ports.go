package listeners

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/ingress/login"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

const (
	// retryEach is the pause between two looks at the ports, while there are routes.
	retryEach = 2 * time.Second
	// acceptPause follows an error of accept, such as a lack of descriptors.
	acceptPause = 100 * time.Millisecond
	// handshakeMax is how long a socket stays open for the handshakes that it has begun.
	handshakeMax = time.Second
	// takenGrace is how long a port may be taken before that is reported: a unit may be giving it up.
	takenGrace = 10 * time.Second
)

// Config is what a [Set] needs. All fields are required.
type Config struct {
	Login func() login.Facts
	// Serve gets each connection in a goroutine of its own, with the port that its caller has named.
	Serve func(conn *net.TCPConn, port uint16)
	Log   *slog.Logger
}

// Set has the listeners. It is safe for concurrent use.
type Set struct {
	Config
	started chan struct{} // closed when connections are to be accepted
	wake    chan struct{}

	mu        sync.Mutex
	routed    []uint16
	unguarded []uint16
	login     login.Facts
	listeners map[uint16]*net.TCPListener
	failures  map[uint16]failure // by the port of the socket
	isClosed  bool
}

// failure is why a socket is not open.
type failure struct {
	err   error
	since time.Time
}

// NewSet returns one without routes.
func NewSet(c Config) *Set {
	return &Set{
		Config: c, started: make(chan struct{}), wake: make(chan struct{}, 1),
		listeners: map[uint16]*net.TCPListener{}, failures: map[uint16]failure{},
	}
}

// Update opens the ports of a table's routes, and closes the others. Connections queue until Run.
func (s *Set) Update(table *ingress.Table) {
	var routed, open []uint16
	for _, h := range table.TCP {
		routed = append(routed, h.Name.TCPPort())
		if !slices.ContainsFunc(h.Routes, ingress.Route.IsGuarded) {
			open = append(open, h.Name.TCPPort())
		}
	}
	slices.Sort(routed)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unguarded = open
	if slices.Equal(routed, s.routed) {
		return
	}
	s.routed = routed
	s.reconcile()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run accepts connections until ctx ends, and then closes the ports for good. Connections outlast it.
func (s *Set) Run(ctx context.Context) {
	close(s.started)
	for ctx.Err() == nil {
		var retry <-chan time.Time
		s.mu.Lock()
		s.reconcile()
		if len(s.routed) > 0 {
			retry = time.After(retryEach)
		}
		s.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-s.wake:
		case <-retry:
		}
	}
	if s.yieldToSuccessor() {
		<-time.After(handshakeMax)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	s.reconcile()
}

// yieldToSuccessor has the kernel give all new connections to the second socket of each port, if there
// is one, and reports whether there are ports. A close resets the handshakes that a socket has begun.
func (s *Set) yieldToSuccessor() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	chooseSecond := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K, K: 1}}
	for _, l := range s.listeners {
		if raw, err := l.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // without the filter, only those handshakes are lost
				_ = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_REUSEPORT_CBPF, &chooseSecond)
			})
		}
	}
	return len(s.listeners) > 0
}

// socketFor returns the port of the socket that gets a route's connections; false: none may.
func (s *Set) socketFor(routed uint16) (uint16, bool) {
	if slices.Contains(s.login.Ports, routed) {
		return ingress.DivertedPort, s.login.IsDiverted
	}
	return routed, true
}

// reconcile needs the lock.
func (s *Set) reconcile() {
	wanted := map[uint16]bool{}
	if len(s.routed) > 0 && !s.isClosed {
		s.login = s.Login()
		for _, routed := range s.routed {
			if port, has := s.socketFor(routed); has {
				wanted[port] = true
			}
		}
	}
	maps.DeleteFunc(s.failures, func(port uint16, _ failure) bool { return !wanted[port] })
	for port, l := range s.listeners {
		if !wanted[port] {
			l.Close()
			delete(s.listeners, port)
		}
	}
	for port := range wanted {
		if s.listeners[port] == nil {
			s.open(port)
		}
	}
}

func (s *Set) open(port uint16) {
	l, err := listen(port)
	if err == nil {
		delete(s.failures, port)
		s.listeners[port] = l
		go s.accept(l, port)
		return
	}
	if _, isKnown := s.failures[port]; !isKnown {
		s.failures[port] = failure{err, time.Now()}
		s.Log.Warn("port of a TCP route not opened; the proxy keeps trying", "port", port, "error", err)
	}
}

func listen(port uint16) (*net.TCPListener, error) {
	config := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var refused error
		err := raw.Control(func(fd uintptr) { refused = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
		return errors.Join(err, refused)
	}}
	config.SetMultipathTCP(false) // its sockets lack some options of TCP
	l, err := config.Listen(context.Background(), "tcp", ":"+strconv.Itoa(int(port)))
	if err != nil {
		return nil, err
	}
	return l.(*net.TCPListener), nil
}

func (s *Set) accept(l *net.TCPListener, port uint16) {
	<-s.started
	for {
		conn, err := l.AcceptTCP()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil:
			<-time.After(acceptPause)
		case port == ingress.DivertedPort:
			go s.Serve(conn, originalPort(conn))
		default:
			go s.Serve(conn, port)
		}
	}
}

// Has reports whether the proxy listens on a port.
func (s *Set) Has(port uint16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.listeners[port] != nil
}

// State describes the ports for clusterd.
func (s *Set) State() ingress.TCPPorts {
	s.mu.Lock()
	defer s.mu.Unlock()
	state := ingress.TCPPorts{Routed: s.routed, Listening: slices.Sorted(maps.Keys(s.listeners))}
	for _, routed := range s.unguarded {
		if port, _ := s.socketFor(routed); s.listeners[port] != nil {
			state.Public = append(state.Public, port)
		}
	}
	for _, f := range s.failures {
		state.LacksPrivilege = state.LacksPrivilege || errors.Is(f.err, unix.EACCES)
	}
	return state
}

// Failing returns the routes that have no socket.
func (s *Set) Failing() (failing []ingress.RouteFailure) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, routed := range s.routed {
		port, has := s.socketFor(routed)
		f, hasFailed := s.failures[port]
		found := ingress.RouteFailure{Route: route.TCP(routed).String()}
		switch {
		case !has:
			found.Cause = ingress.CauseLoginPort
		case port != routed && s.login.LacksRule:
			found.Cause = ingress.CauseNotDiverted
		case hasFailed && time.Since(f.since) >= takenGrace:
			found.Cause = ingress.CausePortTaken
		default:
			continue
		}
		failing = append(failing, found)
	}
	return failing
}
