package hostroutes

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// routesMax bounds the routes of one machine; the widest are kept.
const routesMax = 64

// Renumber is the advice for a network whose addresses overlap a route.
const Renumber = "unload all its members, then start them again (for a project: clusterctl compose down, then up)"

// ForRecord returns the destinations that belong in a machine's record.
func ForRecord(all []netip.Prefix) (texts []string) {
	for _, to := range summarize(all) {
		texts = append(texts, to.String())
	}
	return texts
}

// Of returns where a machine has routes to. That includes the networks of its addresses.
func Of(m *registry.Machine) []netip.Prefix {
	var all []netip.Prefix
	for _, text := range slices.Concat(m.GetRoutes(), m.GetAddresses()) {
		if to, err := netip.ParsePrefix(text); err == nil {
			all = append(all, to.Masked())
		}
	}
	return summarize(all)
}

// summarize keeps the private IPv4 destinations that lie in no other. A VPN replaces the default route
// with its two halves, so those don't count.
func summarize(all []netip.Prefix) (kept []netip.Prefix) {
	var private []netip.Prefix
	for _, text := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10"} {
		private = append(private, netip.MustParsePrefix(text))
	}
	widestFirst := func(a, b netip.Prefix) int { return cmp.Or(a.Bits()-b.Bits(), a.Compare(b)) }
	for _, to := range slices.SortedFunc(slices.Values(all), widestFirst) {
		counts := to.Bits() > 1 && slices.ContainsFunc(private, to.Overlaps)
		if counts && len(kept) < routesMax && !slices.ContainsFunc(kept, to.Overlaps) {
			kept = append(kept, to)
		}
	}
	return kept
}
