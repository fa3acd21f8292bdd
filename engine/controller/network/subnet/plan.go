package subnet

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/hostroutes"
	"github.com/clusterd/clusterd/unit"
)

// Cluster is what lies outside one network.
type Cluster struct {
	Range    netip.Prefix
	Given    *Space // the blocks in networks' records, by network
	Held     *Space // the blocks that machines hold from before a restore and that are not adopted yet, by network
	Machines *Space // machines' own addresses, by machine
	Routes   Space  // where machines have routes to, by machine
	// Fallbacks are the ranges for new networks when routes leave no room in Range.
	Fallbacks []netip.Prefix
	// Hostname is what texts call a machine.
	Hostname func(registry.MachineID) string
	// Restored says that the registry may lack blocks that are in use.
	Restored bool
	// Awaited says, with the fix, which machines have not reported what they hold since the restore;
	// empty: all have. Any block or piece may be theirs, so none is given unless a machine holds it.
	Awaited string
}

// Demand is who needs a network.
type Demand struct {
	Name     unit.Network
	Overlay  *unit.Overlay // nil: its unit is gone, or is no overlay network
	Machines map[registry.MachineID]Machine
	Names    map[string]bool
	// Registered is how many machines the cluster has. Only guests depend on it.
	Registered int
	// Taken are the service addresses of names that are left out, both here and in the network
	// that is planned. The plan is valid only if it keeps the pools.
	Taken map[netip.Addr]bool
}

// Machine is a machine's part in a network. The zero value has none, and loses its slice.
type Machine struct {
	Wants   bool  // it is to get a machine subnet
	Guest   bool  // it is to get a machine subnet if one is spare; see giveSpare
	Keeps   bool  // if it has a machine subnet, it may be using it
	Late    bool  // a restore has waited for it, so it gets the machine subnet that it holds
	Refuses bool  // it says that it can't use the blocks
	Holds   Claim // what it says that it uses
}

// Plan returns what a network should have. A machine subnet or service address that it frees is not given
// again in the same plan. A network without blocks and without a problem needs no records.
func (c Cluster) Plan(has Network, want Demand) Network {
	d := newDraft(has.PieceBits, has.Range)
	for _, b := range has.Blocks {
		d.addBlock(b)
	}
	d.others = want.Taken
	d.addAll(has)
	freed := d.free(want)
	if want.Overlay == nil {
		if len(d.MachineSubnets) == 0 {
			return Network{}
		}
		d.Note = fmt.Sprintf("no unit defines it as an overlay network; its addresses stay reserved while %s them", c.holders(d))
		return d.Network
	}
	if why := c.outdated(d, want); why != "" && d.inUse(want) {
		fix := "to change them, " + hostroutes.Renumber
		if _, err := c.layOut(want); err != nil && want.Overlay.Subnet != "" {
			why, fix = "Subnet= can't be used", err.Error()
		}
		d.Note = fmt.Sprintf("%s; it keeps its addresses while %s them; %s", why, c.holders(d), fix)
	} else if why != "" {
		next, err := c.layOut(want)
		if err != nil {
			return Network{Problem: err.Error()}
		}
		d, freed = next, 0
	}
	c.giveSubnets(d, want)
	unserved := c.giveAddresses(d, want)
	c.giveSpare(d, want)
	if c.Awaited != "" {
		d.Full = c.Awaited
		d.Shortage = registry.Shortage_SHORTAGE_REPORTS
	} else if freed == 0 { // otherwise the next plan has room
		d.Full, d.Shortage = c.full(d, want.Name, unserved)
	} else if len(d.pieces) >= d.pieceCount() {
		d.Full = has.Full
		d.Shortage = has.Shortage
	}
	return d.Network
}

// free takes away what nobody needs, and returns how much that was.
func (d *draft) free(want Demand) int {
	before := len(d.MachineSubnets) + len(d.Addresses)
	maps.DeleteFunc(d.MachineSubnets, func(id registry.MachineID, _ netip.Prefix) bool {
		return !want.Machines[id].Wants && !want.Machines[id].Keeps && !want.Machines[id].Guest
	})
	if want.Overlay != nil {
		maps.DeleteFunc(d.Addresses, func(name string, _ netip.Addr) bool { return !want.Names[name] })
	}
	return before - len(d.MachineSubnets) - len(d.Addresses)
}

