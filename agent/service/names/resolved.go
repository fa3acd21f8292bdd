package names

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/service"
)

// FollowResolved has systemd run [Zone.TellResolved] soon, and after each start of systemd-resolved.
// It waits for neither.
func FollowResolved() error {
	if _, err := exec.LookPath("resolvectl"); err != nil {
		return nil // it isn't installed
	}
	teller := service.Resolved()
	if err := teller.Ensure(service.Options{}); err != nil {
		return err
	}
	return service.Systemctl("--no-block", "restart", teller.ServiceName())
}

// TellResolved registers the zone with a running systemd-resolved.
func (z Zone) TellResolved() error {
	if err := moveToResolvedLink(); err != nil {
		return fmt.Errorf("give the link %s the address %s: %w", network.ResolvedLink, Far, err)
	}
	return z.configureResolved()
}

// moveToResolvedLink puts Far on a link that leads nowhere: systemd-resolved chooses a domain's
// server by link, and doesn't accept the loopback for that.
func moveToResolvedLink() error {
	pair := &netlink.Veth{LinkAttrs: netlink.NewLinkAttrs(), PeerName: network.ResolvedLink + "-end"}
	pair.Name = network.ResolvedLink
	if err := netlink.LinkAdd(pair); err != nil && !errors.Is(err, unix.EEXIST) {
		return err
	}
	link, linkErr := netlink.LinkByName(pair.Name)
	end, endErr := netlink.LinkByName(pair.PeerName)
	loopback, err := netlink.LinkByName("lo")
	if err := errors.Join(linkErr, endErr, err); err != nil {
		return err
	}
	if err := errors.Join(netlink.LinkSetUp(end), netlink.LinkSetUp(link), netlink.AddrReplace(link, farAddress())); err != nil {
		return err
	}
	if err := netlink.AddrDel(loopback, farAddress()); !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}

// configureResolved makes systemd-resolved ask us for the cluster's names, and for nothing else.
func (z Zone) configureResolved() error {
	domains := []string{"domain", network.ResolvedLink, "~" + string(z)}
	for _, search := range (&upstreams{file: "/etc/resolv.conf"}).searchList() {
		if appended, ok := z.appended(search); ok {
			domains = append(domains, "~"+appended)
		}
	}
	for _, args := range [][]string{
		// A link takes these from resolved.conf unless it has its own, and our server has neither.
		{"dnsovertls", network.ResolvedLink, "no"}, {"dnssec", network.ResolvedLink, "no"},
		{"llmnr", network.ResolvedLink, "no"}, {"mdns", network.ResolvedLink, "no"},
		{"dns", network.ResolvedLink, Far.String()}, domains, {"default-route", network.ResolvedLink, "no"},
	} {
		if out, err := exec.Command("resolvectl", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("tell systemd-resolved of the domain %s: resolvectl %s: %w: %s", z, args[0], err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}
