package floatingip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// proxyPorts are those of the ingress.
var proxyPorts = []uint16{80, 443}

// gate is the table that keeps new connections from an address. It exists for a moment only.
func gate(ip netip.Addr) *nftables.Table {
	t := &nftables.Table{Name: "nsrun-leaving-" + strings.ReplaceAll(ip.String(), ":", "-"), Family: nftables.TableFamilyIPv4}
	if ip.Is6() {
		t.Family = nftables.TableFamilyIPv6
	}
	return t
}

// closeGate drops the first packet of each TCP connection to an address. A reset would fail it.
func closeGate(ip netip.Addr) error {
	const flagsAt, syn, ack = 13, 0x02, 0x10
	destinationAt := uint32(16)
	if ip.Is6() {
		destinationAt = 24
	}
	is := func(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }
	var c nftables.Conn
	table := c.AddTable(gate(ip))
	chain := c.AddChain(&nftables.Chain{Name: "input", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter})
	c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: destinationAt, Len: uint32(ip.BitLen() / 8)}, is(ip.AsSlice()...),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, is(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn | ack}, Xor: []byte{0}}, is(syn),
		&expr.Verdict{Kind: expr.VerdictDrop},
	}})
	if err := c.Flush(); err != nil {
		return fmt.Errorf("add nftables table %s: %w", table.Name, err)
	}
	return nil
}

// openGate removes the table, if it is there. A kernel without nftables has none.
func openGate(ip netip.Addr) error {
	var c nftables.Conn
	table := gate(ip)
	if _, err := c.ListTableOfFamily(table.Name, table.Family); err != nil {
		isAbsent := func(cause error) bool { return errors.Is(err, cause) }
		if slices.ContainsFunc([]error{unix.ENOENT, unix.EPROTONOSUPPORT, unix.EOPNOTSUPP, unix.EINVAL}, isAbsent) {
			return nil
		}
		return fmt.Errorf("look for nftables table %s: %w", table.Name, err)
	}
	c.DelTable(table)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", table.Name, err)
	}
	return nil
}

// isFlushing says whether a socket is closed, and still has data to deliver.
func isFlushing(s *netlink.Socket) bool {
	const fin = 1 // it counts as a byte that is to be sent
	isClosed := s.State == netlink.TCP_FIN_WAIT1 || s.State == netlink.TCP_LAST_ACK || s.State == netlink.TCP_CLOSING
	return isClosed && s.WQueue > fin
}

// isOfClient says whether a socket is an open connection of the proxy.
func isOfClient(s *netlink.Socket, halfOpenToo bool) bool {
	isOpen := s.State == netlink.TCP_ESTABLISHED || s.State == netlink.TCP_CLOSE_WAIT
	isHalfOpen := s.State == netlink.TCP_SYN_RECV
	return slices.Contains(proxyPorts, s.ID.SourcePort) && (isOpen || isHalfOpen && halfOpenToo)
}

// hasSocket says whether a TCP socket at an address matches.
func hasSocket(ip netip.Addr, matches func(*netlink.Socket) bool) (bool, error) {
	for _, family := range []uint8{unix.AF_INET6, unix.AF_INET} { // a socket for both is of the first
		sockets, err := netlink.SocketDiagTCP(family)
		if errors.Is(err, netlink.ErrDumpInterrupted) {
			return true, nil
		}
		if mayLackIPv6 := family == unix.AF_INET6 && ip.Is4(); err != nil && !mayLackIPv6 {
			return false, fmt.Errorf("list the connections to %s: %w", ip, err)
		}
		for _, s := range sockets {
			if local, ok := netip.AddrFromSlice(s.ID.Source); ok && local.Unmap() == ip && matches(s) {
				return true, nil
			}
		}
	}
	return false, nil
}