func (d *draft) inUse(want Demand) bool {
	for id := range d.MachineSubnets {
		if !want.Machines[id].Refuses {
			return true
		}
	}
	return false
}

// holders is the subject and verb of a sentence about the machines with slices.
func (c Cluster) holders(d *draft) string {
	first := c.Hostname(slices.Min(slices.Collect(maps.Keys(d.MachineSubnets))))
	if len(d.MachineSubnets) == 1 {
		return first + " holds"
	}
	return fmt.Sprintf("%s and %d more hold", first, len(d.MachineSubnets)-1)
}

// outdated says why a network needs other blocks; empty: it doesn't. If its blocks suit a changed
// Subnet= or range, it makes that change.
func (c Cluster) outdated(d *draft, want Demand) string {
	switch subnet, _ := netip.ParsePrefix(want.Overlay.Subnet); {
	case len(d.Blocks) == 0:
		return "it has no addresses"
	case want.Overlay.Subnet == "":
		from := c.rangeOf(d.Blocks...)
		if d.PieceBits != rangePieceBits || !from.IsValid() {
			return fmt.Sprintf("the range %s is not in effect yet", c.Range)
		}
		d.Range = from
	case len(d.Blocks) > 1 || d.Blocks[0] != subnet || d.PieceBits != pieceBitsOf(subnet):
		return fmt.Sprintf("Subnet=%s is not in effect yet", want.Overlay.Subnet)
	default:
		d.Range = netip.Prefix{}
	}
	for _, b := range d.Blocks {
		if id, address := c.Machines.Overlap(b, ""); id != "" {
			return fmt.Sprintf("%s contains %s, the address of %s", b, address.Addr(), c.Hostname(registry.MachineID(id)))
		}
	}
	return c.avoidableRoute(d, want.Name)
}

// layOut starts a network with its first block and pool.
func (c Cluster) layOut(want Demand) (*draft, error) {
	if c.Awaited != "" {
		return nil, errors.New(c.Awaited)
	}
	d := newDraft(rangePieceBits, cmp.Or(c.rangeBesideRoutes(want.Name), c.Range))
	if want.Overlay.Subnet != "" {
		block, err := c.checkSubnet(want)
		if err != nil {
			return nil, err
		}
		d = newDraft(pieceBitsOf(block), netip.Prefix{})
		d.addBlock(block)
	} else if !d.addBlock(c.nextBlock(d, want.Name)) {
		return nil, fmt.Errorf("the range %s has no space for another network; %s, or set Subnet= in %s", c.Range, widenRange, want.Name)
	}
	d.addPool(d.piece(0))
	return d, nil
}

const widenRange = "destroy an unused overlay network, widen OverlayRange= on all control machines"

func (c Cluster) checkSubnet(want Demand) (netip.Prefix, error) {
	p, err := parse(want.Overlay.Subnet, subnetBitsMax, "10.200.0.0/20")
	if err != nil {
		return p, fmt.Errorf("Subnet=%w", err)
	}
	const fix = "choose another subnet, or leave Subnet= out"
	if other, block := c.Given.Overlap(p, string(want.Name)); other != "" {
		return p, fmt.Errorf("Subnet=%s overlaps %s of %s; %s", p, block, other, fix)
	}
	if other, block := c.Held.Overlap(p, string(want.Name)); other != "" {
		return p, fmt.Errorf("Subnet=%s overlaps %s of %s, which a machine still has from before the restore; %s", p, block, other, fix)
	}
	if id, address := c.Machines.Overlap(p, ""); id != "" {
		return p, fmt.Errorf("Subnet=%s contains %s, the address of %s; %s", p, address.Addr(), c.Hostname(registry.MachineID(id)), fix)
	}
	return p, nil
}

