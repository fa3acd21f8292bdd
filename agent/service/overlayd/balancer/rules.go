package balancer

import (
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// rule is a rule of nftables, or a part of one.
type rule = []expr.Any

// chain is a chain with its rules. One without a hook is reached from others.
type chain struct {
	name     string
	kind     nftables.ChainType
	hook     *nftables.ChainHook
	priority nftables.ChainPriority
	rules    []rule
}

// Names of the sets, and of the chain that others go to.
const (
	knownSet    = "known"   // see Balancer.known
	resetSet    = "severed" // the connections to reset, as their local end sends
	refuseChain = "refuse"
)

// Registers: 1 has 16 bytes, which are the 32-bit registers 8 to 11 as well.
const (
	reg   = 1
	word0 = 8
)

// Offsets in the headers of IPv4, and of TCP and ICMP.
const (
	source, destination         = 12, 16
	sourcePort, destinationPort = 0, 2
	tcpSequence, tcpFlags       = 4, 13
	icmpType, icmpChecksum      = 0, 2
	icmpMTU                     = 6
)

// Values in these headers.
const (
	flagSYN, flagRST, flagACK = 0x02, 0x04, 0x10

	unreachable, portUnreachable, fragmentationNeeded = 3, 3, 4
)

// frame returns the chains that don't depend on the names.
func frame(bridges []bridge) []chain {
	var calls, refusals, ownRefusals, challenges []rule
	for _, b := range bridges {
		link := linkOf(b.slice)
		calls = append(calls, slices.Concat(onLink(expr.MetaKeyIIFNAME, link), within(source, b.slice), rule{
			ipField(reg, destination), &expr.Lookup{SourceRegister: reg, SetName: link, IsDestRegSet: true},
		}))
		// A segment of challenge has zero for its sequence number and its acknowledgement.
		challenges = append(challenges, slices.Concat(onLink(expr.MetaKeyOIFNAME, link), hasFlags(flagSYN|flagACK, flagSYN|flagACK), rule{
			transportField(reg, tcpSequence, 4), equals(0, 0, 0, 0), transportField(reg, tcpSequence+4, 4), equals(0, 0, 0, 0), &expr.Notrack{},
		}))
		for _, pool := range b.pools {
			refuse := append(within(destination, pool), &expr.Verdict{Kind: expr.VerdictGoto, Chain: refuseChain})
			// Others than members get no answer: it would leave the machine from an address of the network.
			refusals, ownRefusals = append(refusals, slices.Concat(onLink(expr.MetaKeyIIFNAME, link), refuse)), append(ownRefusals, refuse)
		}
	}
	skipKnown := append(inState(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), &expr.Verdict{Kind: expr.VerdictAccept})
	refuse, correct := refusing(bridges)
	const filter, nat = nftables.ChainTypeFilter, nftables.ChainTypeNAT
	prerouting, output := nftables.ChainHookPrerouting, nftables.ChainHookOutput
	// Connection tracking has priority -200, and translation -100.
	return []chain{
		{name: refuseChain, rules: refuse},
		{"resetting", filter, prerouting, -150, []rule{skipKnown, slices.Concat(
			hasFlags(flagSYN|flagRST, 0), toReset(source, destination, sourcePort, destinationPort), rule{tcpReset()},
		)}},
		{"calls", nat, prerouting, -110, calls},
		{"untranslated", filter, prerouting, -90, slices.Insert(refusals, 0, skipKnown)},
		{"strays", filter, prerouting, -80, slices.Insert(strays(bridges), 0, skipKnown)},
		{"clamping", filter, nftables.ChainHookForward, -150, []rule{clamp(expr.MetaKeyOIFNAME), clamp(expr.MetaKeyIIFNAME)}},
		// If the segment that provoke sends were tracked, its answer would count as established.
		{"sending", filter, output, -300, append(slices.Concat(correct, challenges), slices.Concat(
			isProtocol(unix.IPPROTO_TCP), toReset(destination, source, destinationPort, sourcePort), rule{&expr.Notrack{}},
		))},
		{"untranslated-output", filter, output, -90, slices.Insert(ownRefusals, 0, skipKnown)},
	}
}

// refusing returns the rules that refuse a call, and those that correct the refusal on its way out.
//
// The kernel sends each caller one ICMP error a second, and the setting is the whole machine's.
// Only "fragmentation needed" is exempt. So members get that one, which has no MTU when a rule
// sends it, and it is rewritten to "port unreachable".
func refusing(bridges []bridge) (refuse, correct []rule) {
	refuse = []rule{
		// A segment outside the window isn't translated, and a reset would end its connection.
		append(inState(expr.CtStateBitINVALID), &expr.Verdict{Kind: expr.VerdictDrop}),
		append(isProtocol(unix.IPPROTO_TCP), tcpReset()),
	}
	for _, b := range bridges {
		link := linkOf(b.slice)
		refuse = append(refuse, append(onLink(expr.MetaKeyIIFNAME, link), &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: fragmentationNeeded}))
		correct = append(correct, slices.Concat(isProtocol(unix.IPPROTO_ICMP), onLink(expr.MetaKeyOIFNAME, link), rule{
			transportField(reg, icmpType, 2), equals(unreachable, fragmentationNeeded),
			transportField(reg, icmpMTU, 2), equals(0, 0),
			&expr.Immediate{Register: reg, Data: []byte{unreachable, portUnreachable}},
			&expr.Payload{
				OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: icmpType, Len: 2,
				CsumType: expr.CsumTypeInet, CsumOffset: icmpChecksum,
			},
		}))
	}
	return append(refuse, rule{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}}), correct
}

