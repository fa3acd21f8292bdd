package proxy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/ingress/backends/channel"
	"github.com/clusterd/clusterd/registry"
)

// encryption is what the proxy knows of the encrypted paths to other machines.
//
// A machine's firewall may never have been opened for such calls, and its routes must keep
// working. So a machine whose port has never answered is called directly, and the proxy reports
// that. Once the port has answered, it is never done without: otherwise whoever can drop packets
// could also read the requests.
type encryption struct {
	mu      sync.Mutex
	reached map[registry.MachineID]bool // a cache of the files in StateDir
	blocked map[registry.MachineID]bool // these are called directly
}

// connect opens a connection to an instance, encrypted if it can be.
func (i *instance) connect(ctx context.Context) (*link, error) {
	if !i.encrypts.Load() || i.p.isBlocked(i.Machine) {
		return i.connectDirectly(ctx)
	}
	l, err := i.connectEncrypted(ctx)
	if !errors.Is(err, channel.ErrNoPath) || i.p.wasReached(i.Machine) {
		return l, err
	}
	if l, err = i.connectDirectly(ctx); err == nil { // otherwise the machine is down, not its port closed
		i.p.noteBlocked(i.Machine)
	}
	return l, err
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
	conn, err := channel.Dial(ctx, i.p.Backends, channel.Destination{Machine: string(i.Machine), Address: i.address})
	if err != nil {
		return nil, err
	}
	i.p.noteReached(i.Machine)
	return newEncryptedLink(conn), nil
}

// setRelayed follows the table. The requests under way keep their connections.
func (i *instance) setRelayed(relayed bool) {
	if i.relayed == relayed {
		return
	}
	i.relayed = relayed
	i.encrypts.Store(relayed && !i.p.isOwn(i.address))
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

func (p *Proxy) reachedFile(m registry.MachineID) string {
	return filepath.Join(p.StateDir, "encrypted-"+url.PathEscape(string(m)))
}

func (p *Proxy) wasReached(m registry.MachineID) bool {
	p.encryption.mu.Lock()
	known := p.encryption.reached[m]
	p.encryption.mu.Unlock()
	_, err := os.Stat(p.reachedFile(m))
	return known || err == nil
}

func (p *Proxy) noteReached(m registry.MachineID) {
	p.encryption.mu.Lock()
	known := p.encryption.reached[m]
	p.encryption.reached[m] = true
	p.encryption.mu.Unlock()
	if known {
		return
	}
	if err := os.WriteFile(p.reachedFile(m), nil, 0o600); err != nil {
		p.Log.Warn("encrypted path to a machine not remembered for a restart", "machine", m, "error", err)
	}
}

func (p *Proxy) isBlocked(m registry.MachineID) bool {
	p.encryption.mu.Lock()
	defer p.encryption.mu.Unlock()
	return p.encryption.blocked[m]
}

func (p *Proxy) noteBlocked(m registry.MachineID) {
	p.encryption.mu.Lock()
	defer p.encryption.mu.Unlock()
	if !p.encryption.blocked[m] {
		p.encryption.blocked[m] = true
		p.Log.Warn("units of a machine are called unencrypted until its port answers", "machine", m)
		go p.awaitEncryption(m)
	}
}

// blockedMachines returns the machines that are called directly, sorted.
func (p *Proxy) blockedMachines() []registry.MachineID {
	p.encryption.mu.Lock()
	defer p.encryption.mu.Unlock()
	return slices.Sorted(maps.Keys(p.encryption.blocked))
}

// awaitEncryption tries a blocked machine until its port answers or its last instance is gone, so
// that no request has to wait for a port that drops packets.
func (p *Proxy) awaitEncryption(m registry.MachineID) {
	for range time.Tick(p.limits.reencrypt) {
		instances := p.encryptedOn(m)
		if len(instances) == 0 {
			break
		}
		l, err := instances[0].connectEncrypted(context.Background())
		if err == nil {
			l.Close()
		}
		if p.wasReached(m) {
			break
		}
	}
	p.encryption.mu.Lock()
	delete(p.encryption.blocked, m)
	p.encryption.mu.Unlock()
	for _, i := range p.encryptedOn(m) {
		i.reconnect()
	}
}

// encryptedOn returns the instances on a machine whose calls are to be encrypted.
func (p *Proxy) encryptedOn(m registry.MachineID) (all []*instance) {
	for _, i := range p.routing.Load().instances {
		if i.Machine == m && i.encrypts.Load() {
			all = append(all, i)
		}
	}
	return all
}
