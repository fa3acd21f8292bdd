package lab

import (
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
)

// SetAddress gives a machine another address of the lab's network, at once if it runs.
func (l *Lab) SetAddress(machine, address string) error {
	return l.withMachine(machine, func(r record) error {
		records, err := l.readRecords()
		if err != nil {
			return err
		}
		if err := checkAddressFree(address, records); err != nil {
			return fmt.Errorf("give machine %s the address %s: %w", machine, address, err)
		}
		was := r.Address
		r.Address = address
		for i := range records {
			if records[i].Name == machine {
				records[i] = r
			}
		}
		if r.running() {
			if err := inNetns(fmt.Sprintf("/proc/%d/ns/net", r.PID), func() error { return replaceAddress(was, address) }); err != nil {
				return fmt.Errorf("give machine %s the address %s: %w", machine, address, err)
			}
		}
		if err := l.writeRecord(r); err != nil {
			return err
		}
		return l.writeHosts(records)
	})
}

// checkAddressFree refuses an address that is not one of the lab's network, or that somebody has.
func checkAddressFree(address string, records []record) error {
	ip, err := netip.ParseAddr(address)
	network := netip.PrefixFrom(netip.MustParseAddr(gateway), prefixBits).Masked()
	last := network.Addr().As4()
	last[3] = 255
	if err != nil || !network.Contains(ip) || ip == network.Addr() || ip == netip.AddrFrom4(last) {
		return fmt.Errorf("%w; the lab's network is %s", ErrOption, network)
	}
	if address == gateway {
		return fmt.Errorf("%w; the lab's registry has it", ErrOption)
	}
	for _, r := range records {
		if r.Address == address {
			return fmt.Errorf("%w; %s has it", ErrOption, r.Name)
		}
	}
	return nil
}

// replaceAddress replaces one address of this thread's eth0 by another.
func replaceAddress(was, is string) error {
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return err
	}
	if err := netlink.AddrDel(link, linkAddress(was)); err != nil {
		return fmt.Errorf("take %s away: %w", was, err)
	}
	return netlink.AddrAdd(link, linkAddress(is))
}
