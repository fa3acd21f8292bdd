package overlayd

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// outside returns the machine's name servers, and its addresses other than those of overlay
// networks. What can't be read is left out, and named in the error.
func outside() ([]netip.Addr, error) {
	all, unread := nameServers("/etc/resolv.conf", network.ResolvedFile)
	own, err := dump.Consistent(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_V4) })
	if err != nil {
		unread = errors.Join(unread, fmt.Errorf("list the machine's addresses, to keep routes away from them: %w", err))
	}
	for _, a := range own {
		if ip, ok := netip.AddrFromSlice(a.IP); ok && a.Label != network.Tunnel && !strings.HasPrefix(a.Label, network.OverlayLinkPrefix) {
			all = append(all, ip.Unmap())
		}
	}
	return all, unread
}

func nameServers(files ...string) (all []netip.Addr, unread error) {
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			unread = errors.Join(unread, fmt.Errorf("find the machine's name servers, to keep routes away from them: %w", err))
		}
		for line := range strings.Lines(string(text)) {
			if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" {
				if a, err := netip.ParseAddr(words[1]); err == nil {
					all = append(all, a.Unmap())
				}
			}
		}
	}
	return all, unread
}
