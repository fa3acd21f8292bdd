package ipv6ports

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	dialTime = 10 * time.Second
	// last is how long what a container has sent may still be delivered after it has
	// ended, or after one side has broken off.
	last = 5 * time.Second
)

func (p *proxy) serveTCP(ctx context.Context, d mapping) (shut func(), err error) {
	// With tcp6 Go sets IPV6_V6ONLY, so that the IPv4 port stays the container's.
	l, err := net.ListenTCP("tcp6", net.TCPAddrFromAddrPort(d.at))
	if err != nil {
		return nil, err
	}
	p.served.Go(func() {
		for {
			caller, err := l.AcceptTCP()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // for example, too many open files
				pause(ctx, 10*time.Millisecond)
				continue
			}
			p.busy.Add(1)
			p.served.Go(func() {
				defer p.busy.Add(-1)
				relay(ctx, caller, d)
			})
		}
	})
	return func() { l.Close() }, nil
}

func pause(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// relay copies between a caller and the container until both have finished. Deadlines and
// shutdowns fail only on a connection that has ended, which the copying notices.
func relay(ctx context.Context, caller *net.TCPConn, d mapping) {
	defer caller.Close()
	dialer := net.Dialer{Timeout: dialTime}
	conn, err := dialer.DialContext(ctx, "tcp4", d.to.String())
	if err != nil {
		caller.SetLinger(0) // it is told so: connection reset
		return
	}
	defer conn.Close()
	container := conn.(*net.TCPConn)
	finish := func() {
		end := time.Now().Add(last)
		caller.SetDeadline(end)
		container.SetDeadline(end)
	}
	defer context.AfterFunc(ctx, finish)()
	pour := func(to, from *net.TCPConn) {
		if _, err := io.Copy(to, from); err != nil {
			finish()
		}
		to.CloseWrite()
		from.CloseRead()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		pour(container, caller)
	}()
	pour(caller, container)
	<-done
}

// withDestination makes each packet come with the address it was sent to.
func withDestination(_, _ string, c syscall.RawConn) (err error) {
	failed := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1)
	})
	return errors.Join(failed, err)
}
