package floatingip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
)

const (
	// ShedMax bounds the wait for a proxy that hangs. One that works answers sooner.
	ShedMax = 31 * time.Second
	// greetMax is how long a proxy has to show that it works at all. An address must leave a dead one quickly.
	greetMax = 5 * time.Second
	// ClosedMax is how long new connections are kept out for the sake of the last requests.
	ClosedMax = 5 * time.Second
	// handshakeMax is how much of that is spent on connections that are half open. Scanners leave some.
	handshakeMax = 200 * time.Millisecond
	lookEach     = 5 * time.Millisecond
)

// Shed ends the connections of the ingress's proxy to an address, without failing a request. The
// holder does that, and not clusterd, so that the address is removed right after the last one.
type Shed struct {
	Socket string // the proxy's control socket; a machine without the ingress has none
	Path   string // of the call, without the address
	Fenced string // a file that exists once fenced units must end: then nothing waits
}

var (
	errFenced = errors.New("fenced units must end at once")
	errSlow   = errors.New("they did not end in time")
)

// Await returns when the proxy's connections have ended, and what any program has written to a
// closed connection has arrived. Its error says why some may be left.
//
// At first the address still takes connections, for one answer each, while those that were open
// finish. Then it ignores new ones, which clients try again on the next machine, until the last has
// ended. [Release] undoes that.
func (s Shed) Await(ctx context.Context, ip netip.Addr) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(poll(ctx, s.checkFence)) }()
	err := s.ask(ctx, ip)
	noProxy := s.Socket == "" || errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
	if noProxy {
		if busy, err := hasSocket(ip, isFlushing); !busy {
			return err
		}
	} else if err != nil {
		return err
	}
	if err := closeGate(ip); err != nil {
		return err
	}
	ctx, stop := context.WithTimeoutCause(ctx, ClosedMax, errSlow)
	defer stop()
	go s.ask(ctx, ip) // for idle connections and streams; the kernel knows better when all is over
	closed := time.Now()
	return poll(ctx, func() (bool, error) {
		busy, err := hasSocket(ip, func(socket *netlink.Socket) bool {
			return isFlushing(socket) || !noProxy && isOfClient(socket, time.Since(closed) < handshakeMax)
		})
		return !busy, err
	})
}

func (s Shed) checkFence() (done bool, err error) {
	if _, err := os.Stat(s.Fenced); err == nil {
		return true, errFenced
	}
	return false, nil
}

// poll calls look until that is done or fails, or ctx ends.
func poll(ctx context.Context, look func() (done bool, err error)) error {
	for {
		if done, err := look(); done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(lookEach):
		}
	}
}

// ask returns when the proxy has ended the connections that are open now.
func (s Shed) ask(ctx context.Context, ip netip.Addr) error {
	began := time.Now()
	if err := s.request(ctx, "OPTIONS *", greetMax); err != nil { // net/http answers that itself
		return err
	}
	return s.request(ctx, "POST "+s.Path+ip.String(), ShedMax-time.Since(began).Truncate(time.Second))
}

func (s Shed) request(ctx context.Context, methodAndPath string, within time.Duration) error {
	ctx, cancel := context.WithTimeoutCause(ctx, within, fmt.Errorf("the proxy did not answer in %v", within))
	defer cancel()
	conn, err := net.Dial("unix", s.Socket)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	status := make([]byte, len("HTTP/1.1 200"))
	// net/http would double the size of the program.
	if _, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: proxy\r\nContent-Length: 0\r\n\r\n", methodAndPath); err == nil {
		_, err = io.ReadFull(conn, status)
	}
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err == nil && !bytes.HasPrefix(status, []byte("HTTP/1.1 2")):
		return fmt.Errorf("the proxy answered %s", status)
	}
	return err
}
