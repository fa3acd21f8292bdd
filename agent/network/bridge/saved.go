package bridge

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/vishvananda/netlink"

	"github.com/clusterd/clusterd/agent/network"
)

// "nft list ruleset >/etc/nftables.conf" saves our tables, too, and each boot and reload brings them
// back as they were. A table that is in use is replaced by whoever made it. The others are removed here.

// InSavedRuleset says whether the file of nftables.service has our table.
func InSavedRuleset() bool {
	return slices.ContainsFunc([]string{"/etc/nftables.conf", "/etc/sysconfig/nftables.conf"}, func(file string) bool {
		text, err := os.ReadFile(file) // nft couldn't read it either
		return err == nil && bytes.Contains(text, []byte("table ip "+network.Table+" {"))
	})
}

// RemoveStale removes the tables of ours that nothing on this machine uses.
func RemoveStale(d *network.Dir) error {
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	var c nftables.Conn
	tables, err := c.ListTables() // first, so that the reason for each is there when we look
	if errors.Is(unavailable(err), ErrUnavailable) {
		return nil
	} else if err != nil {
		return fmt.Errorf("list the firewall's tables: %w", err)
	}
	s, there, err := d.State()
	if err != nil {
		return err
	}
	overlays, err := network.Overlays.List()
	if err != nil {
		return err
	}
	noBridge := !there && linkIsMissing(network.Bridge) // it may belong to another directory of records
	var refused error
	for _, t := range tables {
		stale := false
		switch {
		case sameTable(t, table()) && noBridge:
			stale, refused = true, admission{}.install()
		case sameTable(t, table6()):
			stale = noBridge || there && !s.Six
		case network.IsOurTable(t.Name) && strings.HasPrefix(t.Name, network.OverlayTable):
			stale = len(overlays) == 0 && linkIsMissing(network.Tunnel)
		case t.Name == network.DivertTable:
			_, err := os.Stat(network.DivertFile)
			stale = errors.Is(err, os.ErrNotExist)
		case t.Name == network.ClosedTable:
			units, _ := os.ReadDir(network.ClosedDir) // it comes with the first one
			stale = len(units) == 0
		case t.Name == network.NamesTable:
			_, err := os.Stat(network.NamesFile)
			stale = err == nil
		}
		if stale {
			c.AddTable(t) // in case it has just gone
			c.DelTable(t)
		}
	}
	if err := c.Flush(); err != nil {
		return fmt.Errorf("remove saved copies of our tables from the firewall: %w", err)
	}
	return refused
}

func linkIsMissing(name string) bool {
	_, err := netlink.LinkByName(name)
	return errors.As(err, &netlink.LinkNotFoundError{})
}