// strays keep a segment outside the window from ending its connection. Such a segment is invalid
// and isn't translated back, so its receiver knows no connection, and answers with a reset that
// the instance accepts. The receiver is the caller or, for a call to itself, the machine.
func strays(bridges []bridge) (rules []rule) {
	invalid, drop := inState(expr.CtStateBitINVALID), rule{&expr.Verdict{Kind: expr.VerdictDrop}}
	for _, b := range bridges {
		gateway := netip.PrefixFrom(b.slice.Addr().Next(), 32)
		rules = append(rules, slices.Concat(invalid, within(destination, gateway), isProtocol(unix.IPPROTO_TCP), drop))
		for _, block := range b.blocks {
			rules = append(rules, slices.Concat(invalid, within(source, b.slice), within(destination, block), hasFlags(flagRST, flagRST), drop))
		}
	}
	return rules
}

// roundRobin has a rule for each instance: the first takes one call of n, the second one of the
// other n-1, and so on. A map in each chain would take quadratic time to load, since the kernel
// keeps a table's sets in a list.
func roundRobin(n name) chain {
	c := chain{name: n.chain()}
	for i, a := range n.ready {
		var turn rule
		if left := len(n.ready) - i; left > 1 {
			turn = rule{&expr.Numgen{Register: reg, Type: unix.NFT_NG_INCREMENTAL, Modulus: uint32(left)}, equals(0, 0, 0, 0)}
		}
		c.rules = append(c.rules, append(turn,
			&expr.Immediate{Register: reg, Data: a.AsSlice()},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg},
		))
	}
	return c
}

func (s service) chain() string { return linkOf(s.slice) + "-" + s.address.String() }

// clamp lowers the segment size of a SYN that enters or leaves the tunnel to what its route can carry.
// For one that leaves it, that is the bridge's MTU: nsrun's policy denies the reverse lookup.
func clamp(side expr.MetaKey) rule {
	const maxSegment = 2 // the option's kind
	return slices.Concat(hasFlags(flagSYN|flagRST, flagSYN), onLink(side, network.Tunnel), rule{
		&expr.Rt{Register: reg, Key: expr.RtTCPMSS},
		&expr.Byteorder{SourceRegister: reg, DestRegister: reg, Op: expr.ByteorderHton, Len: 2, Size: 2},
		&expr.Exthdr{SourceRegister: reg, Op: expr.ExthdrOpTcpopt, Type: maxSegment, Offset: 2, Len: 2},
	})
}

// timing gives new connections within the networks the timeouts of the object with a name.
func timing(bridges []bridge, object string) chain {
	rules := []rule{append(inState(expr.CtStateBitESTABLISHED), &expr.Verdict{Kind: expr.VerdictAccept})}
	for _, b := range bridges {
		for _, block := range b.blocks {
			rules = append(rules, slices.Concat(within(destination, block), isProtocol(unix.IPPROTO_TCP), rule{
				&expr.Objref{Type: int(nftables.ObjTypeCtTimeout), Name: object},
			}))
		}
	}
	return chain{"timing", nftables.ChainTypeFilter, nftables.ChainHookForward, -150, rules}
}

func tcpReset() expr.Any { return &expr.Reject{Type: unix.NFT_REJECT_TCP_RST} }

func equals(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: data} }

func masked(mask []byte) expr.Any {
	return &expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: uint32(len(mask)), Mask: mask, Xor: make([]byte, len(mask))}
}

func ipField(register, offset uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4}
}

func transportField(register, offset, size uint32) expr.Any {
	return &expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: offset, Len: size}
}

func onLink(side expr.MetaKey, link string) rule {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, link)
	return rule{&expr.Meta{Key: side, Register: reg}, equals(name...)}
}

func within(offset uint32, p netip.Prefix) rule {
	return rule{ipField(reg, offset), masked(net.CIDRMask(p.Bits(), 32)), equals(p.Masked().Addr().AsSlice()...)}
}

func isProtocol(number byte) rule {
	return rule{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg}, equals(number)}
}

func hasFlags(mask, set byte) rule {
	return append(isProtocol(unix.IPPROTO_TCP), transportField(reg, tcpFlags, 1), masked([]byte{mask}), equals(set))
}

func inState(bits uint32) rule {
	return rule{
		&expr.Ct{Key: expr.CtKeySTATE, Register: reg}, masked(binaryutil.NativeEndian.PutUint32(bits)),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: make([]byte, 4)},
	}
}

// toReset looks the fields at these offsets up in resetSet.
func toReset(local, remote, localPort, remotePort uint32) rule {
	return rule{
		ipField(word0, local), ipField(word0+1, remote), transportField(word0+2, localPort, 2), transportField(word0+3, remotePort, 2),
		&expr.Lookup{SourceRegister: reg, SetName: resetSet},
	}
}
