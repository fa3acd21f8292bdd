package bridge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Warning says what an operator has to allow so that packets of these bridges pass,
// where we can't. Firewalld drops what it wasn't told about, in a table of its own
// that it makes again at each change; and other programs may own their tables. Nil: nothing.
func Warning(links ...string) *suggest.Error {
	trusted := slices.Clone(links)
	if slices.ContainsFunc(links, func(link string) bool { return strings.HasPrefix(link, network.OverlayLinkPrefix) }) {
		trusted = append(trusted, network.Tunnel) // firewalld goes by the link that a packet comes from
	}
	if warning := firewalldWarning(trusted); warning != nil {
		return warning
	}
	return closedWarning(links)
}

// closedWarning names a chain that denies by default, has no rule for one of the
// links, and takes none from us.
func closedWarning(links []string) (warning *suggest.Error) {
	err := eachForeignChain(func(c *nftables.Conn, f foreignChain) error {
		if !f.owned || !f.forwards() {
			return nil
		}
		for _, link := range links {
			change, err := admission{bridges: []network.Named{{Link: link}}}.plan(c, f)
			if err != nil {
				return err
			}
			if warning == nil && change.closed && len(change.add) > 0 {
				warning = &suggest.Error{
					What: fmt.Sprintf("the firewall's chain %s drops packets by default, and has no rule for the bridge %s, so published ports may not answer, and containers may not reach other hosts", f, link),
					Fix:  fmt.Sprintf("only the program that owns the table can change it; add these rules there: iifname %[1]s accept; oifname %[1]s accept", lastingName(link, `"`+network.OverlayLinkPrefix+`*"`)),
				}
			}
		}
		return nil
	})
	return cmp.Or(warning, unreadable(err))
}

// OpenedWarning names the nftables forward chains whose default our rules override, now or with
// the first container.
func OpenedWarning(s network.State) *suggest.Error {
	var opened []string
	err := eachForeignChain(func(c *nftables.Conn, f foreignChain) error {
		if f.owned || !f.forwards() || f.ofIptables() {
			return nil
		}
		change, err := admission{bridges: network.Ruleset{Nets: s.Nets}.Bridges()}.plan(c, f)
		if change.admits {
			opened = append(opened, f.String())
		}
		return err
	})
	if len(opened) == 0 {
		return unreadable(err)
	}
	return &suggest.Error{
		What: "the default of the firewall's chain " + strings.Join(opened, " and ") + " doesn't apply to containers: their published ports are open, and they can call other hosts",
		Fix:  "to restrict them, name their bridges in your own rules; see clusterctl help ports",
	}
}

// unreadable is the warning that the firewall could not be checked. A machine without nftables
// has none to check, and an ordinary user may not look.
func unreadable(err error) *suggest.Error {
	if err == nil || errors.Is(unavailable(err), ErrUnavailable) {
		return nil
	}
	return &suggest.Error{What: "check the firewall: " + err.Error(), Fix: "see nft list ruleset"}
}

// lastingName is link, or pattern for the bridge of an overlay network. That bridge is named
// after its slice, which differs between machines, and changes when the network comes back.
func lastingName(link, pattern string) string {
	if strings.HasPrefix(link, network.OverlayLinkPrefix) {
		return pattern
	}
	return link
}

// mentionsLink says whether a rule names a link, by itself, by a prefix or in a set.
func mentionsLink(c *nftables.Conn, r *nftables.Rule, link string) bool {
	byName := false
	for _, e := range r.Exprs {
		switch e := e.(type) {
		case *expr.Meta:
			byName = e.Key == expr.MetaKeyIIFNAME || e.Key == expr.MetaKeyOIFNAME
		case *expr.Cmp:
			if name, whole := strings.CutSuffix(string(e.Data), "\x00"); byName && (whole && strings.TrimRight(name, "\x00") == link || !whole && strings.HasPrefix(link, name)) {
				return true
			}
		case *expr.Lookup:
			if !byName {
				continue
			}
			// Only a set that has just gone can't be read, and its rule has gone before it.
			elements, _ := c.GetSetElements(&nftables.Set{Table: r.Table, Name: e.SetName})
			if setHasLink(elements, link) {
				return true
			}
		default:
			byName = false
		}
	}
	return false
}

// setHasLink looks a link up in a set of names. A prefix such as "nsr*" is an interval there.
func setHasLink(elements []nftables.SetElement, link string) bool {
	lastStart, lastEnd, endsLater := "", "", false
	for _, e := range elements {
		switch name := strings.TrimRight(string(e.Key), "\x00"); {
		case name > link:
			endsLater = endsLater || e.IntervalEnd
		case e.IntervalEnd:
			lastEnd = max(lastEnd, name)
		default:
			lastStart = max(lastStart, name)
		}
	}
	inInterval := endsLater && lastStart != "" && lastStart >= lastEnd
	return lastStart == link || inInterval
}

// firewalldWarning reads the rules, not the zones' files: firewalld may not have loaded ours yet.
func firewalldWarning(links []string) *suggest.Error {
	var c nftables.Conn
	chains, err := c.ListChainsOfTableFamily(nftables.TableFamilyINet)
	if err != nil {
		return unreadable(err)
	}
	runs := false
	for _, chain := range chains {
		if chain.Table.Name != "firewalld" || !strings.HasPrefix(chain.Name, "filter_FORWARD") {
			continue
		}
		runs = true
		rules, err := foreignRules(chain.Table, chain.Name)
		if err != nil {
			return unreadable(err)
		}
		links = slices.DeleteFunc(slices.Clone(links), func(link string) bool { return decidesOn(&c, rules, link) })
	}
	if !runs || len(links) == 0 {
		return nil
	}
	const overlays = network.OverlayLinkPrefix + "+"
	flags := ""
	for _, link := range links {
		if flag := " --add-interface=" + lastingName(link, overlays); !strings.Contains(flags+" ", flag+" ") {
			flags += flag
		}
	}
	return &suggest.Error{
		What: "firewalld is active and doesn't allow the bridge " + links[0] + ", so containers may not reach other hosts",
		Fix:  "load the zone clusterd: firewall-cmd --reload; if that is not enough: firewall-cmd --permanent --zone=trusted" + flags + " && firewall-cmd --reload",
	}
}
