package listeners

import (
	"encoding/binary"
	"net"

	"golang.org/x/sys/unix"
)

// originalPort returns the port that a caller has named before NAT; zero if the kernel doesn't know it.
// No route has either that or the port of the socket, so nobody is served who calls the socket directly.
func originalPort(conn *net.TCPConn) (port uint16) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0
	}
	isIPv4 := conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap().Is4()
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed connection
		// Package unix has no getter for a socket address. These two have room for one, at their start.
		if isIPv4 {
			if got, err := unix.GetsockoptIPv6Mreq(int(fd), unix.SOL_IP, unix.SO_ORIGINAL_DST); err == nil {
				port = binary.BigEndian.Uint16(got.Multiaddr[2:])
			}
		} else if got, err := unix.GetsockoptIPv6MTUInfo(int(fd), unix.SOL_IPV6, unix.SO_ORIGINAL_DST); err == nil {
			port = binary.BigEndian.Uint16(binary.NativeEndian.AppendUint16(nil, got.Addr.Port))
		}
	})
	return port
}
