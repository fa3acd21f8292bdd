package setup

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/inside"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// setResolveInside checks patterns, and writes them into a record. nil keeps those that it has.
func setResolveInside(r *registry.Ingress, patterns []string) error {
	if patterns == nil {
		return nil
	}
	r.ResolveInside = nil
	for _, pattern := range patterns {
		if pattern != inside.All {
			host, err := route.ParseHost(pattern)
			if err != nil {
				return api.BadRequest("resolve %q inside: %v; write login.example.org, *.example.org or *", pattern, err)
			}
			pattern = string(host)
		}
		r.ResolveInside = appendNew(r.ResolveInside, pattern)
	}
	slices.Sort(r.ResolveInside)
	return nil
}

// trustedContainers warns of trusted proxies whose addresses containers call from.
func trustedContainers(p *status.Snapshot, proxies []netip.Prefix) (warnings []string) {
	if len(proxies) == 0 {
		return nil
	}
	sources := map[netip.Prefix]string{}
	for _, m := range p.AllMachines(nil) {
		if a, err := netip.ParseAddr(p.Machine(m.ID).Record.GetAddress()); err == nil {
			sources[netip.PrefixFrom(a, a.BitLen())] = "the address of " + m.Hostname
		}
	}
	for _, name := range netstatus.NetworksOf(p).List() { // beside a machine's routes, they leave the default range
		text := registry.Lookup[registry.Network](p.View, registry.NetworkKey(name)).GetRange()
		if from, err := netip.ParsePrefix(text); err == nil {
			sources[from] = "the range " + text + " of overlay networks"
		}
	}
	sources[inside.BridgeRange] = "the default range of bridges"
	sources[inside.OverlayRange] = "the default range of overlay networks"
	for _, proxy := range proxies {
		var covered []string
		for source, what := range sources {
			if proxy.Overlaps(source) {
				covered = append(covered, what)
			}
		}
		if slices.Sort(covered); len(covered) > 0 {
			warnings = append(warnings, fmt.Sprintf("the trusted proxy %s overlaps %s: containers call from there, so they can name any caller to the programs; allow= believes them only if --trusted-proxy names them; "+
				"give --trusted-proxy only addresses that the proxy has for itself", proxy, some(covered)))
		}
	}
	return warnings
}
