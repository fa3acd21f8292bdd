package subnet

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Claim is what a machine says that it holds of a network. The zero value holds nothing.
type Claim struct {
	Blocks        []netip.Prefix
	MachineSubnet netip.Prefix
	Pools         []netip.Prefix
	Addresses     map[string]netip.Addr
}

// claimBlocksMax allows for a /8 in blocks of the largest size, and many smaller ones.
const claimBlocksMax = 512

// ReadClaim reads a machine's record, without the parts that are malformed. Without a machine subnet in one
// of its blocks, the machine holds nothing.
func ReadClaim(held *registry.HeldNetwork) Claim {
	slice, err := netip.ParsePrefix(held.GetMachineSubnet())
	if err != nil || len(held.Blocks) > claimBlocksMax {
		return Claim{}
	}
	d := newDraft(slice.Bits(), netip.Prefix{})
	for _, b := range ReadPrefixes(held.Blocks) {
		d.addBlock(b)
	}
	if !d.takePiece(slice) {
		return Claim{}
	}
	for _, p := range ReadPrefixes(held.Pools) {
		d.addPool(p)
	}
	for _, name := range sortedKeys(held.Addresses) {
		if a, err := netip.ParseAddr(held.Addresses[name]); err == nil && registry.IsServiceName(name) {
			d.addAddress(name, a)
		}
	}
	return Claim{d.Blocks, slice, d.Pools, d.Addresses}
}

// ReadPrefixes reads the prefixes of a record, without those that are not IPv4 networks.
func ReadPrefixes(texts []string) (all []netip.Prefix) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil && p.Addr().Is4() && p == p.Masked() {
			all = append(all, p)
		}
	}
	return all
}

// matches says whether a claim is about these blocks, and not about earlier or later ones of a
// network with the same name.
func (h Claim) matches(n Network) bool {
	return h.MachineSubnet.Bits() == n.PieceBits && slices.ContainsFunc(h.Blocks, func(b netip.Prefix) bool { return slices.Contains(n.Blocks, b) })
}

// Adopt corrects a network from a backup by what machines hold. Where they differ, the machines
// win. Of two machines that differ, the one that agrees with the backup keeps its machine subnet, and a
// service address goes by the majority. While machines are awaited, the backup's machine subnets are dropped,
// and so are its blocks and pools if machines hold the network: they may have had other owners since.
//
// stale says whether another network is still as in the backup. If such a network has a block that
// machines hold for this one, ok is false: that network has to be adopted first, and gives it up.
func (c Cluster) Adopt(name unit.Network, has Network, claims map[registry.MachineID]Claim, stale func(unit.Network) bool) (now Network, ok bool) {
	has, claims = c.choose(has, claims)
	ids, backup := sortedKeys(claims), has
	if c.Awaited != "" {
		if has.MachineSubnets = nil; len(claims) > 0 {
			has.Blocks, has.Pools = nil, nil
		}
	}
	d := newDraft(has.PieceBits, has.Range)
	for _, b := range has.Blocks {
		if other, _ := c.Held.Overlap(b, string(name)); other == "" || c.holds(name, b) {
			d.addBlock(b)
		}
	}
	for _, id := range ids {
		for _, b := range claims[id].Blocks {
			if slices.Contains(d.Blocks, b) {
				continue
			}
			if other, given := c.Given.Overlap(b, string(name)); other == "" {
				d.addBlock(b)
			} else if stale(unit.Network(other)) && !c.holds(unit.Network(other), given) {
				return has, false
			}
		}
	}
	d.adoptPieces(backup, claims)
	d.adoptAddresses(claims)
	d.addAll(has)
	return d.Network, true
}

func (c Cluster) holds(name unit.Network, block netip.Prefix) bool {
	return slices.Contains(c.Held.owners[block], string(name))
}

// choose returns the network to start from, and the claims that match it. If machines hold only
// other blocks, the network got those after the backup, and nothing in the backup is of use.
func (c Cluster) choose(has Network, all map[registry.MachineID]Claim) (Network, map[registry.MachineID]Claim) {
	matching := func(n Network) map[registry.MachineID]Claim {
		some := maps.Clone(all)
		maps.DeleteFunc(some, func(_ registry.MachineID, h Claim) bool { return !h.matches(n) })
		return some
	}
	if some := matching(has); len(some) > 0 {
		return has, some
	}
	for _, id := range sortedKeys(all) {
		if h := all[id]; h.MachineSubnet.IsValid() {
			has = Network{PieceBits: h.MachineSubnet.Bits()}
			if has.PieceBits == rangePieceBits {
				has.Range = c.rangeOf(h.Blocks[0])
			}
			return has, matching(Network{PieceBits: has.PieceBits, Blocks: h.Blocks})
		}
	}
	return has, nil
}

// adoptPieces adds the pools and machine subnets that machines hold, first those that the backup confirms.
func (d *draft) adoptPieces(has Network, claims map[registry.MachineID]Claim) {
	ids, pools := sortedKeys(claims), map[netip.Prefix]bool{}
	for _, id := range ids {
		for _, p := range claims[id].Pools {
			pools[p] = true
		}
		if claims[id].MachineSubnet == has.MachineSubnets[id] {
			d.addSubnet(id, claims[id].MachineSubnet)
		}
	}
	for _, p := range has.Pools {
		if pools[p] {
			d.addPool(p)
		}
	}
	for _, id := range ids {
		d.addSubnet(id, claims[id].MachineSubnet)
	}
	for _, id := range ids {
		for _, p := range claims[id].Pools {
			d.addPool(p)
		}
	}
}

func (d *draft) adoptAddresses(claims map[registry.MachineID]Claim) {
	type service struct {
		name    string
		address netip.Addr
	}
	votes := map[service]int{}
	for _, h := range claims {
		for name, a := range h.Addresses {
			votes[service{name, a}]++
		}
	}
	for _, s := range slices.SortedFunc(maps.Keys(votes), func(a, b service) int {
		return cmp.Or(cmp.Compare(votes[b], votes[a]), cmp.Compare(a.name, b.name), a.address.Compare(b.address))
	}) {
		d.addAddress(s.name, s.address)
	}
}

// adoptBlock adds the block with the machine subnet of a machine that returns after a restore, if the
// network could have been given that block, and it is still free.
func (c Cluster) adoptBlock(d *draft, name unit.Network, h Claim) {
	i := slices.IndexFunc(h.Blocks, func(b netip.Prefix) bool { return contains(b, h.MachineSubnet) })
	if !c.Restored || i < 0 || !h.matches(d.Network) || !contains(d.Range, h.Blocks[i]) || h.Blocks[i].Bits() < blockBitsMin {
		return
	}
	for _, s := range []*Space{c.Given, c.Held, c.Machines} {
		if owner, _ := s.Overlap(h.Blocks[i], string(name)); owner != "" {
			return
		}
	}
	d.addBlock(h.Blocks[i])
}
