package balancer

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/conntrack"
)

// sweeper carries out what judge decides.
//
// A reset needs the sequence number that the local end expects, which connection tracking doesn't
// reveal. So the connection is put into resetSet and forgotten, and the local end is sent a
// segment outside its window. It answers with an acknowledgement, and a rule resets that.
type sweeper struct {
	balancer  *Balancer
	suspects  map[netip.Addr]suspect
	lingering lingering
	recheck   recheck
	returned  []netip.Prefix // taken from the balancer, and not yet given to recheck
	timer     *time.Timer    // for the next sweep; nil: none was needed yet
}

func (s *sweeper) sweep(ctx context.Context) error {
	b, began := s.balancer, time.Now()
	s.returned = append(s.returned, b.takeReturned()...)
	before, left := b.snapshot()
	if len(before.bridges) == 0 {
		return nil
	}
	flows, states, err := listFlows()
	if err != nil {
		return err
	}
	// No flow may be newer than the rules that judge it. But an address or a machine must have been
	// lost before the listing, which otherwise lacks some of its flows; the next sweep has the others.
	d, _ := b.snapshot()
	d.alive = slices.Concat(d.alive, before.alive)
	now := time.Now()
	v := judge(d, flows, left, s.suspects, now)
	lingering, restarted := s.lingering.spare(d, &v, states, now)
	var ends []tuple
	for _, f := range v.reset {
		if states[f].isOpen() {
			ends = append(ends, d.localEnds(f)...)
		}
	}
	if err := b.end(v.forget, ends); err != nil {
		return err
	}
	var doubted []tuple
	for _, f := range append(restarted, s.recheck.next(d, s.returned, states, now)...) {
		doubted = append(doubted, d.localEnds(f)...)
	}
	s.suspects, s.lingering, s.returned = v.suspects, lingering, nil
	s.schedule()
	err = errors.Join(challenge(doubted), b.settle(v.settled))
	// A listing takes long on a busy machine, and must not occupy a whole processor.
	select {
	case <-ctx.Done():
	case <-time.After(time.Since(began)):
	}
	return err
}

// schedule asks for a sweep at the first moment at which something is due.
func (s *sweeper) schedule() {
	var due []time.Time
	for _, suspect := range s.suspects {
		due = append(due, suspect.due)
	}
	for _, r := range s.lingering {
		due = append(due, r.due)
	}
	if len(s.recheck.flows) > 0 {
		due = append(due, s.recheck.due)
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	if len(due) > 0 {
		s.timer = time.AfterFunc(time.Until(slices.MinFunc(due, time.Time.Compare)), s.balancer.sweeps.raise)
	}
}

func (b *Balancer) takeReturned() (all []netip.Prefix) {
	b.mu.Lock()
	defer b.mu.Unlock()
	all, b.returned = b.returned, nil
	return all
}

// snapshot returns what is applied, and the addresses that have left it.
func (b *Balancer) snapshot() (description, addresses) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.applied, b.known.without(setOf(b.wanted.running))
}

// settle forgets addresses, unless they are running again.
func (b *Balancer) settle(settled addresses) error {
	if len(settled) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	running := setOf(b.wanted.running)
	maps.DeleteFunc(settled, func(a netip.Addr, _ bool) bool { return !b.known[a] || running[a] })
	maps.DeleteFunc(b.known, func(a netip.Addr, _ bool) bool { return settled[a] })
	if len(settled) == 0 || !b.intact {
		return nil
	}
	if err := b.transact(func(k *kernel) { k.elements(k.conn.SetDeleteElements, knownSet, keys(settled)) }); err != nil {
		return fmt.Errorf("write the nftables table ip %s: %w", Table, err)
	}
	return nil
}

// end forgets flows, and resets the connections of these local ends.
func (b *Balancer) end(forget map[flow]bool, ends []tuple) error {
	if len(forget) == 0 {
		return nil
	}
	if len(ends) > 0 {
		b.mu.Lock()
		err := b.transact(func(k *kernel) { k.addResets(ends) })
		b.mu.Unlock()
		if err != nil {
			return fmt.Errorf("write the nftables table ip %s: %w", Table, err)
		}
		b.log.Info("resetting connections of lost instances", "connections", len(ends))
	}
	err := conntrack.Forget(func(e *netlink.ConntrackFlow) bool { return forget[flowOf(e)] })
	return errors.Join(err, provoke(ends))
}

// tcpState is the state of a tracked TCP connection; zero for other flows.
type tcpState uint8

