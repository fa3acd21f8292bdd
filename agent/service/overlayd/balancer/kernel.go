package balancer

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// The names of our tables, both of the family ip. The timeouts have their own, which is never
// replaced: deleting their object would take them from the open connections. Besides, a kernel
// may lack them.
const (
	Table        = network.OverlayTable
	timeoutTable = Table + "-timeouts"
)

const (
	// bufferBytes limits a transaction, which is one message, and its acknowledgements, which the
	// kernel queues before we can read any. Only what is queued takes memory.
	bufferBytes = 512 << 20
	// elementsMax keeps a list of elements within the 16 bits of its length; the library doesn't check.
	elementsMax = 500
	// resetFor is how long a connection's segments draw a reset, in case the first one was lost.
	resetFor = 15 * time.Minute
	// The seconds for which an idle connection is tracked. The kernel's default for a half-closed
	// one is 60, after which its answer would no longer be translated.
	idleSeconds, halfClosedSeconds = 5 * 24 * 3600, 3600
)

// kernel is a connection to nftables. It stays open, because closing one waits for the kernel to
// free what was deleted, which takes longer than the change.
type kernel struct {
	conn  *nftables.Conn
	port  uint32 // by which events name this connection as their cause
	table *nftables.Table
	err   error // of building the next transaction
}

func dial() (*kernel, error) {
	k := &kernel{table: &nftables.Table{Name: Table, Family: nftables.TableFamilyIPv4}}
	var err error
	k.conn, err = nftables.New(nftables.AsLasting(), nftables.WithSockOptions(func(c *netlink.Conn) error {
		raw, err := c.SyscallConn()
		if err != nil {
			return err
		}
		err = raw.Control(func(fd uintptr) {
			if at, err := unix.Getsockname(int(fd)); err == nil {
				k.port = at.(*unix.SockaddrNetlink).Pid
			}
		})
		return errors.Join(err, c.SetReadBuffer(bufferBytes), c.SetWriteBuffer(bufferBytes))
	}))
	return k, err
}

// commit sends the transaction. After an error the connection may have unread replies, and is of no further use.
func (k *kernel) commit() error {
	if k.err != nil {
		return k.err
	}
	err := k.conn.Flush()
	var all interface{ Unwrap() []error }
	for errors.As(err, &all) {
		err = all.Unwrap()[0] // thousands more may follow from the first
	}
	return err
}

func (k *kernel) note(err error) { k.err = errors.Join(k.err, err) }

func (k *kernel) dropTable(name string) {
	t := &nftables.Table{Name: name, Family: k.table.Family}
	k.conn.AddTable(t) // so that there is one to delete
	k.conn.DelTable(t)
}

// replaceTable begins an empty table in place of the one that is there.
func (k *kernel) replaceTable() {
	k.dropTable(Table)
	k.conn.AddTable(k.table)
	k.note(k.conn.AddSet(&nftables.Set{Table: k.table, Name: knownSet, KeyType: nftables.TypeIPAddr}, nil))
	k.note(k.conn.AddSet(&nftables.Set{
		Table: k.table, Name: resetSet, HasTimeout: true, Timeout: resetFor,
		KeyType: nftables.MustConcatSetType(nftables.TypeIPAddr, nftables.TypeIPAddr, nftables.TypeInetService, nftables.TypeInetService),
	}, nil))
}

// putChain adds a chain, or replaces its rules.
func (k *kernel) putChain(t *nftables.Table, c chain, isNew bool) {
	target := &nftables.Chain{Table: t, Name: c.name}
	if c.hook != nil {
		target.Type, target.Hooknum, target.Priority = c.kind, c.hook, &c.priority
	}
	if isNew {
		k.conn.AddChain(target)
	} else {
		k.conn.FlushChain(target)
	}
	for _, r := range c.rules {
		k.conn.AddRule(&nftables.Rule{Table: t, Chain: target, Exprs: r})
	}
}

