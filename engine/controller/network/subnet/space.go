package subnet

import (
	"encoding/binary"
	"hash/crc32"
	"net/netip"
	"slices"
)

// Space records who uses which prefixes. They may overlap. The zero value is empty.
type Space struct {
	of     map[string][]netip.Prefix
	owners map[netip.Prefix][]string // sorted
	within map[netip.Prefix]int      // how many used prefixes lie in a prefix, or equal it
}

// Set replaces an owner's prefixes, which must be IPv4 and masked. It reports whether they changed.
func (s *Space) Set(owner string, prefixes ...netip.Prefix) bool {
	if slices.Equal(s.of[owner], prefixes) {
		return false
	}
	if s.of == nil {
		s.of, s.owners, s.within = map[string][]netip.Prefix{}, map[netip.Prefix][]string{}, map[netip.Prefix]int{}
	}
	for _, p := range s.of[owner] {
		if s.owners[p] = slices.DeleteFunc(s.owners[p], func(o string) bool { return o == owner }); len(s.owners[p]) == 0 {
			delete(s.owners, p)
		}
		s.count(p, -1)
	}
	for _, p := range prefixes {
		i, _ := slices.BinarySearch(s.owners[p], owner)
		s.owners[p] = slices.Insert(s.owners[p], i, owner)
		s.count(p, 1)
	}
	if s.of[owner] = slices.Clone(prefixes); len(prefixes) == 0 {
		delete(s.of, owner)
	}
	return true
}

func (s *Space) count(p netip.Prefix, by int) {
	for bits := range p.Bits() + 1 {
		outer := widen(p, bits)
		if s.within[outer] += by; s.within[outer] == 0 {
			delete(s.within, outer)
		}
	}
}

// Overlap returns a used prefix that overlaps p, and its owner; empty: there is none.
// The prefixes of the owner except don't count.
func (s *Space) Overlap(p netip.Prefix, except string) (owner string, used netip.Prefix) {
	for bits := range p.Bits() {
		if owner := s.ownerOf(widen(p, bits), except); owner != "" {
			return owner, widen(p, bits)
		}
	}
	return s.inside(p, except)
}

func (s *Space) inside(p netip.Prefix, except string) (owner string, used netip.Prefix) {
	if s.within[p] == 0 {
		return "", netip.Prefix{}
	}
	if owner := s.ownerOf(p, except); owner != "" || p.Bits() == 32 {
		return owner, p
	}
	if owner, used := s.inside(part(p, p.Bits()+1, 0), except); owner != "" {
		return owner, used
	}
	return s.inside(part(p, p.Bits()+1, 1), except)
}

func (s *Space) ownerOf(p netip.Prefix, except string) string {
	for _, owner := range s.owners[p] {
		if owner != except {
			return owner
		}
	}
	return ""
}

// findFree returns a prefix of this length within p that overlaps nothing in the spaces.
// The bits of path choose which half of each prefix is searched first.
func findFree(p netip.Prefix, bits int, path uint32, spaces []*Space) (netip.Prefix, bool) {
	used := false
	for _, s := range spaces {
		if len(s.owners[p]) > 0 {
			return netip.Prefix{}, false
		}
		used = used || s.within[p] > 0
	}
	if p.Bits() >= bits {
		return p, !used && p.Bits() == bits
	}
	if found, ok := findFree(part(p, p.Bits()+1, int(path&1)), bits, path>>1, spaces); ok {
		return found, true
	}
	return findFree(part(p, p.Bits()+1, int(^path&1)), bits, path>>1, spaces)
}

// covers says whether one used prefix has all of p.
func (s *Space) covers(p netip.Prefix) bool {
	for bits := range p.Bits() + 1 {
		if len(s.owners[widen(p, bits)]) > 0 {
			return true
		}
	}
	return false
}

func widen(p netip.Prefix, bits int) netip.Prefix { return netip.PrefixFrom(p.Addr(), bits).Masked() }

// part is the i-th prefix of this length within p.
func part(p netip.Prefix, bits, i int) netip.Prefix {
	b := p.Addr().As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(i)<<(32-bits))
	return netip.PrefixFrom(netip.AddrFrom4(b), bits)
}

// parts is how many prefixes of this length p has.
func parts(p netip.Prefix, bits int) int { return 1 << (bits - p.Bits()) }

func contains(outer, inner netip.Prefix) bool {
	return inner.IsValid() && outer.Bits() <= inner.Bits() && outer.Contains(inner.Addr())
}

// hash is not negative, also where an int has 32 bits.
func hash(name string) int { return int(crc32.ChecksumIEEE([]byte(name)) >> 2) }
