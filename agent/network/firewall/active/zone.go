package active

import (
	"context"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/agent/network/own"
)

// SetZone gives firewalld's filter the zone of the link that has an address. Asking firewalld
// is slow, so [At] doesn't. After any error the default zone remains, as for a link in no zone.
func SetZone(ctx context.Context, filters firewall.Filters, address netip.Addr) {
	addresses, _, _ := own.List()
	at := slices.IndexFunc(addresses, func(a own.Address) bool { return a.Prefix.Addr() == address })
	i := slices.Index(filters, firewall.Filter{Program: firewall.Firewalld})
	if at < 0 || i < 0 {
		return
	}
	if zone, err := exec.CommandContext(ctx, "firewall-cmd", "--get-zone-of-interface="+addresses[at].Link.Attrs().Name).Output(); err == nil {
		filters[i].Zone = strings.TrimSpace(string(zone))
	}
}
