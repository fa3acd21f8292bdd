package holder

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
)

const (
	// ShedMax bounds the wait for a proxy that hangs. One that works answers sooner.
	ShedMax = 31 * time.Second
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

// Await returns when the connections have ended, or there is no proxy. Its error says why some may
// be left.
//
// At first the address still takes connections, for one answer each, while those that were open
// finish. Then it ignores new ones, which clients try again on the next machine, until the last has
// ended. [Release] undoes that.
func (s Shed) Await(ctx context.Context, ip netip.Addr) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() { cancel(poll(ctx, s.checkFence)) }()
	switch err := s.ask(ctx, ip); {
	case s.Socket == "", errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ECONNREFUSED):
		return nil
	case err != nil:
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
		busy, err := hasConnections(ip, time.Since(closed) < handshakeMax)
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
	ctx, cancel := context.WithTimeoutCause(ctx, ShedMax, fmt.Errorf("the proxy did not answer in %v", ShedMax))
	defer cancel()
	conn, err := net.Dial("unix", s.Socket)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	status := make([]byte, len("HTTP/1.1 200"))
	// net/http would double the size of the program.
	if _, err = fmt.Fprintf(conn, "POST %s%s HTTP/1.1\r\nHost: proxy\r\nContent-Length: 0\r\n\r\n", s.Path, ip); err == nil {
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