// isOpen says whether an end may wait on the connection.
func (s tcpState) isOpen() bool {
	return s >= nl.TCP_CONNTRACK_SYN_RECV && s <= nl.TCP_CONNTRACK_LAST_ACK
}

func (s tcpState) isEstablished() bool { return s == nl.TCP_CONNTRACK_ESTABLISHED }

// listFlows returns the tracked flows, and the states of those that are TCP connections.
func listFlows() (flows []flow, states map[flow]tcpState, err error) {
	entries, err := conntrack.List()
	states = map[flow]tcpState{}
	for _, e := range entries {
		f := flowOf(e)
		flows = append(flows, f)
		if tcp, ok := e.ProtoInfo.(*netlink.ProtoInfoTCP); ok {
			states[f] = tcpState(tcp.State)
		}
	}
	return flows, states, err
}

func flowOf(e *netlink.ConntrackFlow) flow {
	end := func(ip net.IP, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(a.Unmap(), port)
	}
	sends := func(t netlink.IPTuple) tuple { return tuple{end(t.SrcIP, t.SrcPort), end(t.DstIP, t.DstPort)} }
	return flow{e.Forward.Protocol, sends(e.Forward), sends(e.Reverse)}
}

// provoke makes local ends send an acknowledgement. Of two segments half the sequence space apart,
// one is outside the window. They carry data, because Linux limits the rate of its answers to
// empty segments and to SYNs.
func provoke(ends []tuple) error {
	return send(ends, func(t tuple) [][]byte { return [][]byte{segment(t.to, t.from, 0), segment(t.to, t.from, 1<<31)} })
}

// challenge is provoke for connections that may be in use, into which no byte must get. An open
// connection takes nothing from a SYN, and answers it with an acknowledgement: RFC 5961, section 4.
// The flag ACK keeps a listening socket from taking it for a call.
func challenge(ends []tuple) error {
	return send(ends, func(t tuple) [][]byte { return [][]byte{packet(t.to, t.from, 0, flagSYN|flagACK, 0)} })
}

// send gives each local end its packets.
func send(ends []tuple, packets func(tuple) [][]byte) error {
	byAddress := map[netip.Addr][]tuple{}
	for _, t := range ends {
		byAddress[t.from.Addr()] = append(byAddress[t.from.Addr()], t)
	}
	// Each has its own socket: the segments for a container that is gone wait for ARP, and fill the buffer.
	for a, ends := range byAddress {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
		if err != nil {
			return fmt.Errorf("reset idle connections: open a raw socket: %w; the service needs CAP_NET_RAW and AF_INET", err)
		}
		for _, t := range ends {
			for _, p := range packets(t) {
				// It fails if the container or its bridge is gone, and the connection with it.
				_ = unix.Sendto(fd, p, 0, &unix.SockaddrInet4{Addr: a.As4()})
			}
		}
		unix.Close(fd)
	}
	return nil
}

// segment is a packet with one byte of data.
func segment(from, to netip.AddrPort, sequence uint32) []byte {
	return packet(from, to, sequence, flagACK, 1)
}

// packet is an IPv4 packet with a TCP segment. The kernel fills in its length and the checksum of IP.
func packet(from, to netip.AddrPort, sequence uint32, flags byte, dataBytes int) []byte {
	const headerWords, ttl, checksum = 5, 64, 16
	tcp := make([]byte, 4*headerWords+dataBytes)
	binary.BigEndian.PutUint16(tcp[sourcePort:], from.Port())
	binary.BigEndian.PutUint16(tcp[destinationPort:], to.Port())
	binary.BigEndian.PutUint32(tcp[tcpSequence:], sequence)
	tcp[12], tcp[tcpFlags] = headerWords<<4, flags
	both := append(from.Addr().AsSlice(), to.Addr().AsSlice()...)
	sum := uint32(unix.IPPROTO_TCP + len(tcp))
	for pair := range slices.Chunk(slices.Concat(both, tcp, make([]byte, dataBytes%2)), 2) {
		sum += uint32(binary.BigEndian.Uint16(pair))
	}
	sum = sum>>16 + sum&0xffff
	binary.BigEndian.PutUint16(tcp[checksum:], ^uint16(sum+sum>>16))
	return slices.Concat([]byte{4<<4 | headerWords, 0, 0, 0, 0, 0, 0, 0, ttl, unix.IPPROTO_TCP, 0, 0}, both, tcp)
}
