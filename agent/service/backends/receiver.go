package backends

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/ingress/duplex"
	"github.com/clusterd/clusterd/agent/service/backends/channel"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
)

// lingerMax is how long one direction of a connection may be silent after the other has ended. A
// close looks like a half-close, so a program that hangs would keep the connection for ever.
const lingerMax = time.Minute

// discardMax is how long the rest of an upload is read after the program has gone, and its answer is sent.
// Without an end, a caller that only writes would never learn that its bytes go nowhere.
const discardMax = time.Second

// Receiver connects the [Sender] of ingress machines to the routed ports of this machine.
type Receiver struct {
	PKI       pki.Dir
	Directory Directory
}

// Carry serves one connection of a sender, and closes it.
func (r Receiver) Carry(conn net.Conn) {
	defer conn.Close()
	own, err := r.PKI.Machine()
	if err != nil || conn.SetDeadline(time.Now().Add(channel.OpenMax)) != nil {
		return // the sender reports a failed handshake
	}
	secure := tls.Server(conn, own.ServerTLS(pki.Machine, pki.Control))
	to, err := channel.ReadDestination(secure)
	if err != nil {
		return // as after a measurement of the port
	}
	if err := r.checkCaller(own, secure); err != nil {
		refuse(secure, channel.Failed, err)
		return
	}
	// A direct call would have arrived at the same address.
	r.Directory.deliver(secure, conn, to, secure.LocalAddr().(*net.TCPAddr).AddrPort().Addr().Unmap())
}

func (r Receiver) checkCaller(own *pki.Credentials, secure *tls.Conn) error {
	caller, err := identify(r.PKI, own, secure)
	if err != nil {
		return err
	}
	isWorker := pki.IsWorker(secure.ConnectionState().PeerCertificates[0])
	return r.Directory.checkCaller(registry.MachineID(caller.Name), isWorker)
}

// deliver connects a caller to a destination on this machine, whose address is own. Closing socket ends
// the caller's connection at once.
func (d Directory) deliver(caller, socket net.Conn, to channel.Destination, own netip.Addr) {
	var program net.Conn
	address, err := d.resolve(to, own)
	if err == nil {
		program, err = net.DialTimeout("tcp", netip.AddrPortFrom(address, to.Address.Port()).String(), connectMax)
	}
	if err != nil {
		refuse(caller, channel.Failed, err)
		return
	}
	defer program.Close()
	if channel.Send(caller, channel.Open, nil) == nil && socket.SetDeadline(time.Time{}) == nil {
		join(caller, socket, program.(*net.TCPConn))
	}
}

// join passes bytes on in both directions, until both have ended.
func join(sender, socket net.Conn, program *net.TCPConn) {
	opening, _ := tcpInfo(program)
	requests := &lingering{conn: sender}
	answers := &lingering{conn: program}
	toProgram := duplex.NewWriter(program)
	received := make(chan struct{})
	refused := make(chan struct{})
	go func() {
		defer close(received)
		// A program may answer an upload early, and close. The rest is still read, because a close
		// with unread bytes would reset the connection, and destroy the answer.
		if _, err := io.Copy(toProgram, requests); err != nil {
			close(refused)
		}
		_, _ = io.Copy(io.Discard, requests)
		_ = program.CloseWrite()
		answers.limit()
	}()
	err := channel.SendAll(sender, answers)
	if err == nil {
		err = toProgram.End()
	}
	if err != io.EOF {
		refuse(sender, channel.Failed, err)
		program.Close()
	} else {
		_ = channel.Send(sender, channel.End, acknowledged(program, opening.Bytes_acked))
		_ = program.SetWriteDeadline(time.Now().Add(lingerMax))
	}
	requests.limit()
	select {
	case <-refused:
		defer time.AfterFunc(discardMax, func() { socket.Close() }).Stop()
	case <-received:
	}
	<-received
}

// acknowledged is the payload of [channel.End]. A FIN acknowledges all that its sender has received,
// but a reset proves nothing. Only the state CLOSE_WAIT shows that there was a FIN and no reset.
func acknowledged(program *net.TCPConn, atOpening uint64) []byte {
	info, ok := tcpInfo(program)
	if !ok || info.State != unix.BPF_TCP_CLOSE_WAIT || atOpening == 0 {
		return nil
	}
	return binary.BigEndian.AppendUint64(nil, info.Bytes_acked-atOpening)
}

func tcpInfo(conn *net.TCPConn) (info unix.TCPInfo, ok bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return info, false
	}
	_ = raw.Control(func(fd uintptr) { // it fails for a closed connection, which has no information
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = *got
			ok = true
		}
	})
	return info, ok
}

// lingering reads from a connection, and after limit waits at most lingerMax for each read.
type lingering struct {
	conn      net.Conn
	isLimited atomic.Bool
}

func (l *lingering) Read(p []byte) (int, error) {
	if l.isLimited.Load() {
		l.limit()
	}
	return l.conn.Read(p)
}

func (l *lingering) limit() {
	l.isLimited.Store(true)
	_ = l.conn.SetReadDeadline(time.Now().Add(lingerMax)) // a closed connection ends the read, too
}
