package names

import (
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// fairConn is a socket that gives each client its turn. In the kernel all wait in
// one line, and a client with thousands of questions would be ahead of all others. One
// goroutine reads from it.
type fairConn struct {
	*net.UDPConn
	raw     syscall.RawConn
	callers *Callers

	lines  map[netip.Addr]*clientQueue
	order  []*clientQueue // whose turn it is
	buffer [questionMax]byte

	last atomic.Bool // nothing more is taken in
	done chan struct{}
}

// clientQueue is what one address has asked.
type clientQueue struct {
	from      netip.Addr
	questions []packet
}

type packet struct {
	question []byte
	from     netip.AddrPort
}

// lineMax is how many questions of one address wait; further ones are dropped, and asked again.
const lineMax = 4096

// pause is how long nobody is answered when all have asked too much. The socket has room
// for what comes meanwhile.
const pause = 500 * time.Microsecond

func newFairConn(conn *net.UDPConn, callers *Callers) (*fairConn, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	return &fairConn{UDPConn: conn, raw: raw, callers: callers, lines: map[netip.Addr]*clientQueue{}, done: make(chan struct{})}, nil
}

// ReadFrom returns the next question, and waits for one if there is none.
func (t *fairConn) ReadFrom(b []byte) (int, net.Addr, error) {
	// What was handed out is answered first. Otherwise all would wait among the answers
	// that are being made, where nobody is given a turn.
	runtime.Gosched()
	for !t.last.Load() {
		err := t.raw.Read(func(fd uintptr) bool { return t.enqueueArrived(int(fd)) || len(t.order) > 0 })
		if next, ok := t.next(); ok {
			return copy(b, next.question), net.UDPAddrFromAddrPort(next.from), nil
		}
		switch {
		case len(t.order) > 0: // they have asked too much recently
			time.Sleep(pause)
		case err != nil && !t.last.Load():
			return 0, nil, err
		}
	}
	if len(t.order) > 0 {
		next := t.dequeue(0)
		return copy(b, next.question), net.UDPAddrFromAddrPort(next.from), nil
	}
	select {
	case <-t.done:
	default:
		close(t.done)
	}
	return 0, nil, os.ErrDeadlineExceeded
}

// next is the question of the first in order whose next one is due.
func (t *fairConn) next() (s packet, ok bool) {
	for i, l := range t.order {
		if t.callers.due(l.from) {
			return t.dequeue(i), true
		}
	}
	return s, false
}

// dequeue hands out a question, and puts its client behind all others.
func (t *fairConn) dequeue(i int) packet {
	l := t.order[i]
	next := l.questions[0]
	l.questions = l.questions[1:]
	t.order = slices.Delete(t.order, i, i+1)
	if len(l.questions) > 0 {
		t.order = append(t.order, l)
	} else {
		delete(t.lines, l.from)
	}
	return next
}

// enqueueArrived queues what has arrived, and says whether there was anything.
func (t *fairConn) enqueueArrived(fd int) (some bool) {
	const atOnce = 64
	for range atOnce {
		n, from, err := unix.Recvfrom(fd, t.buffer[:], unix.MSG_DONTWAIT)
		if err != nil {
			return some
		}
		some = true
		if at := addressOf(from); t.callers.admit(at.Addr()) {
			t.add(packet{append([]byte(nil), t.buffer[:n]...), at})
		}
	}
	return some
}

func (t *fairConn) add(s packet) {
	l := t.lines[s.from.Addr()]
	if l == nil {
		l = &clientQueue{from: s.from.Addr()}
		t.lines[l.from] = l
		t.order = append(t.order, l)
	}
	if len(l.questions) < lineMax {
		l.questions = append(l.questions, s)
	}
}

func addressOf(from unix.Sockaddr) netip.AddrPort {
	switch from := from.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(from.Addr), uint16(from.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(from.Addr).Unmap(), uint16(from.Port))
	}
	return netip.AddrPort{}
}

// finish leaves what comes from now on in the socket, for the next server, and waits until
// what was taken in has been handed out, or nobody reads any more.
func (t *fairConn) finish(ended <-chan struct{}) {
	t.last.Store(true)
	_ = t.SetReadDeadline(time.Now()) // wakes ReadFrom
	select {
	case <-t.done:
	case <-ended:
	}
}
