package subnet

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Machines' routes are avoided where that is possible. Where it isn't, a network still gets its
// blocks, and only the machines with those routes refuse it.

// FallbackRanges replace [DefaultRange] beside a route such as 10.0.0.0/8. Bridges of nsrun and
// docker take other addresses first.
func FallbackRanges() []netip.Prefix {
	return []netip.Prefix{netip.MustParsePrefix("172.24.0.0/14"), netip.MustParsePrefix("192.168.192.0/18")}
}

func (c Cluster) ranges() []netip.Prefix { return append([]netip.Prefix{c.Range}, c.Fallbacks...) }

// rangeOf returns the range that has all the blocks; zero: none has.
func (c Cluster) rangeOf(blocks ...netip.Prefix) netip.Prefix {
	for _, r := range c.ranges() {
		if !slices.ContainsFunc(blocks, func(b netip.Prefix) bool { return !contains(r, b) }) {
			return r
		}
	}
	return netip.Prefix{}
}

// rangeBesideRoutes returns the first range in which a new network avoids all routes; zero: none.
// A range that is only full has no fallback.
func (c Cluster) rangeBesideRoutes(name unit.Network) netip.Prefix {
	for _, r := range c.ranges() {
		if c.freeBlock(newDraft(rangePieceBits, r), name, &c.Routes).IsValid() {
			return r
		}
		if machine, _ := c.Routes.Overlap(r, ""); machine == "" {
			break
		}
	}
	return netip.Prefix{}
}

// nextBlock returns a free block of the network's range, if possible beside all routes; zero: there is none.
func (c Cluster) nextBlock(d *draft, name unit.Network) netip.Prefix {
	if block := c.freeBlock(d, name, &c.Routes); block.IsValid() {
		return block
	}
	return c.freeBlock(d, name, &Space{})
}

// avoidableRoute describes a route that the network overlaps, and would not if it was new; empty: none.
func (c Cluster) avoidableRoute(d *draft, name unit.Network) string {
	if !d.Range.IsValid() || c.Awaited != "" {
		return ""
	}
	for _, b := range d.Blocks {
		if id, to := c.Routes.Overlap(b, ""); id != "" && c.rangeBesideRoutes(name).IsValid() {
			return fmt.Sprintf("%s overlaps the route of %s to %s", b, c.Hostname(registry.MachineID(id)), to)
		}
	}
	return ""
}
