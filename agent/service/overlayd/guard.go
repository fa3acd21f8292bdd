package overlayd

import (
	"encoding/binary"
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/owned"
)

const guardTable = "clusterd-guard"

// holdGuard keeps the machine's own programs from members while nsrun's table is missing. The
// routing policy can't: it must find a route for their packets before any table can mark them.
//
// The guard is a table that belongs to the returned connection, so that "nft flush ruleset" skips
// it, and the kernel removes it when the connection is closed. It knows no addresses: nsrun's table
// decides, and marks the packets. Before Linux 5.13 tables have no owners, and the error is EINVAL.
func holdGuard() (*nftables.Conn, error) {
	c, table, err := owned.Add(guardTable)
	if err != nil {
		return nil, err
	}
	chain := c.AddChain(&nftables.Chain{
		Name: "output", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRef(network.GuardPriority),
	})
	for _, rule := range guardRules() {
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
	}
	input := c.AddChain(&nftables.Chain{
		Name: "input", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityRef(network.UnmarkingPriority - 1),
	})
	c.AddRule(&nftables.Rule{Table: table, Chain: input, Exprs: inputRule()})
	if err := c.Flush(); err != nil {
		_ = c.CloseLasting()
		return nil, fmt.Errorf("add rules to nftables table %s: %w", guardTable, err)
	}
	return c, nil
}

func meta(key expr.MetaKey) expr.Any { return &expr.Meta{Key: key, Register: 1} }

func is(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

// inputRule drops unmarked TCP from the tunnel. The routing policy of an ingress machine lets it in.
func inputRule() []expr.Any {
	return []expr.Any{
		meta(expr.MetaKeyIIFNAME), is([]byte(network.Tunnel + "\x00")...), meta(expr.MetaKeyL4PROTO), is(unix.IPPROTO_TCP),
		meta(expr.MetaKeyMARK), is(0, 0, 0, 0), &expr.Verdict{Kind: expr.VerdictDrop},
	}
}

// guardRules drop unmarked packets for the bridges and the tunnel, except answers and probes.
func guardRules() [][]expr.Any {
	const reply = 1 // IP_CT_DIR_REPLY, which ICMP errors about a member's call have, too
	accept, drop := &expr.Verdict{Kind: expr.VerdictAccept}, &expr.Verdict{Kind: expr.VerdictDrop}
	link, mark := meta(expr.MetaKeyOIFNAME), meta(expr.MetaKeyMARK)
	tunnel, anyBridge := is([]byte(network.Tunnel+"\x00")...), is([]byte(network.OverlayLinkPrefix)...)
	port := &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
	return [][]expr.Any{
		{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, is(reply), accept},
		{link, tunnel, meta(expr.MetaKeyL4PROTO), is(unix.IPPROTO_UDP), port, is(binary.BigEndian.AppendUint16(nil, network.ProbePort)...), accept},
		{link, tunnel, mark, is(0, 0, 0, 0), drop},
		{link, anyBridge, mark, is(0, 0, 0, 0), drop},
	}
}
