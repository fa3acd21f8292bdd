package keeper

import (
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// outside returns the machine's name servers, and its addresses other than those of overlay
// networks. What can't be read is left out.
func outside() []netip.Addr {
	all := nameServers("/etc/resolv.conf", network.ResolvedFile)
	own, _ := dump.Consistent(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
	for _, a := range own {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && a.Label != network.Tunnel && !strings.HasPrefix(a.Label, network.OverlayLinkPrefix) {
			all = append(all, ip.Unmap())
		}
	}
	return all
}

func nameServers(files ...string) (all []netip.Addr) {
	for _, file := range files {
		text, _ := os.ReadFile(file)
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" {
				if a, err := netip.ParseAddr(words[1]); err == nil {
					all = append(all, a.Unmap())
				}
			}
		}
	}
	return all
}
