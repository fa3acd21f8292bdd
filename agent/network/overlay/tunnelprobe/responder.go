package tunnelprobe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/overlay"
)

// Responder answers at this machine's gateway addresses. Its methods are for one goroutine.
type Responder struct {
	// InService says whether new calls go to an address. It is called concurrently.
	InService func(netip.Addr) bool

	sockets map[netip.Addr]*socket
	serving sync.WaitGroup
}

type socket struct {
	conn    *net.UDPConn
	callers atomic.Pointer[callers]
}

// callers are those who get an answer in one network.
type callers struct {
	own    netip.Addr
	peers  map[netip.Addr]bool
	link   int
	slices []netip.Prefix // of the peers
}

// allow relies on the kernel, which drops packets from outside that have one of its own
// addresses as their source, and on the tunnel, which checks the sources of its packets.
func (c *callers) allow(from netip.Addr, link int) bool {
	return from == c.own || c.peers[from] && link == c.link
}

// allowMember lets members on other machines ask for an echo, which tells them no more than a ping.
func (c *callers) allowMember(k kind, from netip.Addr, link int) bool {
	return k == echo && link == c.link && slices.ContainsFunc(c.slices, func(p netip.Prefix) bool { return p.Contains(from) })
}

// Apply answers in exactly these networks from now on. link is the index of the tunnel.
func (r *Responder) Apply(states []overlay.State, link int) (err error) {
	before := r.sockets
	r.sockets = map[netip.Addr]*socket{}
	for _, s := range states {
		c := &callers{own: s.Own.Gateway(), peers: map[netip.Addr]bool{}, link: link}
		for _, p := range s.Peers {
			c.peers[p.Gateway()] = true
			c.slices = append(c.slices, p.MachineSubnet)
		}
		if known := before[c.own]; known != nil {
			known.callers.Store(c)
			r.sockets[c.own] = known
			delete(before, c.own)
			continue
		}
		config := net.ListenConfig{Control: setOption(unix.IP_PKTINFO, 1)}
		conn, failed := config.ListenPacket(context.Background(), "udp4", udp(c.own).String())
		if failed != nil {
			err = errors.Join(err, fmt.Errorf("answer probes in %s: %w; see who has the port: ss -ulpn sport = %d", s.Name, failed, Port))
			continue
		}
		added := &socket{conn: conn.(*net.UDPConn)}
		added.callers.Store(c)
		r.sockets[c.own] = added
		r.serving.Go(func() { added.serve(r.InService) })
	}
	for _, s := range before {
		s.conn.Close()
	}
	return err
}

// Close stops answering.
func (r *Responder) Close() {
	r.Apply(nil, 0)
	r.serving.Wait()
}

func (s *socket) serve(isInService func(netip.Addr) bool) {
	data, control := make([]byte, messageBytes), make([]byte, unix.CmsgSpace(unix.SizeofInet4Pktinfo))
	for {
		n, controlBytes, _, from, err := s.conn.ReadMsgUDPAddrPort(data, control) // the kernel cuts the padding off
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil || controlBytes < len(control) {
			continue
		}
		link := int(binary.NativeEndian.Uint32(control[unix.CmsgLen(0):]))
		m, ok := decode(data[:n])
		if !ok || m.answer {
			continue
		}
		if c := s.callers.Load(); c.allow(from.Addr(), link) || c.allowMember(m.kind, from.Addr(), link) {
			m.answer = true
			m.yes = m.needsYes() || isInService(netip.AddrFrom4(m.address))
			s.conn.WriteToUDPAddrPort(m.encode(), from) // the caller asks again
		}
	}
}
