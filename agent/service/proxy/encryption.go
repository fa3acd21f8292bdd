package proxy

import (
	"context"
	"fmt"
	"net"
	"net/netip"

	"github.com/clusterd/clusterd/agent/service/backends/channel"
)

// connect opens a connection to an instance. Only this machine and the tunnel are called directly, so no
// request travels in plain text.
func (i *instance) connect(ctx context.Context) (*link, error) {
	if i.encrypts.Load() {
		return i.connectEncrypted(ctx)
	}
	return i.connectDirectly(ctx)
}

func (i *instance) connectDirectly(ctx context.Context) (*link, error) {
	if i.p.ports.Has(i.address.Port()) && i.isOnThisMachine() { // the proxy would call itself, without end
		return nil, fmt.Errorf("a TCP route has port %d of this machine, in place of the program", i.address.Port())
	}
	dialer := net.Dialer{Timeout: i.p.limits.dial}
	conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, i.address)
	if err != nil {
		return nil, err
	}
	return newLink(conn), nil
}

func (i *instance) connectEncrypted(ctx context.Context) (*link, error) {
	to := channel.Destination{Machine: string(i.Machine), Address: i.address}
	if i.byUnit {
		to.Unit = string(i.Unit)
	}
	conn, err := channel.Dial(ctx, i.p.Backends, to)
	if err != nil {
		return nil, err
	}
	return newEncryptedLink(conn), nil
}

// setRelayed follows the table. The requests under way keep their connections.
func (i *instance) setRelayed(relayed bool) {
	if i.relayed == relayed {
		return
	}
	i.relayed = relayed
	i.encrypts.Store(relayed && (i.byUnit || !i.p.isOwn(i.address)))
	i.reconnect()
}

// reconnect has further requests open new connections. A busy connection would last for ever.
func (i *instance) reconnect() {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.flights != nil {
		i.http1.CloseIdleConnections()
		i.h2c.CloseIdleConnections()
		i.http1, i.h2c = i.newTransports()
	}
}

// isOwnAddress says whether calls to an address stay on this machine. It sends no packet.
func isOwnAddress(address netip.AddrPort) bool {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(address))
	if err != nil {
		return false
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap() == address.Addr().Unmap()
}
