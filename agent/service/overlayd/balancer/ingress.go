package balancer

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
)

const (
	routedSet = "routed"
	guestSet  = "guests"
)

// ingress is the table's part in the ingress. An ingress machine marks its proxy's packets for
// routed ports, and nsrun's table lets those out. Every machine limits guests to the same ports.
type ingress struct {
	used   bool   // one of the networks has an ingress machine or a guest; otherwise the table has nothing of this
	user   uint32 // of this machine's proxy; 0: there is none
	routed []netip.AddrPort
	guests []netip.Addr // the first addresses of their machine subnets
}

func (in *ingress) add(s overlay.State) {
	for _, p := range s.Peers {
		if in.used = in.used || p.Ingress || p.Guest; p.Guest && p.MachineSubnet.Addr().Is4() {
			in.guests = append(in.guests, p.MachineSubnet.Addr())
		}
	}
	for _, to := range s.Routed {
		if to.Addr().Is4() {
			in.routed = append(in.routed, to)
		}
	}
}

// changeIngress adds the difference to the transaction. old is empty if the table is new.
func (k *kernel) changeIngress(old, next description, bridgesChanged bool) {
	if !next.ingress.used {
		return
	}
	isNew := !old.ingress.used
	if isNew {
		k.note(k.conn.AddSet(&nftables.Set{Table: k.table, Name: guestSet, KeyType: nftables.TypeIPAddr}, nil))
		k.note(k.conn.AddSet(&nftables.Set{
			Table: k.table, Name: routedSet, KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService),
		}, nil))
	}
	changeSet(k, guestSet, old.ingress.guests, next.ingress.guests, netip.Addr.AsSlice)
	changeSet(k, routedSet, old.ingress.routed, next.ingress.routed, func(to netip.AddrPort) []byte {
		return append(binary.BigEndian.AppendUint16(to.Addr().AsSlice(), to.Port()), 0, 0)
	})
	if bridgesChanged || old.ingress.user != next.ingress.user {
		k.putChain(k.table, proxying(next.bridges, next.ingress.user), isNew)
		k.putChain(k.table, limitingGuests(next.bridges), isNew)
	}
}

func changeSet[T netip.Addr | netip.AddrPort](k *kernel, set string, old, next []T, key func(T) []byte) {
	onlyIn := func(some, others []T) (elements []nftables.SetElement) {
		skip := make(map[T]bool, len(others))
		for _, v := range others {
			skip[v] = true
		}
		for _, v := range some {
			if !skip[v] {
				skip[v], elements = true, append(elements, nftables.SetElement{Key: key(v)})
			}
		}
		return elements
	}
	if slices.Equal(old, next) {
		return
	}
	k.elements(k.conn.SetDeleteElements, set, onlyIn(old, next))
	k.elements(k.conn.SetAddElements, set, onlyIn(next, old))
}

func toRouted() rule {
	return append(isProtocol(unix.IPPROTO_TCP),
		ipField(word0, destination), transportField(word0+1, destinationPort, 2), &expr.Lookup{SourceRegister: reg, SetName: routedSet})
}

// proxying marks the proxy's packets for routed ports, and resets its other connections to members.
// nsrun's table would answer those by ICMP, which a connecting socket heeds only after a second.
func proxying(bridges []bridge, user uint32) chain {
	c := chain{"proxying", nftables.ChainTypeFilter, nftables.ChainHookOutput, network.ProxyPriority, nil}
	if user == 0 {
		return c
	}
	const translated = 1 << 5 // IPS_DST_NAT: a published port
	number, accept := binaryutil.NativeEndian.PutUint32, &expr.Verdict{Kind: expr.VerdictAccept}
	ofProxy := rule{&expr.Meta{Key: expr.MetaKeySKUID, Register: reg}, equals(number(user)...)}
	mark := rule{&expr.Immediate{Register: reg, Data: number(network.ProxyMark)}, &expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg}}
	c.rules = []rule{
		append(inState(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), accept),
		slices.Concat(ofProxy, hasFlags(flagSYN|flagRST, 0), toReset(source, destination, sourcePort, destinationPort), rule{tcpReset()}),
		slices.Concat(ofProxy, toRouted(), mark, rule{accept}),
	}
	direct := rule{&expr.Ct{Key: expr.CtKeySTATUS, Register: reg}, masked(number(translated)), equals(0, 0, 0, 0)}
	for _, b := range bridges {
		for _, block := range b.blocks {
			c.rules = append(c.rules, slices.Concat(ofProxy, within(destination, block), hasFlags(flagSYN, flagSYN), direct, rule{tcpReset()}))
		}
	}
	return c
}

// limitingGuests lets guests reach only the routed ports. Their proxies are refused, and try again.
// Other senders' packets are dropped: they may be a new member's, which will be sent again.
func limitingGuests(bridges []bridge) chain {
	accept := &expr.Verdict{Kind: expr.VerdictAccept}
	rules := []rule{append(inState(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED), accept), append(toRouted(), accept)}
	for _, b := range bridges {
		slice := net.CIDRMask(b.slice.Bits(), 32) // all machine subnets of a network have one size
		host := binary.BigEndian.AppendUint32(nil, ^binary.BigEndian.Uint32(slice))
		fromGuest := slices.Concat(onLink(expr.MetaKeyIIFNAME, network.Tunnel), onLink(expr.MetaKeyOIFNAME, linkOf(b.slice)),
			rule{ipField(reg, source), masked(slice), &expr.Lookup{SourceRegister: reg, SetName: guestSet}})
		// The routing policy has no route for a reset, unless this is an ingress machine.
		refuse := &expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}
		rules = append(rules,
			slices.Concat(fromGuest, rule{ipField(reg, source), masked(host), equals(0, 0, 0, 1), refuse}),
			slices.Concat(fromGuest, rule{&expr.Verdict{Kind: expr.VerdictDrop}}))
	}
	return chain{"guests", nftables.ChainTypeFilter, nftables.ChainHookForward, -140, rules}
}
