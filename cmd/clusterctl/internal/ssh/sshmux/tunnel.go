package sshmux

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/yamux"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/version"
)

const (
	loginWait  = 2 * time.Minute // a person may have to type a password
	loginAgain = 7 * time.Second // after a failure; this stays below the rate of "ufw limit"
)

// Tunnel implements [api.Tunnel]. It is safe for concurrent use.
type Tunnel struct {
	start    func(context.Context) (net.Conn, error)
	sealed   atomic.Bool
	timedOut atomic.Bool
	current  atomic.Pointer[login]

	turn     chan struct{} // held during a login, and guards the fields below
	failure  error
	failedAt time.Time
}

// login is one run of ssh.
type login struct {
	conn    net.Conn
	session *yamux.Session
}

func (l *login) isOpen() bool { return l != nil && !l.session.IsClosed() }

// New returns a tunnel that calls start for each login.
func New(start func(context.Context) (net.Conn, error)) *Tunnel {
	return &Tunnel{start: start, turn: make(chan struct{}, 1)}
}

// IsOpen reports whether the tunnel is logged in.
func (t *Tunnel) IsOpen() bool { return t.current.Load().isOpen() }

// HasTimedOut reports whether ssh has given up the last login for lack of an answer.
func (t *Tunnel) HasTimedOut() bool { return t.timedOut.Load() }

// Seal forbids further logins.
func (t *Tunnel) Seal() { t.sealed.Store(true) }

// Close ends the login.
func (t *Tunnel) Close() {
	t.Seal()
	if l := t.current.Load(); l != nil {
		l.conn.Close()
	}
}

// Open implements [api.Tunnel].
func (t *Tunnel) Open(ctx context.Context) error {
	_, err := t.open(ctx)
	return err
}

// open returns the current login, and logs in if there is none.
func (t *Tunnel) open(ctx context.Context) (*login, error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	switch l := t.current.Load(); {
	case l.isOpen():
		return l, nil
	case t.sealed.Load():
		return nil, net.ErrClosed
	case time.Since(t.failedAt) < loginAgain:
		return nil, t.failure
	}
	l, err := t.logIn(ctx)
	t.timedOut.Store(err != nil && strings.Contains(err.Error(), "timed out")) // ssh has one exit code for all
	if err == nil {
		t.current.Store(l)
	} else if ctx.Err() == nil {
		t.failure, t.failedAt = err, time.Now()
	}
	return l, err
}

func (t *Tunnel) logIn(ctx context.Context) (*login, error) {
	ctx, cancel := context.WithTimeout(ctx, loginWait)
	defer cancel()
	conn, err := t.start(ctx)
	if err != nil {
		return nil, err
	}
	keep := context.AfterFunc(ctx, func() { conn.Close() })
	session, err := negotiate(conn)
	if !keep() {
		err = api.NoAnswer("ssh did not log in within %v", loginWait)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return &login{conn: conn, session: session}, nil
}

func negotiate(conn net.Conn) (*yamux.Session, error) {
	if _, err := io.WriteString(conn, offer); err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	res, err := http.ReadResponse(in, nil)
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusSwitchingProtocols {
		return nil, api.OlderClusterd.Errorf("the machine has a release before %v; %s", version.Previous, api.WayForward)
	}
	return yamux.Client(duplex{in, conn, conn}, muxConfig())
}

// Dial implements [api.Tunnel].
func (t *Tunnel) Dial(ctx context.Context) (net.Conn, error) {
	l, err := t.open(ctx)
	if err != nil {
		return nil, err
	}
	return openStream(ctx, l.session)
}

// openStream waits until the other end has reached clusterd, so that a failure is known to have sent nothing.
func openStream(ctx context.Context, session *yamux.Session) (net.Conn, error) {
	conn, err := session.Open()
	if err != nil {
		return nil, err
	}
	s := &stream{Conn: conn}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	line, err := bufio.NewReader(s).ReadSlice('\n') // clusterd never speaks first, so nothing more is buffered
	if string(line) == "\n" {
		return s, nil
	}
	s.Close()
	if err != nil {
		return nil, err
	}
	exit, message, _ := strings.Cut(strings.TrimSpace(string(line)), " ")
	if exit == strconv.Itoa(api.ExitRefused) {
		return nil, api.Refused("%s", message)
	}
	return nil, &api.Problem{ID: api.NotReached, Exit: api.ExitNoAnswer, Message: message}
}

// stream closes as a socket does. yamux's own Close only ends the writing, and waits for a peer that may be dead.
type stream struct {
	net.Conn
	reading sync.Mutex
	closed  atomic.Bool
}

func (s *stream) Read(b []byte) (int, error) {
	s.reading.Lock()
	defer s.reading.Unlock()
	if s.closed.Load() {
		return 0, net.ErrClosed
	}
	return s.Conn.Read(b)
}

func (s *stream) Close() error {
	if s.closed.Swap(true) {
		return nil
	}
	err := s.SetDeadline(time.Unix(1, 0))
	go s.drain() // ends with the session at the latest
	return err
}

// drain discards the rest of an answer. The other end could not finish while its window is full.
func (s *stream) drain() {
	s.reading.Lock() // until a Read in progress has seen the deadline
	_ = s.SetReadDeadline(time.Time{})
	s.reading.Unlock()
	s.Conn.Close()
	_, _ = io.Copy(io.Discard, s.Conn)
}
