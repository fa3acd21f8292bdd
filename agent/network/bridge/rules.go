package bridge

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// seal is the name of an empty chain by which a table says which ruleset it is:
// a start that finds it has nothing to do. text is the table as nft(8) reads it.
func seal(text string) string {
	sum := sha256.Sum256([]byte(text))
	return fmt.Sprintf("%s%x", sealPrefix, sum[:8])
}

const sealPrefix = "seal-"

func table() *nftables.Table {
	return &nftables.Table{Name: network.Table, Family: nftables.TableFamilyIPv4}
}

// objects are what rules refer to.
type objects struct {
	ports, addresses, router, open *nftables.Set
	firewalled, machines           *nftables.Set
}

// dialForTable connects to nftables with room for a whole table. A transaction is one message, and
// the kernel queues an answer for each of its rules before we can read any: the usual buffers
// overflow with about ten networks. Only what is queued takes memory.
func dialForTable() (*nftables.Conn, error) {
	return nftables.New(nftables.AsLasting(), nftables.WithSockOptions(enlargeBuffers))
}

func enlargeBuffers(c *netlink.Conn) error {
	const bufferBytes = 256 << 20
	return errors.Join(c.SetReadBuffer(bufferBytes), c.SetWriteBuffer(bufferBytes))
}

// apply puts the table into the kernel in place of the one that is there, in one
// transaction. With again it does so even if the same rules are there: they forget what they
// have learned of the machine.
func apply(r network.Ruleset, again bool) error {
	c, err := dialForTable()
	if err != nil {
		return err
	}
	defer c.CloseLasting()
	t := table()
	name := seal(r.String())
	if found, err := c.ListChain(t, name); err == nil && found != nil && !again {
		return nil
	}
	c.AddTable(t) // so that there is one to delete
	c.DelTable(t)
	c.AddTable(t)
	var o objects
	o.ports, err = addMap(c, t, "ports", r.Targets, func(n network.Target) bool { return n.Address == 0 }, nftables.TypeInetProto, nftables.TypeInetService)
	if err != nil {
		return err
	}
	o.addresses, err = addMap(c, t, "addresses", r.Targets, func(n network.Target) bool { return n.Address != 0 }, nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService)
	if err != nil {
		return err
	}
	if r.Others == network.AskForOthers {
		o.router = &nftables.Set{Table: t, Name: "router", KeyType: nftables.TypeEtherType, Dynamic: true, Size: 1}
		if err := c.AddSet(o.router, nil); err != nil {
			return err
		}
	}
	if len(r.Overlays()) > 0 {
		if o.open, err = addOpenPorts(c, t, r.Open); err != nil {
			return err
		}
	}
	if err := o.addFirewalled(c, t, r); err != nil {
		return err
	}
	addChains(c, t, r.Chains(), o)
	c.AddChain(&nftables.Chain{Name: name, Table: t})
	return c.Flush()
}

func addChains(c *nftables.Conn, t *nftables.Table, chains []network.Chain, o objects) {
	for _, chain := range chains {
		added := c.AddChain(&nftables.Chain{
			Name: chain.Name, Table: t, Type: nftables.ChainType(chain.Type),
			Hooknum: hook(chain.Hook), Priority: nftables.ChainPriorityRef(nftables.ChainPriority(chain.Priority)),
		})
		for _, rule := range chain.Rules {
			var exprs []expr.Any
			for _, m := range rule.If {
				exprs = append(exprs, match(m, o)...)
			}
			c.AddRule(&nftables.Rule{Table: t, Chain: added, Exprs: append(exprs, verdict(rule.Do, o)...)})
		}
	}
}

// remove removes the table; one that isn't there is not an error.
func remove() error {
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return err
	}
	defer c.CloseLasting()
	c.DelTable(table())
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

// hasTable says whether the table is there. If nftables fails, installing the table reports it.
func hasTable() bool {
	c, err := nftables.New()
	if err != nil {
		return false
	}
	t, err := c.ListTableOfFamily(network.Table, nftables.TableFamilyIPv4)
	return err == nil && t != nil
}

func hook(name string) *nftables.ChainHook {
	switch name {
	case "prerouting":
		return nftables.ChainHookPrerouting
	case "input":
		return nftables.ChainHookInput
	case "forward":
		return nftables.ChainHookForward
	case "output":
		return nftables.ChainHookOutput
	case "postrouting":
		return nftables.ChainHookPostrouting
	}
	panic("a hook that no rule has: " + name)
}

func addMap(c *nftables.Conn, t *nftables.Table, name string, targets []network.Target, in func(network.Target) bool, key ...nftables.SetDatatype) (*nftables.Set, error) {
	m := &nftables.Set{
		Table: t, Name: name, IsMap: true,
		KeyType:  nftables.MustConcatSetType(key...),
		DataType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetService),
	}
	var elements []nftables.SetElement
	for _, n := range targets {
		if !in(n) {
			continue
		}
		e := nftables.SetElement{Val: append(n.To.Bytes(), port(n.ToPort)...)}
		if n.Address != 0 {
			e.Key = n.Address.Bytes()
		}
		e.Key = append(append(e.Key, protocol(n.Protocol), 0, 0, 0), port(n.Port)...)
		elements = append(elements, e)
	}
	return m, addSet(c, m, elements)
}

