package holder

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
		return nil
	}
	c.DelTable(table)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("remove nftables table %s: %w", table.Name, err)
	}
	return nil
}

// hasConnections says whether a client of the ingress still needs an address. That is so beyond the
// proxy's close, until the end of an answer has arrived.
func hasConnections(ip netip.Addr, halfOpenToo bool) (bool, error) {
	needs := func(s *netlink.Socket) bool {
		local, _ := netip.AddrFromSlice(s.ID.Source)
		if local.Unmap() != ip || !slices.Contains(proxyPorts, s.ID.SourcePort) {
			return false
		}
		const fin = 1 // it counts as a byte that is to be sent
		return s.State == netlink.TCP_ESTABLISHED || s.State == netlink.TCP_CLOSE_WAIT || s.State == netlink.TCP_SYN_RECV && halfOpenToo || s.WQueue > fin
	}
	// The proxy's sockets take both families, where the kernel has IPv6.
	sockets, err := netlink.SocketDiagTCP(unix.AF_INET6)
	if len(sockets) == 0 {
		sockets, err = netlink.SocketDiagTCP(unix.AF_INET)
	}
	if errors.Is(err, netlink.ErrDumpInterrupted) {
		return true, nil
	} else if err != nil {
		return false, fmt.Errorf("list the connections to %s: %w", ip, err)
	}
	return slices.ContainsFunc(sockets, needs), nil
}
