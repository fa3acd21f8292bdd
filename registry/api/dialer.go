package api

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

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
				failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unacknowledgedMax/time.Millisecond))
			})
			if err == nil {
				err = failed
			}
			return err
		},
	}
}
