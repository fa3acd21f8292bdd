package tunnelprobe

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// MTUMin is the smallest MTU that is tried: every IPv4 host must take such packets.
	MTUMin = 576
	// MTUStep is what WireGuard pads packets to, unless that would exceed its link's MTU.
	MTUStep = 16

	tries      = 3
	answerWait = 400 * time.Millisecond // for each try; a late answer counts in the next
)

// Measurement is what probes find on the way to one machine. The way back may differ.
type Measurement struct {
	RoundTrip time.Duration
	MTU       int // of the largest packet that arrived
}

// Measure probes the tunnel between two gateway addresses with packets of up to linkMTU bytes,
// whatever the route's MTU is. If the largest gets through, that takes three packets each way.
func Measure(ctx context.Context, from, to netip.Addr, linkMTU int) (m Measurement, err error) {
	dialer := net.Dialer{Control: setOption(unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_PROBE)}
	conn, err := dialer.DialUDP(ctx, "udp4", netip.AddrPortFrom(from, 0), udp(to))
	if err != nil {
		return m, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	p := pinger{conn: conn, id: rand.Uint64()}
	if _, err = p.ping(0); err != nil { // it may have to wait for a handshake
		return m, err
	}
	m.MTU, err = search(linkMTU, p.passes)
	m.RoundTrip = p.fastest
	return m, err
}

// search returns the largest size that passes: top, or a multiple of MTUStep below it.
func search(top int, passes func(size int) (bool, error)) (int, error) {
	if ok, err := passes(top); ok || err != nil {
		return top, err
	}
	good, bad := MTUMin/MTUStep, (top+MTUStep-1)/MTUStep
	for bad-good > 1 {
		middle := (good + bad) / 2
		switch ok, err := passes(middle * MTUStep); {
		case err != nil:
			return 0, err
		case ok:
			good = middle
		default:
			bad = middle
		}
	}
	return good * MTUStep, nil
}

type pinger struct {
	conn    *net.UDPConn
	id      uint64
	fastest time.Duration
}

// passes says whether packets of a size arrive. One loss proves nothing.
func (p *pinger) passes(size int) (ok bool, err error) {
	for i := 0; i < tries && !ok && err == nil; i++ {
		ok, err = p.ping(size)
	}
	return ok, err
}

// ping sends a packet of size bytes, unless size is zero, and then a small one. The tunnel keeps
// their order. So an answer to the small one alone shows that the large one is lost, with no
// timeout that a busy machine could exceed.
func (p *pinger) ping(size int) (arrived bool, err error) {
	p.id += 2
	large, small := message{kind: echo, id: p.id}, message{kind: echo, id: p.id + 1}
	began, buffer := time.Now(), make([]byte, messageBytes)
	for try := range tries {
		p.conn.SetDeadline(time.Now().Add(answerWait))
		if size > 0 && try == 0 { // the tunnel may send both as one batch, which is lost as a whole
			padded := append(large.encode(), make([]byte, size-smallestBytes)...)
			if _, err := p.conn.Write(padded); err != nil && !errors.Is(err, unix.EMSGSIZE) {
				return false, err
			}
		}
		for _, err = p.conn.Write(small.encode()); err == nil; {
			var n int
			n, err = p.conn.Read(buffer)
			m, _ := decode(buffer[:n])
			arrived = arrived || m.answer && m.id == large.id
			if m.answer && m.id == small.id {
				if took := time.Since(began); p.fastest == 0 || took < p.fastest {
					p.fastest = took
				}
				return arrived, nil
			}
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
	}
	return false, err
}

// setOption returns a Control function that sets an option of the level IP.
func setOption(option, value int) func(_, _ string, c syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, option, value) })
		return errors.Join(failed, err)
	}
}
