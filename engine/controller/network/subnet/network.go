package subnet

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// Prefix lengths.
const (
	firstBlockBits = 21 // of a network's first block from the range; further ones double
	blockBitsMin   = 16 // up to this size
	rangePieceBits = 24
	subnetBitsMin  = 8
	subnetBitsMax  = 25 // eight pieces of 16 addresses
	rangeBitsMax   = 20 // two networks
)

// DefaultRange is where blocks come from unless OverlayRange= says otherwise.
func DefaultRange() netip.Prefix { return netip.MustParsePrefix("10.48.0.0/12") }

// ParseRange reads a value of OverlayRange=.
func ParseRange(text string) (netip.Prefix, error) {
	p, err := parse(text, rangeBitsMax, DefaultRange().String())
	if err != nil {
		return netip.Prefix{}, err
	}
	for _, private := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"} {
		if contains(netip.MustParsePrefix(private), p) {
			return p, nil
		}
	}
	return netip.Prefix{}, fmt.Errorf("%s is not private; choose a part of 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16 or 100.64.0.0/10", p)
}

func parse(text string, bitsMax int, example string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	switch {
	case err != nil || !p.Addr().Is4():
		return p, fmt.Errorf("%q is not an IPv4 network; write one such as %s", text, example)
	case p.Bits() < subnetBitsMin || p.Bits() > bitsMax:
		return p, fmt.Errorf("%s has an unsupported size; use a prefix length from /%d to /%d", p, subnetBitsMin, bitsMax)
	case p != p.Masked():
		return p, fmt.Errorf("%s is not the start of its network; write %s", p, p.Masked())
	case !isBlock(p):
		return p, fmt.Errorf("%s is reserved for special use; write one such as %s", p, example)
	}
	return p, nil
}

func isBlock(p netip.Prefix) bool {
	if !p.Addr().Is4() || p != p.Masked() || p.Bits() < subnetBitsMin || p.Bits() > subnetBitsMax {
		return false
	}
	first := p.Addr().As4()[0]
	return p.Addr().IsGlobalUnicast() && first > 0 && first < 224
}

// pieceBitsOf is the length of a block's pieces, of which it has eight or more.
func pieceBitsOf(block netip.Prefix) int { return max(rangePieceBits, block.Bits()+3) }

// Network is the addresses that a network has.
type Network struct {
	Blocks         []netip.Prefix
	PieceBits      int
	Pools          []netip.Prefix
	Range          netip.Prefix // which further blocks come from; zero with Subnet=
	MachineSubnets map[registry.MachineID]netip.Prefix
	Addresses      map[string]netip.Addr // service addresses, by name

	Problem, Full, Note string            // as in [registry.Network]
	Shortage            registry.Shortage // the cause of Full
}

// draft is a network that is being built. Its methods refuse what is malformed, outside the
// network or taken, so no input leads to an address with two owners.
type draft struct {
	Network
	pieces map[netip.Prefix]bool // that can't be given
	pools  map[netip.Prefix]bool
	taken  map[netip.Addr]bool // service addresses that can't be given
	others map[netip.Addr]bool // the same, from Demand.Taken
}

func newDraft(pieceBits int, from netip.Prefix) *draft {
	return &draft{
		Network: Network{PieceBits: pieceBits, Range: from, MachineSubnets: map[registry.MachineID]netip.Prefix{}, Addresses: map[string]netip.Addr{}},
		pieces:  map[netip.Prefix]bool{}, pools: map[netip.Prefix]bool{}, taken: map[netip.Addr]bool{},
	}
}

func (d *draft) addBlock(p netip.Prefix) bool {
	fits := d.PieceBits == pieceBitsOf(p) || d.PieceBits == rangePieceBits && p.Bits() <= rangePieceBits
	if !isBlock(p) || !fits || slices.ContainsFunc(d.Blocks, p.Overlaps) {
		return false
	}
	d.Blocks = append(d.Blocks, p)
	return true
}

func (d *draft) isPiece(p netip.Prefix) bool {
	return p.Bits() == d.PieceBits && p == p.Masked() && slices.ContainsFunc(d.Blocks, func(b netip.Prefix) bool { return contains(b, p) })
}

func (d *draft) takePiece(p netip.Prefix) bool {
	if d.pieces[p] || !d.isPiece(p) {
		return false
	}
	d.pieces[p] = true
	return true
}

func (d *draft) addPool(p netip.Prefix) {
	if d.takePiece(p) {
		d.Pools, d.pools[p] = append(d.Pools, p), true
	}
}

// addSubnet leaves a machine that has a machine subnet as it is.
func (d *draft) addSubnet(m registry.MachineID, p netip.Prefix) {
	if _, has := d.MachineSubnets[m]; !has && d.takePiece(p) {
		d.MachineSubnets[m] = p
	}
}

// addAddress leaves a name that has an address as it is.
func (d *draft) addAddress(name string, a netip.Addr) bool {
	pool := netip.PrefixFrom(a, d.PieceBits).Masked()
	if _, has := d.Addresses[name]; has || d.taken[a] || d.others[a] || !d.pools[pool] || a == pool.Addr() || !pool.Contains(a.Next()) {
		return false
	}
	d.Addresses[name], d.taken[a] = a, true
	return true
}

// addAll adds the pools, machine subnets and service addresses of n that still fit.
func (d *draft) addAll(n Network) {
	for _, p := range n.Pools {
		d.addPool(p)
	}
	for _, m := range sortedKeys(n.MachineSubnets) {
		d.addSubnet(m, n.MachineSubnets[m])
	}
	for _, name := range sortedKeys(n.Addresses) {
		d.addAddress(name, n.Addresses[name])
	}
}

func (d *draft) pieceCount() (n int) {
	for _, b := range d.Blocks {
		n += parts(b, d.PieceBits)
	}
	return n
}

// freePiece returns a piece that can be given to owner; zero: there is none.
func (d *draft) freePiece(owner string) netip.Prefix {
	count := d.pieceCount()
	if len(d.pieces) >= count {
		return netip.Prefix{}
	}
	for i := hash(owner); ; i++ {
		if p := d.piece(i % count); !d.pieces[p] {
			return p
		}
	}
}

func (d *draft) piece(i int) netip.Prefix {
	blocks := d.Blocks
	for ; i >= parts(blocks[0], d.PieceBits); blocks = blocks[1:] {
		i -= parts(blocks[0], d.PieceBits)
	}
	return part(blocks[0], d.PieceBits, i)
}

// poolSize is the number of service addresses in a pool: all but its first and last address.
func (d *draft) poolSize() int { return 1<<(32-d.PieceBits) - 2 }

func (d *draft) freeAddresses() int { return len(d.Pools)*d.poolSize() - len(d.taken) - len(d.others) }

// giveAddress gives a service address to a name without one. One must be free.
func (d *draft) giveAddress(name string) {
	size := d.poolSize()
	for i := hash(name); ; i++ {
		if d.addAddress(name, part(d.Pools[i/size%len(d.Pools)], 32, 1+i%size).Addr()) {
			return
		}
	}
}
