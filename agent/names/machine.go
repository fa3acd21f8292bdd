package names

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/atomicfile"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/dump"
)

// Where the server is reached. Programs of the machine use Near, which is always there: a
// server that is stopped refuses at once, and the next one is asked. Containers don't
// reach the machine's loopback, but they do reach Far, an address that no network has.
var (
	Near = netip.AddrFrom4([4]byte(network.NamesNear.Bytes()))
	Far  = netip.AddrFrom4([4]byte(network.NamesFar.Bytes()))
	// OfSets is where the units of renamed sets ask that use the machine's network.
	OfSets = netip.AddrFrom4([4]byte(network.NamesOfSets.Bytes()))
)

// Prepare gives the machine the address Far, and writes a file for containers in the form
// of resolv.conf, which package agent/runtime gives them. Where systemd-resolved answers
// programs, it learns which server to ask for names of the cluster.
func (z Zone) Prepare(file string) error {
	if err := endRedirect(); err != nil {
		return err
	}
	link, err := homeLink()
	if err == nil {
		err = netlink.AddrReplace(link, &netlink.Addr{IPNet: &net.IPNet{IP: Far.AsSlice(), Mask: net.CIDRMask(32, 32)}})
	}
	if err != nil {
		return fmt.Errorf("give this machine the address %s: %w", Far, err)
	}
	if link.Attrs().Name == resolvedLink {
		if err := z.configureResolved(); err != nil {
			return err
		}
	}
	domain := strings.TrimSuffix(string(z), ".")
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(file, fmt.Appendf(nil, "nameserver %s\nsearch %s\n", Far, domain), 0o644)
}

// resolvedLink is a link that leads nowhere: systemd-resolved chooses a domain's server
// by link, and doesn't accept the loopback for that.
const resolvedLink = network.ResolvedLink

// homeLink is the link that has the address Far.
func homeLink() (netlink.Link, error) {
	if _, err := os.Stat(network.ResolvedFile); err != nil {
		return netlink.LinkByName("lo")
	}
	_, err := netlink.LinkByName(resolvedLink)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		end := netlink.NewLinkAttrs()
		end.Name = resolvedLink
		err = netlink.LinkAdd(&netlink.Veth{LinkAttrs: end, PeerName: resolvedLink + "-end"})
	}
	for _, name := range []string{resolvedLink + "-end", resolvedLink} {
		var link netlink.Link
		if err == nil {
			link, err = netlink.LinkByName(name)
		}
		if err == nil {
			err = netlink.LinkSetUp(link)
		}
		if err != nil || name == resolvedLink {
			return link, err
		}
	}
	return nil, err
}

// configureResolved makes systemd-resolved ask us for the cluster's names, and for nothing else.
func (z Zone) configureResolved() error {
	domains := []string{"domain", resolvedLink, "~" + string(z)}
	for _, search := range (&upstreams{file: "/etc/resolv.conf"}).searchList() {
		if appended, ok := z.appended(search); ok {
			domains = append(domains, "~"+appended)
		}
	}
	for _, args := range [][]string{
		// A link takes these from resolved.conf unless it has its own, and our server has neither.
		{"dnsovertls", resolvedLink, "no"}, {"dnssec", resolvedLink, "no"},
		{"llmnr", resolvedLink, "no"}, {"mdns", resolvedLink, "no"},
		{"dns", resolvedLink, Far.String()}, domains, {"default-route", resolvedLink, "no"},
	} {
		if out, err := exec.Command("resolvectl", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("tell systemd-resolved of the domain %s: resolvectl %s: %w: %s", z, args[0], err, strings.TrimSpace(string(out)))
		}
	}
	return nil
}

// Withdraw makes containers use the machine's own servers: those that start from now on know
// no other, and what the others ask at the address Far is passed on.
func Withdraw(file string) error {
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return redirectQueries("/etc/resolv.conf", network.ResolvedFile)
}

// Prepared returns the domain for which a file was prepared.
func Prepared(file string) (Zone, error) {
	config, err := dns.ClientConfigFromFile(file)
	if err != nil {
		return "", fmt.Errorf("find out the cluster's domain: %w; systemctl restart clusterd-names.socket writes the file", err)
	}
	if len(config.Search) != 1 {
		return "", fmt.Errorf("find out the cluster's domain: %s has no line search; systemctl restart clusterd-names.socket writes it", file)
	}
	return Zone(dns.Fqdn(config.Search[0])), nil
}

// Inside says whether an address is this machine's, or of a container on it.
func Inside(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	links, addresses, _ := dump.Interfaces() // an address that was found counts, whatever else is missing
	bridges := map[int]bool{}                // that containers are on
	for _, l := range links {
		if strings.HasPrefix(l.Attrs().Name, network.CablePrefix) {
			bridges[l.Attrs().MasterIndex] = true
		}
	}
	return slices.ContainsFunc(addresses, func(has netlink.Addr) bool {
		return has.IP.Equal(a.AsSlice()) || bridges[has.LinkIndex] && has.Contains(a.AsSlice())
	})
}
