package bridge

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"

	"github.com/clusterd/clusterd/agent/network"
)

// foreignChain is an input or forward chain of the machine's own firewall.
type foreignChain struct {
	*nftables.Chain
	owned   bool // only the program that made its table may change it
	missing bool // it is a chain of iptables(8) that nobody has made yet
}

func (f foreignChain) String() string {
	return familyName(f.Table.Family) + " " + f.Table.Name + " " + f.Name
}

// familyName is empty for the families that don't filter routed packets.
func familyName(family nftables.TableFamily) string {
	return map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet"}[family]
}

func (f foreignChain) forwards() bool { return *f.Hooknum == *nftables.ChainHookForward }

func (f foreignChain) dropsByPolicy() bool {
	return f.Policy != nil && *f.Policy == nftables.ChainPolicyDrop
}

// ofIptables says whether iptables(8) keeps its rules there, and so do docker and ufw.
func (f foreignChain) ofIptables() bool {
	builtIn := f.Name == "INPUT" || f.Name == "FORWARD"
	return builtIn && f.Table.Name == iptablesTable().Name && f.Table.Family != nftables.TableFamilyINet
}

func iptablesTable() *nftables.Table {
	return &nftables.Table{Name: "filter", Family: nftables.TableFamilyIPv4}
}

func sameTable(a, b *nftables.Table) bool { return a.Name == b.Name && a.Family == b.Family }

func hasOwner(t *nftables.Table) bool {
	const owner = 2 // NFT_TABLE_F_OWNER
	return fromNetworkOrder(t.Flags)&owner != 0
}

// fromNetworkOrder corrects a number of a table, which the library reads in the machine's byte order.
func fromNetworkOrder(n uint32) uint32 {
	return binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, n))
}

// foreignChains lists them, except firewalld's, which knows our links by its zones. The two that
// iptables(8) has for IPv4 are always listed: a program that comes later only sets their policy.
func foreignChains(c *nftables.Conn) (found []foreignChain, err error) {
	chains, err := c.ListChains()
	if err != nil {
		return nil, fmt.Errorf("list the firewall's chains: %w", err)
	}
	tables, err := c.ListTables()
	if err != nil {
		return nil, fmt.Errorf("list the firewall's tables: %w", err)
	}
	existing := len(chains)
	for _, name := range []string{"INPUT", "FORWARD"} {
		if !slices.ContainsFunc(chains, func(has *nftables.Chain) bool { return has.Name == name && sameTable(has.Table, iptablesTable()) }) {
			chains = append(chains, &nftables.Chain{
				Name: name, Table: iptablesTable(), Type: nftables.ChainTypeFilter, Hooknum: hook(strings.ToLower(name)), Priority: nftables.ChainPriorityFilter,
			})
		}
	}
	for i, chain := range chains {
		if !filtersIncoming(chain) || network.IsOurTable(chain.Table.Name) || chain.Table.Name == "firewalld" {
			continue
		}
		t := slices.IndexFunc(tables, func(t *nftables.Table) bool { return sameTable(t, chain.Table) })
		found = append(found, foreignChain{Chain: chain, owned: t >= 0 && hasOwner(tables[t]), missing: i >= existing})
	}
	return found, nil
}

func filtersIncoming(chain *nftables.Chain) bool {
	if chain.Type != nftables.ChainTypeFilter || chain.Hooknum == nil || familyName(chain.Table.Family) == "" {
		return false
	}
	return *chain.Hooknum == *nftables.ChainHookInput || *chain.Hooknum == *nftables.ChainHookForward
}

func (f foreignChain) rules() ([]*nftables.Rule, error) {
	if f.missing {
		return nil, nil
	}
	return foreignRules(f.Table, f.Name)
}

// withCalled returns rules, and those of all chains that they jump to.
func withCalled(rules []*nftables.Rule) ([]*nftables.Rule, error) {
	all, seen := slices.Clone(rules), map[string]bool{}
	for i := 0; i < len(all); i++ {
		for _, e := range all[i].Exprs {
			jump, ok := e.(*expr.Verdict)
			if !ok || jump.Chain == "" || seen[jump.Chain] {
				continue
			}
			seen[jump.Chain] = true
			called, err := foreignRules(all[i].Table, jump.Chain)
			if err != nil {
				return nil, err
			}
			all = append(all, called...)
		}
	}
	return all, nil
}

// commentOf returns a rule's comment. iptables-restore turns ours into matches.
func commentOf(r *nftables.Rule) string {
	if comment, ok := userdata.GetString(r.UserData, userdata.TypeComment); ok {
		return comment
	}
	for _, e := range r.Exprs {
		if m, ok := e.(*expr.Match); ok {
			if comment, ok := m.Info.(*xt.Comment); ok {
				return string(*comment)
			}
		}
	}
	return ""
}

// ending finds the rules for the packets that a chain has no other rule for: one that denies all,
// which is a policy by another name, and those that log such packets. Without any, start is len(rules).
func ending(rules []*nftables.Rule) (start int, denies bool, err error) {
	for ; start < len(rules); start++ {
		if denies, err = deniesAll(rules[start]); denies || err != nil {
			break
		}
	}
	for start > 0 && onlyLogs(rules[start-1]) {
		start--
	}
	return start, denies, err
}

// deniesAll says whether a rule lets no packet pass, by itself or by a chain that does nothing else.
func deniesAll(r *nftables.Rule) (bool, error) {
	i := slices.IndexFunc(r.Exprs, func(e expr.Any) bool { return !isRemark(e) })
	if i < 0 {
		return false, nil
	}
	jump, ok := r.Exprs[i].(*expr.Verdict)
	if !ok || jump.Chain == "" {
		return isDenial(r.Exprs[i]), nil
	}
	if strings.HasPrefix(jump.Chain, "ufw") { // this one is empty until ufw's policy is to reject
		return strings.HasSuffix(jump.Chain, "-reject-forward"), nil
	}
	rules, err := foreignRules(r.Table, jump.Chain)
	if err != nil {
		return false, err
	}
	first := slices.IndexFunc(rules, func(r *nftables.Rule) bool { return !onlyLogs(r) })
	if first < 0 {
		return false, nil
	}
	return deniesAll(rules[first]) // the kernel allows no loops
}

func isDenial(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.Reject:
		return true
	case *expr.Target:
		return e.Name == "REJECT"
	case *expr.Verdict:
		return e.Kind == expr.VerdictDrop
	}
	return false
}

// isRemark says whether a part of a rule neither selects packets nor decides on them.
func isRemark(e expr.Any) bool {
	switch e := e.(type) {
	case *expr.Counter, *expr.Log:
		return true
	case *expr.Objref:
		return e.Type == int(nftables.ObjTypeCounter)
	case *expr.Match:
		return e.Name == "comment"
	case *expr.Target:
		return e.Name == "LOG" || e.Name == "NFLOG"
	}
	return false
}

// onlyLogs says whether a rule only logs or counts, at a limited rate or not.
func onlyLogs(r *nftables.Rule) bool {
	return !slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		_, limits := e.(*expr.Limit)
		return !limits && !isRemark(e)
	})
}
