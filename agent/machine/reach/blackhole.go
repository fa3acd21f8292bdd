package reach

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// smallSegment fits the packets that every path of IPv4 must carry.
const smallSegment = 536

// losesLargePackets says whether the path to a peer drops large packets without telling the sender.
// The first message of TLS, with its post-quantum key, fills a whole packet.
func losesLargePackets(ctx context.Context, peer netip.AddrPort, config *tls.Config, wait time.Duration) bool {
	handshake := func(segmentBytes int) error {
		ctx, cancel := context.WithTimeout(ctx, wait)
		defer cancel()
		limit := func(_, _ string, c syscall.RawConn) (err error) {
			_ = c.Control(func(fd uintptr) { // the socket is open
				err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, segmentBytes)
			})
			return err
		}
		conn, err := (&tls.Dialer{NetDialer: &net.Dialer{Control: limit}, Config: config}).DialContext(ctx, "tcp", peer.String())
		if err == nil {
			conn.Close()
		}
		return err
	}
	// A peer that dies or stalls meanwhile fails the last of the three.
	return handshake(smallSegment) == nil && errors.Is(handshake(0), context.DeadlineExceeded) && handshake(smallSegment) == nil
}