// freeBlock returns a free block of the range; zero: there is none. A network that grows takes a
// smaller block if the range has none of twice its largest.
func (c Cluster) freeBlock(d *draft, name unit.Network, avoid *Space) netip.Prefix {
	var own Space
	own.Set(string(name), d.Blocks...)
	spaces := []*Space{c.Given, c.Held, c.Machines, &own, avoid}
	if !isBlock(d.Range) || slices.ContainsFunc(spaces, func(s *Space) bool { return s.covers(d.Range) }) {
		return netip.Prefix{}
	}
	bitsMax := rangePieceBits
	if len(d.Blocks) == 0 {
		bitsMax = firstBlockBits
	}
	for bits := d.nextBlockBits(); bits <= bitsMax; bits++ {
		if p, ok := findFree(d.Range, bits, uint32(hash(string(name))), spaces); ok {
			return p
		}
	}
	return netip.Prefix{}
}

func (d *draft) nextBlockBits() int {
	bits := firstBlockBits
	for _, b := range d.Blocks {
		bits = min(bits, b.Bits()-1)
	}
	return max(bits, blockBitsMin)
}

// makeRoom adds a block if no piece is free. It reports whether one can be given then.
func (c Cluster) makeRoom(d *draft, name unit.Network) bool {
	return c.Awaited == "" && (len(d.pieces) < d.pieceCount() || d.addBlock(c.nextBlock(d, name)))
}

// giveSubnets gives a machine the machine subnet that it holds, if that is free, and otherwise a new one.
// A machine that has no part in the network gets nothing, but nobody else gets what it holds.
func (c Cluster) giveSubnets(d *draft, want Demand) {
	ids := sortedKeys(want.Machines)
	for _, id := range ids {
		m := want.Machines[id]
		_, has := d.MachineSubnets[id]
		if (m.Wants || m.Guest || m.Late) && !has {
			c.adoptBlock(d, want.Name, m.Holds)
		}
		if (m.Wants || m.Guest || m.Late || has) && d.takePiece(m.Holds.MachineSubnet) {
			d.MachineSubnets[id] = m.Holds.MachineSubnet
		}
	}
	for _, id := range ids {
		d.takePiece(want.Machines[id].Holds.MachineSubnet)
	}
	for _, id := range ids {
		if _, has := d.MachineSubnets[id]; !has && want.Machines[id].Wants {
			if !c.makeRoom(d, want.Name) {
				return
			}
			d.addSubnet(id, d.freePiece(string(id)))
		}
	}
}

// giveAddresses returns the names for which no address is left.
func (c Cluster) giveAddresses(d *draft, want Demand) (unserved []string) {
	for name := range want.Names {
		if _, has := d.Addresses[name]; !has {
			unserved = append(unserved, name)
		}
	}
	slices.Sort(unserved)
	for d.freeAddresses() < len(unserved) && c.makeRoom(d, want.Name) {
		d.addPool(d.freePiece(string(want.Name)))
	}
	for ; len(unserved) > 0 && d.freeAddresses() > 0; unserved = unserved[1:] {
		d.giveAddress(unserved[0])
	}
	return unserved
}

// full says why no further machine gets a machine subnet; empty: one would.
func (c Cluster) full(d *draft, name unit.Network, unserved []string) (string, registry.Shortage) {
	if len(d.pieces) < d.pieceCount() || c.nextBlock(d, name).IsValid() {
		return "", registry.Shortage_SHORTAGE_UNSPECIFIED
	}
	lacks := "no subnet for another machine"
	shortage := registry.Shortage_SHORTAGE_SLICES
	if len(unserved) > 0 {
		lacks += ", and no service address for " + unserved[0]
		shortage = registry.Shortage_SHORTAGE_ADDRESSES
	}
	if d.Range.IsValid() {
		return fmt.Sprintf("the range %s has %s; %s, or run its members on fewer machines", d.Range, lacks, widenRange), shortage
	}
	return fmt.Sprintf("Subnet=%s has %s; choose a larger subnet, or leave Subnet= out", d.Blocks[0], lacks), shortage
}

// Tight says that the network's next plan may depend on the blocks of other networks, or on
// machines' addresses.
func (n Network) Tight() bool {
	return n.Problem != "" || n.Full != "" || n.Note != "" || n.Range.IsValid() && len(n.MachineSubnets)+len(n.Pools) >= (&draft{Network: n}).pieceCount()
}

func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K { return slices.Sorted(maps.Keys(m)) }
