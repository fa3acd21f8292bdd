package closed

import (
	"errors"
	"fmt"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// rules are the closed ports of the whole machine.
type rules struct {
	areNeeded    bool // some unit closes a port, even if its container is still to come
	machinePorts []uint16
	bridgePorts  []bridgePort
}

// bridgePort is a port of a container. Its hardware address also covers its link-local IPv6 address.
type bridgePort struct {
	hardware string
	port     uint16
}

// filter is a table with one chain, whose rules drop the calls to the ports of a set.
type filter struct {
	chain    *nftables.Chain
	keyType  nftables.SetDatatype
	elements []nftables.SetElement
	matches  [][]expr.Any // of each rule; they end with the key in register 1
}

// Registers: 1 has 16 bytes, which begin with the 32-bit registers 8 to 10.
const (
	register  = 1
	thirdWord = 10
)

func is(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: data} }

// isCall holds for the first packet of a TCP connection. The answers to the machine's own calls pass.
func isCall() []expr.Any {
	const flagsAt = 13
	const syn = 0x02
	const ack = 0x10
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register},
		is(unix.IPPROTO_TCP),
		&expr.Payload{DestRegister: register, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1},
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 1, Mask: []byte{syn | ack}, Xor: []byte{0}},
		is(syn),
	}
}

func loadPort(into uint32) expr.Any {
	return &expr.Payload{DestRegister: into, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}
}

func newChain(family nftables.TableFamily, hook *nftables.ChainHook) *nftables.Chain {
	return &nftables.Chain{
		Name: "closed", Table: &nftables.Table{Name: network.ClosedTable, Family: family},
		Type: nftables.ChainTypeFilter, Hooknum: hook, Priority: nftables.ChainPriorityRaw,
	}
}

// ofMachine sees a packet before a published port is translated.
func (r rules) ofMachine() filter {
	const loopbackIndex = 1
	f := filter{chain: newChain(nftables.TableFamilyINet, nftables.ChainHookPrerouting), keyType: nftables.TypeInetService}
	fromOthers := append(isCall(),
		&expr.Meta{Key: expr.MetaKeyIIF, Register: register},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: register, Data: binaryutil.NativeEndian.PutUint32(loopbackIndex)},
		&expr.Fib{Register: register, ResultADDRTYPE: true, FlagDADDR: true},
		is(binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)...),
		loadPort(register),
	)
	f.matches = [][]expr.Any{fromOthers}
	for _, port := range r.machinePorts {
		f.elements = append(f.elements, nftables.SetElement{Key: binaryutil.BigEndian.PutUint16(port)})
	}
	return f
}

// onBridge sees the packets between two containers, which the machine does not route.
func (r rules) onBridge() filter {
	const hardwareBytes = 6 // a frame begins with its destination
	f := filter{chain: newChain(nftables.TableFamilyBridge, nftables.ChainHookForward)}
	f.keyType = nftables.MustConcatSetType(nftables.TypeEtherAddr, nftables.TypeInetService)
	loadHardware := &expr.Payload{DestRegister: register, Base: expr.PayloadBaseLLHeader, Len: hardwareBytes}
	loadAllPorts := &expr.Immediate{Register: thirdWord, Data: binaryutil.BigEndian.PutUint16(AllPorts)}
	f.matches = [][]expr.Any{
		append(isCall(), loadHardware, loadPort(thirdWord)),
		append(isCall(), loadHardware, loadAllPorts),
	}
	padding := []byte{0, 0}
	for _, at := range r.bridgePorts {
		if hardware, err := network.ParseHardware(at.hardware); err == nil { // no container runs with another
			key := slices.Concat(hardware, padding, binaryutil.BigEndian.PutUint16(at.port), padding)
			f.elements = append(f.elements, nftables.SetElement{Key: key})
		}
	}
	return f
}

// areInForce reports whether the kernel still has the rules.
func (r rules) areInForce() bool {
	var c nftables.Conn
	for _, f := range []filter{r.ofMachine(), r.onBridge()} {
		present, _ := c.GetRules(f.chain.Table, f.chain) // it may be missing
		if len(present) != min(len(f.elements), 1)*len(f.matches) {
			return false
		}
	}
	return true
}

func (r rules) apply() error {
	if err := errors.Join(r.ofMachine().apply(), r.onBridge().apply()); err != nil {
		return fmt.Errorf("write nftables table %s: %w", network.ClosedTable, err)
	}
	return nil
}

// apply replaces the table in one transaction.
func (f filter) apply() error {
	var c nftables.Conn
	table := f.chain.Table
	if _, err := c.ListTableOfFamily(table.Name, table.Family); err != nil && len(f.elements) == 0 {
		return nil // a kernel may lack the family
	}
	c.AddTable(table) // so that there is one to delete
	c.DelTable(table)
	if len(f.elements) == 0 {
		return c.Flush()
	}
	c.AddTable(table)
	c.AddChain(f.chain)
	set := &nftables.Set{Table: table, Name: "ports", KeyType: f.keyType}
	err := c.AddSet(set, nil)
	const atOnce = 500 // the length of a message's attribute has 16 bits
	for some := range slices.Chunk(f.elements, atOnce) {
		err = errors.Join(err, c.SetAddElements(set, some))
	}
	for _, matches := range f.matches {
		c.AddRule(&nftables.Rule{Table: table, Chain: f.chain, Exprs: append(matches,
			&expr.Lookup{SourceRegister: register, SetID: set.ID, SetName: set.Name},
			&expr.Verdict{Kind: expr.VerdictDrop},
		)})
	}
	return errors.Join(err, c.Flush())
}