func addOpenPorts(c *nftables.Conn, t *nftables.Table, ports []network.OpenPort) (*nftables.Set, error) {
	set := &nftables.Set{
		Table: t, Name: "open",
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeInetProto, nftables.TypeInetService),
	}
	var elements []nftables.SetElement
	for _, p := range ports {
		elements = append(elements, nftables.SetElement{Key: slices.Concat(p.Address.Bytes(), []byte{protocol(p.Protocol), 0, 0, 0}, port(p.Port))})
	}
	return set, addSet(c, set, elements)
}

// addSet adds a set and its elements. No set has the flag Concatenation, which only ranges need: nft
// leaves it out, and a saved ruleset would then not load over our table.
func addSet(c *nftables.Conn, m *nftables.Set, elements []nftables.SetElement) error {
	// In one message to the kernel the length of what is nested is written in 16
	// bits; the library doesn't check that.
	if err := c.AddSet(m, nil); err != nil {
		return err
	}
	const atOnce = 500
	for some := range slices.Chunk(elements, atOnce) {
		if err := c.SetAddElements(m, some); err != nil {
			return err
		}
	}
	return nil
}

// port is a port in a register of 32 bits.
func port(n uint16) []byte { return append(binary.BigEndian.AppendUint16(nil, n), 0, 0) }

func protocol(name string) byte {
	if name == "udp" {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// Registers: 1 has 16 bytes, which are the 32-bit registers 8 to 11 as well.
const (
	reg   = 1
	word0 = 8
	word1 = 9
)

// Offsets in the headers of IPv4 and IPv6.
const (
	source       = 12
	destination  = 16
	source6      = 8
	destination6 = 24
)

func match(m network.Match, o objects) []expr.Any {
	switch m {
	case network.ToMachine:
		return []expr.Any{
			&expr.Fib{Register: reg, ResultADDRTYPE: true, FlagDADDR: true},
			&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)},
		}
	case network.ToNamesNear:
		return is(destination, network.NamesNear)
	case network.ToNamesOfSets:
		return is(destination, network.NamesOfSets)
	case network.ToNamesFar:
		return is(destination, network.NamesFar)
	case network.Established:
		return tracked(expr.CtKeySTATE, expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)
	case network.Untracked:
		return tracked(expr.CtKeySTATE, expr.CtStateBitUNTRACKED)
	case network.Published:
		const ipsDstNAT = 1 << 5 // IPS_DST_NAT
		return tracked(expr.CtKeySTATUS, ipsDstNAT)
	case network.Unmarked:
		return hasMark(0)
	case network.Marked:
		return hasMark(network.Mark)
	case network.OfProxy:
		return hasMark(network.ProxyMark)
	case network.IsICMP:
		return isProtocol(unix.IPPROTO_ICMP)
	case network.IsRedirect:
		const redirect = 5
		return append(isProtocol(unix.IPPROTO_ICMP),
			&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Len: 1},
			&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: []byte{redirect}},
		)
	case network.ToProbePort:
		return append(isProtocol(unix.IPPROTO_UDP),
			&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: port(network.ProbePort)[:2]},
		)
	case network.ToOpenPort:
		return []expr.Any{
			&expr.Payload{DestRegister: word0, Base: expr.PayloadBaseNetworkHeader, Offset: destination, Len: 4},
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: word1},
			&expr.Payload{DestRegister: word1 + 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Lookup{SourceRegister: reg, SetID: o.open.ID, SetName: o.open.Name},
		}
	case network.IsNew:
		return tracked(expr.CtKeySTATE, expr.CtStateBitNEW)
	case network.ToFirewalled:
		return []expr.Any{
			&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: word0},
			&expr.Payload{DestRegister: word1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
			&expr.Lookup{SourceRegister: reg, SetID: o.firewalled.ID, SetName: o.firewalled.Name},
		}
	case network.NotFromCluster:
		return []expr.Any{
			&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: source, Len: 4},
			&expr.Lookup{SourceRegister: reg, SetID: o.machines.ID, SetName: o.machines.Name, Invert: true},
		}
	case network.IsRouter:
		return []expr.Any{
			&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: reg},
			&expr.Lookup{SourceRegister: reg, SetID: o.router.ID, SetName: o.router.Name},
		}
	}
	return comparison(m)
}

func isProtocol(number byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: reg}, &expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: []byte{number}}}
}

