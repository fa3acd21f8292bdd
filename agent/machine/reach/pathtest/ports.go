package pathtest

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/registry/network/reach"
)

const (
	tries   = 3
	tryWait = time.Second
	// CallMax is how long [CallBack] tries.
	CallMax = tries * tryWait
)

// dialer opens a connection from some network namespace.
type dialer func(ctx context.Context, protocol string, to netip.AddrPort) (net.Conn, error)

func dialHere(ctx context.Context, protocol string, to netip.AddrPort) (net.Conn, error) {
	return (&net.Dialer{Timeout: tryWait}).DialContext(ctx, protocol, to.String())
}

func (dial dialer) connect(ctx context.Context, to netip.AddrPort) error {
	conn, err := dial(ctx, "tcp", to)
	if err == nil {
		conn.Close()
	}
	return err
}

// connectToOther counts a connection to this very machine as lost: two machines behind NAT may have
// the same private address.
func (dial dialer) connectToOther(ctx context.Context, to netip.AddrPort) error {
	conn, err := dial(ctx, "tcp", to)
	if err != nil {
		return err
	}
	defer conn.Close()
	if own := conn.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap(); own == to.Addr() && !own.IsLoopback() {
		return unix.EHOSTUNREACH
	}
	return nil
}

// isLoss says whether an error is that of a packet which was dropped or rejected on its way.
func isLoss(err error) bool {
	var failed net.Error
	timedOut := errors.As(err, &failed) && failed.Timeout()
	rejections := []error{unix.ECONNREFUSED, unix.EHOSTUNREACH, unix.ENETUNREACH, unix.EACCES}
	return timedOut || slices.ContainsFunc(rejections, func(r error) bool { return errors.Is(err, r) })
}

// CallBack is the part of the other machine. It needs no privileges.
func CallBack(ctx context.Context, c reach.Callback) (reach.Called, error) {
	return dialer(dialHere).callBack(ctx, c)
}

func (dial dialer) callBack(ctx context.Context, c reach.Callback) (reach.Called, error) {
	for _, port := range slices.Repeat(c.UDP, tries) {
		conn, err := dial(ctx, "udp", netip.AddrPortFrom(c.Address, port)) // from a new port, which no tracked flow admits
		if err == nil {
			_, err = conn.Write(binary.BigEndian.AppendUint32(make([]byte, tokenAt), c.Token))
			conn.Close()
		}
		if err != nil {
			return reach.Called{}, err
		}
	}
	closed := make([][]uint16, len(c.TCP))
	var calling errgroup.Group
	for i, port := range c.TCP {
		calling.Go(func() error {
			for range tries {
				if err := dial.connectToOther(ctx, netip.AddrPortFrom(c.Address, port)); !isLoss(err) {
					return err
				}
			}
			closed[i] = []uint16{port}
			return ctx.Err()
		})
	}
	err := calling.Wait()
	return reach.Called{Closed: slices.Concat(closed...)}, err
}

// closedPorts returns the ports of this machine that the witness doesn't reach, and those of them
// whose packets never arrived.
func closedPorts(own, arrivesAt netip.Addr, ports []firewall.Port, witness Witness) (closed, lostOnTheWay []firewall.Port, err error) {
	c := reach.Callback{Address: own, Token: rand.Uint32()}
	for _, p := range ports {
		if p.Protocol == "udp" {
			c.UDP = append(c.UDP, p.Number)
		} else {
			c.TCP = append(c.TCP, p.Number)
		}
	}
	tap, err := tapDatagrams(arrivesAt, c.Token)
	if err != nil {
		return nil, nil, fmt.Errorf("watch for datagrams: %w", err)
	}
	defer tap.Close()
	arrived := watchArrivals(arrivesAt, c.Token)
	defer arrived.close()
	called, err := witness(c)
	if err != nil {
		return nil, nil, fmt.Errorf("no other machine has called back: %w", err)
	}
	numbers := map[string][]uint16{"tcp": called.Closed, "udp": missingDatagrams(tap, c)}
	closed = slices.DeleteFunc(slices.Clone(ports), func(p firewall.Port) bool { return !slices.Contains(numbers[p.Protocol], p.Number) })
	return closed, arrived.missing(arrivesAt, closed), nil
}

const (
	udpHeader = 8
	// tokenAt is the token's offset in a datagram. The zeros before it make gossip and WireGuard discard it.
	tokenAt = 4
)

// tapDatagrams opens a raw socket for the datagrams with a token. It gets its copies after the
// firewall has passed them, so the port's owner need not answer, which WireGuard never would.
func tapDatagrams(own netip.Addr, token uint32) (*net.IPConn, error) {
	tap, err := net.ListenIP("ip:17", &net.IPAddr{IP: own.AsSlice()})
	if err != nil {
		return nil, err
	}
	offset := uint32(udpHeader + tokenAt)
	if own.Is4() {
		offset += 20 // only IPv4 shows its header to the filter
	}
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: offset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: token, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: offset + 4},
		{Code: unix.BPF_RET | unix.BPF_K},
	}
	raw, err := tap.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { // the socket is open
			err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
			for queued := err; queued == nil; { // a busy tunnel may have filled the queue by now
				_, queued = unix.Read(int(fd), make([]byte, 1))
			}
		})
	}
	if err != nil {
		tap.Close()
		return nil, err
	}
	return tap, nil
}

// missingDatagrams returns the UDP ports for which nothing has arrived.
func missingDatagrams(tap *net.IPConn, c reach.Callback) []uint16 {
	missing, packet := slices.Clone(c.UDP), make([]byte, 128)
	for timeouts := 0; len(missing) > 0 && timeouts < tries; { // several, since a stalled process times out without reading
		tap.SetDeadline(time.Now().Add(tryWait / tries))
		if _, _, err := tap.ReadFromIP(packet); err != nil {
			timeouts++
			continue
		}
		missing = slices.DeleteFunc(missing, func(port uint16) bool { return port == binary.BigEndian.Uint16(packet[2:]) })
	}
	return missing
}
