package names

import (
	"fmt"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// away is the table that is there while the server is stopped.
const away = network.NamesTable

// redirectQueries makes one of the machine's own name servers answer containers that ask us. They
// can't have a second server for that: some programs ask all they have at once and take
// the first answer, "no such name" for a name of the cluster.
func redirectQueries(files ...string) error {
	server, ok := reachable(files)
	if !ok {
		return nil // then there is no server, and they are refused at once
	}
	return replaceTable(func(c *nftables.Conn, t *nftables.Table) {
		c.AddTable(t)
		for _, chain := range []struct {
			name     string
			hook     *nftables.ChainHook
			priority *nftables.ChainPriority
			offset   uint32 // of the address in the packet that is ours
			do       []expr.Any
		}{
			{"containers", nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest, 16, redirectTo(server)},
			{"machine", nftables.ChainHookOutput, nftables.ChainPriorityNATDest, 16, redirectTo(server)}, // containers without a network of their own
			{"leaving", nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource, 12, []expr.Any{&expr.Masq{}}},
		} {
			added := c.AddChain(&nftables.Chain{Name: chain.name, Table: t, Type: nftables.ChainTypeNAT, Hooknum: chain.hook, Priority: chain.priority})
			c.AddRule(&nftables.Rule{Table: t, Chain: added, Exprs: append([]expr.Any{
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: chain.offset, Len: 4},
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: Far.AsSlice()},
			}, chain.do...)})
		}
	})
}

func redirectTo(server netip.Addr) []expr.Any {
	return []expr.Any{
		&expr.Immediate{Register: 1, Data: server.AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1},
	}
}

// endRedirect ends redirectQueries.
func endRedirect() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("look for the table %s: %w", away, err)
	}
	if there, err := c.ListTableOfFamily(away, nftables.TableFamilyIPv4); err != nil || there == nil {
		return nil // most machines never had one, and some can't; bridge.RemoveStale removes one that we miss
	}
	return replaceTable(func(*nftables.Conn, *nftables.Table) {})
}

// replaceTable replaces the table by what add makes of it.
func replaceTable(add func(*nftables.Conn, *nftables.Table)) error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("change the table %s: %w", away, err)
	}
	t := &nftables.Table{Name: away, Family: nftables.TableFamilyIPv4}
	c.AddTable(t) // so that there is one to delete
	c.DelTable(t)
	add(c, t)
	if err := c.Flush(); err != nil {
		return fmt.Errorf("change the table %s: %w", away, err)
	}
	return nil
}

// reachable is the first of the name servers in files, in the format of resolv.conf, that
// containers reach, too.
func reachable(files []string) (netip.Addr, bool) {
	for _, file := range files {
		config, err := dns.ClientConfigFromFile(file)
		if err != nil {
			continue // not every machine has each file
		}
		for _, server := range config.Servers {
			if a, err := netip.ParseAddr(server); err == nil && a.Is4() && !a.IsLoopback() && a != Far {
				return a, true
			}
		}
	}
	return netip.Addr{}, false
}
