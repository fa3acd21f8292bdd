package bridge

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

const forwarding6 = "ipv6/conf/all/forwarding"

// hasIPv6 says whether this machine has it at all.
func hasIPv6() bool {
	_, err := setting(forwarding6)
	return err == nil
}

// reconcileIPv6 brings the IPv6 setup up to date: the table, while a
// network needs it, and forwarding. again is as for apply.
func (k *kernel) reconcileIPv6(d *network.Dir, s network.State, live []network.Record, again bool) error {
	rules := network.Rules(s, network.LeaveOthers, live)
	wanted := rules.Chains6() != nil && hasIPv6()
	switch {
	case !wanted && !s.Six:
		return nil
	case !wanted:
		if err := k.removeIPv6(); err != nil {
			return err
		}
		s.Six = false
		return d.PutState(s)
	case !s.Six:
		s.Six = true
		if err := d.PutState(s); err != nil {
			return err
		}
	}
	if err := apply6(rules, again); err != nil {
		return fmt.Errorf("put rules for IPv6 into the table %s: %w", network.Table, unavailable(err))
	}
	if err := k.setPolicies(unix.AF_INET6, rules.Policies6()); err != nil {
		return err
	}
	if !slices.ContainsFunc(rules.Nets, func(n network.Named) bool { return n.Subnet6 != "" && !n.Internal }) {
		return nil
	}
	return forwardIPv6()
}

// forwardIPv6 makes the machine forward packets, permanently: IPv6 has one setting for
// all links, and somebody who finds it on and relies on it leaves no trace.
func forwardIPv6() error {
	on, err := setting(forwarding6)
	if err != nil || on != "0" {
		return err
	}
	// A link that forwards packets no longer listens to routers, and the machine would
	// lose its own way out, unless it is told to listen anyway.
	links, err := linksWithAcceptRA("1")
	if err != nil {
		return err
	}
	for _, link := range links {
		if err := setAcceptRA(link, "2"); err != nil {
			return err
		}
	}
	return set(forwarding6, "1")
}

// removeIPv6 removes the table and the routing policy for IPv6.
func (k *kernel) removeIPv6() error {
	if err := k.setPolicies(unix.AF_INET6, nil); err != nil {
		return err
	}
	c, err := nftables.New()
	if err != nil {
		return err
	}
	c.DelTable(table6())
	if err := c.Flush(); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("remove the table %s for IPv6: %w", network.Table, err)
	}
	return nil
}

// linksWithAcceptRA returns the links that listen to routers as value says. One that can't be read has gone.
func linksWithAcceptRA(value string) ([]string, error) {
	entries, err := os.ReadDir(settings + "ipv6/conf")
	var found []string
	for _, e := range entries {
		if is, err := setting("ipv6/conf/" + e.Name() + "/accept_ra"); err == nil && is == value && e.Name() != "all" && e.Name() != "lo" {
			found = append(found, e.Name())
		}
	}
	return found, err
}

func setAcceptRA(link, value string) error {
	err := set("ipv6/conf/"+link+"/accept_ra", value)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // the link has gone
	}
	return err
}

func table6() *nftables.Table {
	return &nftables.Table{Name: network.Table, Family: nftables.TableFamilyIPv6}
}

// apply6 is apply for the table of IPv6.
func apply6(r network.Ruleset, again bool) error {
	c, err := dialForTable()
	if err != nil {
		return err
	}
	defer c.CloseLasting()
	t := table6()
	name := seal(r.String6())
	if found, err := c.ListChain(t, name); err == nil && found != nil && !again {
		return nil
	}
	c.AddTable(t)
	c.DelTable(t)
	c.AddTable(t)
	addChains(c, t, r.Chains6(), objects{})
	c.AddChain(&nftables.Chain{Name: name, Table: t})
	return c.Flush()
}

// address6 gives e its IPv6 address, the one that was asked for or the one that goes
// with its IPv4 address.
func address6(n network.Named, e *network.Endpoint, wanted string, live []network.Record) error {
	if n.Subnet6 == "" || !hasIPv6() {
		return nil
	}
	if e.IPv6 = wanted; wanted == "" {
		e.IPv6 = n.Address6(e.Address)
	}
	subnet, err := netip.ParsePrefix(n.Subnet6)
	if err != nil {
		return fmt.Errorf("network %s: %w", n.Name, err)
	}
	address, err := netip.ParseAddr(e.IPv6)
	if err != nil || !subnet.Contains(address) || e.IPv6 == n.Gateway6 {
		return fmt.Errorf("address %s is not one for containers of network %s, which has %s; choose another", e.IPv6, n.Name, n.Subnet6)
	}
	e.IPv6 = address.String()
	if name := owner6(live, e.IPv6); name != "" {
		return fmt.Errorf("address %s is used by container %s; choose another", e.IPv6, name)
	}
	return nil
}

// owner6 returns which of these containers has an IPv6 address, "" for none.
func owner6(live []network.Record, address string) string {
	if a, err := netip.ParseAddr(address); err == nil {
		address = a.String() // one way to write each
	}
	for _, r := range live {
		if slices.ContainsFunc(r.Endpoints, func(e network.Endpoint) bool { return e.IPv6 == address }) {
			return r.Name
		}
	}
	return ""
}
