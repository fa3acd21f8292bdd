package bridge

import (
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/clusterd/clusterd/agent/network"
)

// Comments that mark the rules of admitNames.
const (
	ourNames      = "nsrun: names of the cluster"
	ourNamesChain = ourNames + "; nsrun made this chain"
)

// admitNames lets containers ask the cluster's name server in each chain that may keep
// others away from the machine itself. Nothing but that server is at its address.
// firewalld's chains are its own; it is told of the bridge, see Warning. The chain of
// iptables(8) is made where it is missing, for programs that come later, such as ufw.
func admitNames(c *nftables.Conn) error {
	chains, err := inputs(c)
	if err != nil {
		return err
	}
	later := &nftables.Chain{
		Name: "INPUT", Table: &nftables.Table{Name: "filter", Family: nftables.TableFamilyIPv4},
		Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	}
	if !slices.ContainsFunc(chains, func(chain *nftables.Chain) bool {
		return chain.Name == later.Name && chain.Table.Name == later.Table.Name && chain.Table.Family == later.Table.Family
	}) {
		c.AddTable(later.Table)
		c.AddChain(later)
		c.AddRule(namesAccepted(later, ourNamesChain))
	}
	for _, chain := range chains {
		admitted, err := namesRule(c, chain)
		if err != nil {
			return err
		}
		if admitted != nil {
			continue
		}
		c.InsertRule(namesAccepted(chain, ourNames))
	}
	return c.Flush()
}

func namesAccepted(chain *nftables.Chain, comment string) *nftables.Rule {
	match := is(destination, network.NamesFar)
	if chain.Table.Family == nftables.TableFamilyINet { // its packets are of two kinds
		match = append([]expr.Any{
			&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: reg},
			&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: []byte{byte(nftables.TableFamilyIPv4)}},
		}, match...)
	}
	return &nftables.Rule{
		Table: chain.Table, Chain: chain, UserData: userdata.AppendString(nil, userdata.TypeComment, comment),
		Exprs: append(match, &expr.Verdict{Kind: expr.VerdictAccept}),
	}
}

// withdrawNames takes admitNames back. A chain that we made goes, too, unless somebody
// uses it by now.
func withdrawNames(c *nftables.Conn) error {
	chains, err := inputs(c)
	if err != nil {
		return err
	}
	for _, chain := range chains {
		rule, err := namesRule(c, chain)
		if err != nil {
			return err
		}
		if rule == nil {
			continue
		}
		if err := c.DelRule(rule); err != nil {
			return err
		}
		all, err := c.GetRules(chain.Table, chain)
		if err != nil {
			return err
		}
		comment, _ := userdata.GetString(rule.UserData, userdata.TypeComment)
		if comment == ourNamesChain && len(all) == 1 && (chain.Policy == nil || *chain.Policy == nftables.ChainPolicyAccept) {
			c.DelChain(chain)
		}
	}
	return c.Flush()
}

// ourTunnel marks the rule of admitTunnel.
const ourTunnel = "nsrun: probes of overlay networks"

// admitTunnel lets packets from the tunnel pass the same chains, or takes that back. Our own table
// decides which of them reach the machine.
func admitTunnel(c *nftables.Conn, wanted bool) error {
	chains, err := inputs(c)
	if err != nil {
		return err
	}
	for _, chain := range chains {
		rule, err := commented(c, chain, ourTunnel)
		if err == nil && rule != nil && !wanted {
			err = c.DelRule(rule)
		}
		if err != nil {
			return err
		}
		if rule == nil && wanted {
			c.InsertRule(&nftables.Rule{
				Table: chain.Table, Chain: chain, UserData: userdata.AppendString(nil, userdata.TypeComment, ourTunnel),
				Exprs: append(link(expr.MetaKeyIIFNAME, expr.CmpOpEq, network.Tunnel), &expr.Verdict{Kind: expr.VerdictAccept}),
			})
		}
	}
	return c.Flush()
}

// inputs are the chains that packets for the machine itself pass.
func inputs(c *nftables.Conn) (found []*nftables.Chain, err error) {
	for _, family := range []nftables.TableFamily{nftables.TableFamilyIPv4, nftables.TableFamilyINet} {
		all, err := c.ListChainsOfTableFamily(family)
		if err != nil {
			return nil, err
		}
		for _, chain := range all {
			if chain.Type == nftables.ChainTypeFilter && chain.Hooknum != nil && *chain.Hooknum == *nftables.ChainHookInput && chain.Table.Name != "firewalld" && chain.Table.Name != network.Table {
				found = append(found, chain)
			}
		}
	}
	return found, nil
}

// namesRule is our rule in a chain; nil: there is none.
func namesRule(c *nftables.Conn, chain *nftables.Chain) (*nftables.Rule, error) {
	return commented(c, chain, ourNames, ourNamesChain)
}

// commented is the first rule of a chain with one of these comments; nil: there is none.
func commented(c *nftables.Conn, chain *nftables.Chain, comments ...string) (*nftables.Rule, error) {
	rules, err := c.GetRules(chain.Table, chain)
	if err != nil {
		return nil, err
	}
	for _, r := range rules {
		if comment, ok := userdata.GetString(r.UserData, userdata.TypeComment); ok && slices.Contains(comments, comment) {
			return r, nil
		}
	}
	return nil, nil
}