// change adds a change to the transaction, in an order in which nothing refers to what is missing.
func (k *kernel) change(c change, next description, isNew bool) {
	for _, slice := range c.opened {
		k.note(k.conn.AddSet(&nftables.Set{Table: k.table, Name: linkOf(slice), IsMap: true, KeyType: nftables.TypeIPAddr, DataType: nftables.TypeVerdict}, nil))
	}
	for slice, gone := range bySlice(c.removed, false) {
		k.elements(k.conn.SetDeleteElements, linkOf(slice), gone)
	}
	for _, s := range c.removed {
		k.conn.DelChain(&nftables.Chain{Table: k.table, Name: s.chain()})
	}
	for _, s := range c.changed {
		k.putChain(k.table, roundRobin(s), false)
	}
	for _, s := range c.added {
		k.putChain(k.table, roundRobin(s), true)
	}
	for slice, added := range bySlice(c.added, true) {
		k.elements(k.conn.SetAddElements, linkOf(slice), added)
	}
	if c.bridges {
		for _, base := range frame(next.bridges) {
			k.putChain(k.table, base, isNew)
		}
	}
	for _, slice := range c.closed {
		k.conn.DelSet(&nftables.Set{Table: k.table, Name: linkOf(slice)})
	}
}

func bySlice(services []name, withVerdict bool) map[netip.Prefix][]nftables.SetElement {
	all := map[netip.Prefix][]nftables.SetElement{}
	for _, s := range services {
		e := nftables.SetElement{Key: s.address.AsSlice()}
		if withVerdict {
			e.VerdictData = &expr.Verdict{Kind: expr.VerdictGoto, Chain: s.chain()}
		}
		all[s.slice] = append(all[s.slice], e)
	}
	return all
}

func (k *kernel) elements(do func(*nftables.Set, []nftables.SetElement) error, set string, all []nftables.SetElement) {
	for some := range slices.Chunk(all, elementsMax) {
		k.note(do(&nftables.Set{Table: k.table, Name: set}, some))
	}
}

func keys(all addresses) (elements []nftables.SetElement) {
	for _, a := range all.sorted() {
		elements = append(elements, nftables.SetElement{Key: a.AsSlice()})
	}
	return elements
}

func (k *kernel) addResets(ends []tuple) {
	var elements []nftables.SetElement
	for _, t := range ends {
		key := append(t.from.Addr().AsSlice(), t.to.Addr().AsSlice()...)
		for _, port := range []uint16{t.from.Port(), t.to.Port()} {
			key = append(binary.BigEndian.AppendUint16(key, port), 0, 0)
		}
		elements = append(elements, nftables.SetElement{Key: key})
	}
	k.elements(k.conn.SetAddElements, resetSet, elements)
}

// readKnown returns what an earlier process has left in knownSet, if anything.
//
// The usual error is that there is no table. Any other also fails the transaction that follows, which is reported.
func readKnown() addresses {
	known := addresses{}
	c := &nftables.Conn{} // with a socket of its own, which an error leaves behind
	elements, _ := c.GetSetElements(&nftables.Set{Table: &nftables.Table{Name: Table, Family: nftables.TableFamilyIPv4}, Name: knownSet})
	for _, e := range elements {
		if a, ok := netip.AddrFromSlice(e.Key); ok && a.Is4() {
			known[a] = true
		}
	}
	return known
}

func (k *kernel) putTimeouts(bridges []bridge) {
	const object = "connections"
	t := k.conn.AddTable(&nftables.Table{Name: timeoutTable, Family: k.table.Family})
	k.conn.AddObj(&nftables.NamedObj{Table: t, Name: object, Type: nftables.ObjTypeCtTimeout, Obj: &expr.CtTimeout{
		L3Proto: unix.NFPROTO_IPV4, L4Proto: unix.IPPROTO_TCP,
		Policy: expr.CtStatePolicyTimeout{expr.CtStateTCPESTABLISHED: idleSeconds, expr.CtStateTCPCLOSEWAIT: halfClosedSeconds},
	}})
	c := timing(bridges, object)
	k.putChain(t, chain{c.name, c.kind, c.hook, c.priority, nil}, true)
	k.putChain(t, c, false)
}
