package lab

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Capture calls see with each IPv4 packet that a machine sends or gets, until ctx ends. It
// returns once the capture has begun. wait returns how many packets were missed. see must not
// keep its argument.
func (l *Lab) Capture(ctx context.Context, see func(packet []byte)) (wait func() (missed int, err error), err error) {
	network := func(protocol uint16) int {
		return int(binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, protocol)))
	}
	var fd int
	err = inNetns(l.netnsPath(), func() (err error) {
		// Only a socket for all protocols gets packets before the bridge takes them.
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, network(unix.ETH_P_ALL))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("capture the lab's packets: %w", err)
	}
	socket := os.NewFile(uintptr(fd), "capture")
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 256<<20); err != nil {
		socket.Close()
		return nil, fmt.Errorf("capture the lab's packets: %w", err)
	}
	done := make(chan struct{})
	context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Now()) }) // fails only on a closed socket
	go func() {
		defer close(done)
		const header = 14 // Ethernet's, which ends with the protocol
		for frame := make([]byte, 1<<17); ctx.Err() == nil; {
			if n, _ := socket.Read(frame); n > header && binary.BigEndian.Uint16(frame[header-2:]) == unix.ETH_P_IP {
				see(frame[header:n])
			}
		}
	}()
	return func() (int, error) {
		<-done
		defer socket.Close()
		stats, err := unix.GetsockoptTpacketStats(fd, unix.SOL_PACKET, unix.PACKET_STATISTICS)
		if err != nil {
			return 0, fmt.Errorf("count missed packets: %w", err)
		}
		return int(stats.Drops), nil
	}, nil
}
