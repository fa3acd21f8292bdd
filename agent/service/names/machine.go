package names

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/miekg/dns"
	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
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
// of resolv.conf, which package agent/runtime gives them.
func (z Zone) Prepare(file string) error {
	if err := endRedirect(); err != nil {
		return err
	}
	link, err := netlink.LinkByName(network.ResolvedLink)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		link, err = netlink.LinkByName("lo")
	}
	if err == nil {
		err = netlink.AddrReplace(link, farAddress())
	}
	if err != nil {
		return fmt.Errorf("give this machine the address %s: %w", Far, err)
	}
	domain := strings.TrimSuffix(string(z), ".")
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(file, fmt.Appendf(nil, "nameserver %s\nsearch %s\n", Far, domain), 0o644)
}

func farAddress() *netlink.Addr { return &netlink.Addr{IPNet: netlink.NewIPNet(Far.AsSlice())} }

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