// comparison is a condition such as iifname "eth0", ip saddr != 10.86.0.0/16 or ip saddr & 0.0.0.1 == 0.0.0.0.
func comparison(m network.Match) []expr.Any {
	words, op := strings.Fields(string(m)), expr.CmpOpEq
	if len(words) > 2 && words[len(words)-2] == "!=" {
		op = expr.CmpOpNeq
	}
	value := strings.Trim(words[len(words)-1], `"`)
	switch words[0] {
	case "iifname":
		return link(expr.MetaKeyIIFNAME, op, value)
	case "oifname":
		return link(expr.MetaKeyOIFNAME, op, value)
	case "ip6":
		if p, err := netip.ParsePrefix(value); err == nil {
			return within(map[string]uint32{"saddr": source6, "daddr": destination6}[words[1]], op, p.Masked().Addr().AsSlice(), p.Bits())
		}
	case "ip":
		offset := map[string]uint32{"saddr": source, "daddr": destination}[words[1]]
		if p, err := network.ParsePrefix(value); err == nil && offset > 0 {
			return within(offset, op, p.Base.Bytes(), p.Bits)
		}
		a, err := network.ParseAddress(value)
		if err != nil || offset == 0 {
			break
		}
		if words[2] == "&" {
			if mask, err := network.ParseAddress(words[3]); err == nil {
				return masked(offset, op, a.Bytes(), mask.Bytes())
			}
		} else if op == expr.CmpOpEq {
			return is(offset, a)
		}
	}
	panic("a condition of no rule: " + string(m))
}

func link(key expr.MetaKey, op expr.CmpOp, is string) []expr.Any {
	name := make([]byte, unix.IFNAMSIZ)
	copy(name, is)
	return []expr.Any{&expr.Meta{Key: key, Register: reg}, &expr.Cmp{Op: op, Register: reg, Data: name}}
}

// within compares the first bits of the address at offset with those of base, for IPv4 or IPv6.
func within(offset uint32, op expr.CmpOp, base []byte, bits int) []expr.Any {
	return masked(offset, op, base, net.CIDRMask(bits, 8*len(base)))
}

// masked is within for any bits.
func masked(offset uint32, op expr.CmpOp, base, mask []byte) []expr.Any {
	size := uint32(len(base))
	return []expr.Any{
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size},
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: size, Mask: mask, Xor: make([]byte, size)},
		&expr.Cmp{Op: op, Register: reg, Data: base},
	}
}

func is(offset uint32, a network.Address) []expr.Any {
	return []expr.Any{
		&expr.Payload{DestRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: 4},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: a.Bytes()},
	}
}

func tracked(key expr.CtKey, bits uint32) []expr.Any {
	return []expr.Any{
		&expr.Ct{Key: key, Register: reg},
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(bits), Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: reg, Data: make([]byte, 4)},
	}
}

func hasMark(mark uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyMARK, Register: reg},
		&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: binaryutil.NativeEndian.PutUint32(mark)},
	}
}

func setMark(mark uint32) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: reg, Data: binaryutil.NativeEndian.PutUint32(mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg},
	}
}

func verdict(v network.Verdict, o objects) []expr.Any {
	switch v {
	case network.Accept:
		return []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	case network.Drop:
		return []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	case network.Reject:
		const portUnreachable = 3
		return []expr.Any{&expr.Reject{Type: unix.NFT_REJECT_ICMP_UNREACH, Code: portUnreachable}}
	case network.Return:
		return []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}
	case network.Masquerade:
		return []expr.Any{&expr.Masq{}}
	case network.SetMark:
		return setMark(network.Mark)
	case network.ClearMark:
		return setMark(0)
	case network.ToTarget:
		return translate(o.ports, word0, nil)
	case network.ToTargetAt:
		return translate(o.addresses, word1, []expr.Any{
			&expr.Payload{DestRegister: word0, Base: expr.PayloadBaseNetworkHeader, Offset: destination, Len: 4},
		})
	case network.AskByCopy:
		const checksum, pseudoHeader = 10, 1
		return []expr.Any{
			&expr.Immediate{Register: reg, Data: network.Asker.Bytes()},
			&expr.Payload{
				OperationType: expr.PayloadWrite, SourceRegister: reg, Base: expr.PayloadBaseNetworkHeader, Offset: source, Len: 4,
				CsumType: expr.CsumTypeInet, CsumOffset: checksum, CsumFlags: pseudoHeader,
			},
			&expr.Immediate{Register: reg, Data: network.Asked.Bytes()},
			&expr.Dup{RegAddr: reg},
		}
	case network.AdmitByCopy:
		return []expr.Any{&expr.Immediate{Register: reg, Data: network.AdmitHop.Bytes()}, &expr.Dup{RegAddr: reg}}
	case network.NoteRouter:
		return []expr.Any{
			&expr.Meta{Key: expr.MetaKeyPROTOCOL, Register: reg},
			&expr.Dynset{SrcRegKey: reg, SetID: o.router.ID, SetName: o.router.Name, Operation: unix.NFT_DYNSET_OP_UPDATE},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}
	}
	panic("a verdict of no rule: " + string(v))
}

// translate looks a packet's protocol and port up, after what is loaded before
// them, and sends it to what is found.
func translate(m *nftables.Set, at uint32, before []expr.Any) []expr.Any {
	return append(before,
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: at},
		&expr.Payload{DestRegister: at + 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Lookup{SourceRegister: reg, DestRegister: reg, IsDestRegSet: true, SetID: m.ID, SetName: m.Name},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: reg, RegProtoMin: word1},
	)
}
