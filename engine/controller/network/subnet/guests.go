package subnet

import "net/netip"

// giveSpare gives guests the machine subnets that members and names have left. The last one is kept for a
// member, unless no other machine could need it. Guests don't make a network grow once half of the
// range is given away, because blocks are never returned.
func (c Cluster) giveSpare(d *draft, want Demand) {
	for _, id := range sortedKeys(want.Machines) {
		if _, has := d.MachineSubnets[id]; has || !want.Machines[id].Guest {
			continue
		}
		if len(d.pieces) >= d.pieceCount() && c.rangeIsScarce(d, want) || !c.makeRoom(d, want.Name) {
			return
		}
		last := d.pieceCount()-len(d.pieces) == 1 && !c.nextBlock(d, want.Name).IsValid()
		if last && len(d.MachineSubnets)+1 < want.Registered {
			return
		}
		d.addSubnet(id, d.freePiece(string(id)))
	}
}

// rangeIsScarce says whether less than half of the range would be free after the next block.
func (c Cluster) rangeIsScarce(d *draft, want Demand) bool {
	next := c.nextBlock(d, want.Name)
	if !next.IsValid() {
		return true
	}
	used := parts(next, rangePieceBits) + piecesIn(d.Range, d.Blocks)
	for owner, blocks := range c.Given.of {
		if owner != string(want.Name) {
			used += piecesIn(d.Range, blocks)
		}
	}
	return 2*used > parts(d.Range, rangePieceBits)
}

func piecesIn(outer netip.Prefix, blocks []netip.Prefix) (n int) {
	for _, b := range blocks {
		if contains(outer, b) {
			n += parts(b, max(b.Bits(), rangePieceBits))
		}
	}
	return n
}
