package backends

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/clusterd/clusterd/agent/service/backends/channel"
	"github.com/clusterd/clusterd/registry/pki"
)

// connectMax is the proxy's own limit for a TCP connection.
const connectMax = 2 * time.Second

// Sender carries the proxy's connections to the [Receiver] of other machines. For its own machine, it does
// the receiver's work.
type Sender struct {
	PKI       pki.Dir
	Port      uint16 // of the receivers
	Directory Directory
}

// Carry serves one connection of the proxy, and closes it.
func (s Sender) Carry(proxy net.Conn) {
	defer proxy.Close()
	to, err := channel.ReadDestination(proxy)
	if err != nil {
		refuse(proxy, channel.Failed, err)
		return
	}
	own, err := s.PKI.Machine() // anew for each connection, because clusterd renews the certificate
	if err != nil {
		refuse(proxy, channel.Failed, err)
		return
	}
	if to.Unit != "" && to.Machine == own.Identity().Name {
		s.Directory.deliver(proxy, proxy, to, to.Address.Addr())
		return
	}
	conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(to.Address.Addr(), s.Port).String(), connectMax)
	if err != nil {
		refuse(proxy, channel.NoAnswer, err)
		return
	}
	defer conn.Close()
	secure, err := s.handshake(own, conn, to)
	if err != nil {
		refuse(proxy, channel.Failed, fmt.Errorf("encrypt the connection to %s: %w", conn.RemoteAddr(), err))
		return
	}
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		// After an error in either direction, the receiver's frames still say how the connection ended.
		_, _ = io.Copy(secure, proxy)
		_ = secure.CloseWrite()
	}()
	_, _ = io.Copy(proxy, secure) // the proxy notices a missing last frame
	proxy.Close()
	conn.Close()
	<-sent
}

func (s Sender) handshake(own *pki.Credentials, conn net.Conn, to channel.Destination) (*tls.Conn, error) {
	secure := tls.Client(conn, own.ClientTLS(pki.Machine, pki.Control))
	if err := conn.SetDeadline(time.Now().Add(channel.OpenMax)); err != nil {
		return nil, err
	}
	if err := secure.Handshake(); err != nil {
		return nil, err
	}
	peer, err := identify(s.PKI, own, secure)
	if err != nil {
		return nil, err
	}
	if peer.Name != to.Machine {
		return nil, errors.New("another machine has its address")
	}
	return secure, errors.Join(to.Send(secure), conn.SetDeadline(time.Time{}))
}

// identify returns the machine at the other end of a verified connection, unless it was removed.
func identify(dir pki.Dir, own *pki.Credentials, secure *tls.Conn) (pki.Identity, error) {
	certificate := secure.ConnectionState().PeerCertificates[0]
	peer, err := pki.IdentityOf(certificate)
	if err != nil {
		return peer, err
	}
	removed, err := dir.ReadRevoked(pki.RemovedMachines, own.Identity().Cluster)
	if err == nil && removed.Has(peer.Name, certificate) {
		err = fmt.Errorf("machine %s was removed from the cluster", peer.Name)
	}
	return peer, err
}

// refuse tells the proxy, which has the cause in its access log.
func refuse(to io.Writer, kind channel.Kind, why error) {
	_ = channel.Send(to, kind, []byte(why.Error())) // nobody is left to tell
}
