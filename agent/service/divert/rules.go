package divert

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/ingress"
)

const tableName = network.DivertTable

// chains are for callers on other machines and in containers, for the machine's own programs, and for
// packets that escape the translation.
func chains() []*nftables.Chain {
	table := &nftables.Table{Name: tableName, Family: nftables.TableFamilyINet}
	chain := func(name string, hook *nftables.ChainHook) *nftables.Chain {
		return &nftables.Chain{
			Name: name, Table: table, Type: nftables.ChainTypeNAT, Hooknum: hook, Priority: nftables.ChainPriorityNATDest,
		}
	}
	return []*nftables.Chain{
		chain("prerouting", nftables.ChainHookPrerouting),
		chain("output", nftables.ChainHookOutput),
		{
			Name: "input", Table: table, Type: nftables.ChainTypeFilter,
			Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
		},
	}
}

// isInForce reports whether the kernel still has as many rules as apply has made.
func (o Order) isInForce() bool {
	var c nftables.Conn
	for _, chain := range chains() {
		if rules, err := c.GetRules(chain.Table, chain); err != nil || len(rules) != len(o) {
			return false
		}
	}
	return true
}

// apply replaces the table in one transaction, so that connections keep their translation.
func (o Order) apply() error {
	var c nftables.Conn
	all := chains()
	table := c.AddTable(all[0].Table) // so that there is one to delete
	c.DelTable(table)
	if len(o) > 0 {
		c.AddTable(table)
		for _, chain := range all {
			c.AddChain(chain)
			for _, called := range o {
				c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: ruleFor(chain, called)})
			}
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("write nftables table %s: %w", tableName, err)
	}
	return nil
}

// ruleFor acts only on the machine that has the address. On any other, a translated call would reach
// the proxy without its original port.
//
// The kernel does not translate a packet that it calls invalid, as one outside the window. sshd's socket
// would answer that with a reset, which ends the caller's connection.
func ruleFor(chain *nftables.Chain, called netip.AddrPort) []expr.Any {
	const destinationPortAt = 2
	family := byte(unix.NFPROTO_IPV4)
	destinationAt := uint32(16)
	if called.Addr().Is6() {
		family = unix.NFPROTO_IPV6
		destinationAt = 24
	}
	address := called.Addr().AsSlice()
	is := func(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }
	matches := []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1},
		is(family),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: destinationAt, Len: uint32(len(address))},
		is(address...),
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		is(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: destinationPortAt, Len: 2},
		is(binaryutil.BigEndian.PutUint16(called.Port())...),
	}
	if chain.Type == nftables.ChainTypeFilter {
		invalid := binaryutil.NativeEndian.PutUint32(expr.CtStateBitINVALID)
		state := &expr.Ct{Key: expr.CtKeySTATE, Register: 1}
		return append(matches, state, is(invalid...), &expr.Verdict{Kind: expr.VerdictDrop})
	}
	return append(matches,
		&expr.Fib{Register: 1, ResultADDRTYPE: true, FlagDADDR: true},
		is(binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)...),
		&expr.Immediate{Register: 1, Data: address},
		&expr.Immediate{Register: 2, Data: binaryutil.BigEndian.PutUint16(ingress.DivertedPort)},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(family), RegAddrMin: 1, RegProtoMin: 2, Specified: true},
	)
}
