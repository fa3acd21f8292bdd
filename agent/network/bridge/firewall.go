package bridge

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"github.com/clusterd/clusterd/agent/network"
)

// Comments by which we recognize our rules in a chain that belongs to others.
const (
	ourRule   = "nsrun"
	ourOther  = "nsrun's " // and the name of a further bridge
	ourNames  = "nsrun: names of the cluster"
	ourTunnel = "nsrun: probes of overlay networks"
	// These replace ourRule and ourNames in a chain that was not there.
	ourChain      = "nsrun made this chain"
	ourNamesChain = ourNames + "; " + ourChain
)

func isOurRule(r *nftables.Rule) bool {
	comment := commentOf(r)
	return strings.HasPrefix(comment, ourOther) || slices.Contains([]string{ourRule, ourNames, ourTunnel, ourChain, ourNamesChain}, comment)
}

// admission is the traffic that the machine's own firewall must accept: a packet that one
// chain drops is lost, whatever our table says. The zero value takes all our rules back.
type admission struct {
	bridges []network.Named
	names   bool // queries for the cluster's name server; nothing else is at its address
	tunnel  bool // packets from the tunnel; our table decides which of them reach the machine
}

func admissionOf(s network.State, live []network.Record) admission {
	r := network.Rules(s, network.LeaveOthers, live)
	overlays := len(r.Overlays()) > 0
	// The directory stays while the name server is stopped, whose return we wouldn't notice.
	_, err := os.Stat(filepath.Dir(network.NamesFile))
	return admission{bridges: r.Bridges(), names: overlays || err == nil, tunnel: overlays}
}

// permit is a group of accepting rules with one comment.
type permit struct {
	comment string
	matches [][]expr.Any // one for each rule
}

// inputPermits returns those for an input chain; made says that we made the chain.
func (a admission) inputPermits(family nftables.TableFamily, made bool) (all []permit) {
	if family == nftables.TableFamilyIPv6 {
		return nil
	}
	if a.names {
		comment, match := ourNames, is(destination, network.NamesFar)
		if made {
			comment = ourNamesChain
		}
		if family == nftables.TableFamilyINet { // its packets are of two kinds
			match = append([]expr.Any{
				&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: reg},
				&expr.Cmp{Op: expr.CmpOpEq, Register: reg, Data: []byte{byte(nftables.TableFamilyIPv4)}},
			}, match...)
		}
		all = append(all, permit{comment, [][]expr.Any{match}})
	}
	if a.tunnel {
		all = append(all, permit{ourTunnel, [][]expr.Any{link(expr.MetaKeyIIFNAME, expr.CmpOpEq, network.Tunnel)}})
	}
	return all
}

func bridgePermit(name string, made bool) permit {
	p := permit{comment: ourOther + name}
	switch {
	case name == network.Bridge && made:
		p.comment = ourChain
	case name == network.Bridge:
		p.comment = ourRule
	}
	for _, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		p.matches = append(p.matches, append(link(key, expr.CmpOpEq, name), &expr.Counter{}))
	}
	return p
}

// chainChange is what a foreign chain lacks of our rules, and has too many.
type chainChange struct {
	add    []permit
	before uint64 // handle of the rule before which they go; zero: at the end
	remove []*nftables.Rule
	closed bool // the chain denies what it has no rule for
	admits bool // it has rules of ours after the change
	unused bool // we made the chain, and nobody needs it any more
}

// plan reads a chain. In an input chain our rules come first. In a forward chain they come
// last, before its ending: what somebody denies by a rule stays denied.
func (a admission) plan(c *nftables.Conn, f foreignChain) (change chainChange, err error) {
	all, err := f.rules()
	if err != nil {
		return change, err
	}
	theirs := slices.DeleteFunc(slices.Clone(all), isOurRule)
	ours := slices.DeleteFunc(all, func(r *nftables.Rule) bool { return !isOurRule(r) })
	made := f.missing || slices.ContainsFunc(ours, func(r *nftables.Rule) bool { return strings.HasSuffix(commentOf(r), ourChain) })
	at, denies, err := ending(theirs)
	if err != nil {
		return change, err
	}
	change.closed = denies || f.dropsByPolicy()
	var wanted []permit
	switch {
	case !f.forwards():
		wanted, at = a.inputPermits(f.Table.Family, made), 0
	case change.closed || f.ofIptables():
		var deciding []*nftables.Rule
		if !f.ofIptables() {
			if deciding, err = withCalled(theirs); err != nil {
				return change, err
			}
		}
		for _, n := range a.bridges {
			otherFamily := f.Table.Family == nftables.TableFamilyIPv6 && n.Subnet6 == ""
			if !otherFamily && !decidesOn(c, deciding, n.Link) {
				wanted = append(wanted, bridgePermit(n.Link, made))
			}
		}
	}
	if at < len(theirs) {
		change.before = theirs[at].Handle
	}
	change.add, change.remove = difference(wanted, ours)
	change.admits = len(wanted) > 0
	empty := len(wanted)+len(theirs) == 0 && !change.closed
	change.unused = made && empty && !f.missing
	return change, nil
}

// decidesOn says whether the administrator allows a link's packets by name. Such a rule may allow
// only some of them on purpose, and ours would let the others in.
func decidesOn(c *nftables.Conn, theirs []*nftables.Rule, link string) bool {
	return slices.ContainsFunc(theirs, func(r *nftables.Rule) bool {
		return !slices.ContainsFunc(r.Exprs, isDenial) && mentionsLink(c, r, link)
	})
}

// difference compares by comments and numbers: a saved ruleset may have brought a rule a second time.
func difference(wanted []permit, ours []*nftables.Rule) (add []permit, remove []*nftables.Rule) {
	count, complete := map[string]int{}, map[string]bool{}
	for _, r := range ours {
		count[commentOf(r)]++
	}
	for _, p := range wanted {
		complete[p.comment] = count[p.comment] == len(p.matches)
		if !complete[p.comment] {
			add = append(add, p)
		}
	}
	return add, slices.DeleteFunc(ours, func(r *nftables.Rule) bool { return complete[commentOf(r)] })
}

// install brings our rules in all foreign chains up to date, and returns the refusals.
func (a admission) install() error { return eachForeignChain(a.installIn) }

// eachForeignChain calls do for all chains, whichever of them fail.
func eachForeignChain(do func(*nftables.Conn, foreignChain) error) error {
	c, err := dialForTable()
	if err != nil {
		return fmt.Errorf("read the firewall: %w", err)
	}
	defer c.CloseLasting()
	chains, failures := foreignChains(c)
	for _, f := range chains {
		if err := do(c, f); err != nil {
			// After an error the library leaves replies unread, which it would take for the next
			// request's. Once closed, c has a new socket for each request.
			failures = errors.Join(failures, fmt.Errorf("allow containers in the firewall's chain %s: %w", f, err), c.CloseLasting())
		}
	}
	return failures
}

// installIn changes one chain, in one transaction.
func (a admission) installIn(c *nftables.Conn, f foreignChain) error {
	if f.owned {
		return nil // Warning names it if it is in the way
	}
	change, err := a.plan(c, f)
	if err != nil {
		return err
	}
	for _, r := range change.remove {
		if err := c.DelRule(r); err != nil {
			return err
		}
	}
	if f.missing && len(change.add) > 0 {
		// Adding a table that is there would wake a dormant one.
		if _, err := c.ListTableOfFamily(f.Table.Name, f.Table.Family); errors.Is(err, os.ErrNotExist) {
			c.AddTable(f.Table)
		} else if err != nil {
			return err
		}
		c.AddChain(f.Chain)
	}
	put := c.AddRule
	if change.before != 0 {
		put = c.InsertRule
	}
	for _, p := range change.add {
		for _, match := range p.matches {
			put(&nftables.Rule{
				Table: f.Table, Chain: f.Chain, Position: change.before, UserData: userdata.AppendString(nil, userdata.TypeComment, p.comment),
				Exprs: append(match, &expr.Verdict{Kind: expr.VerdictAccept}),
			})
		}
	}
	if change.unused {
		return errors.Join(dropChain(c, f), c.Flush())
	}
	return c.Flush()
}

// dropChain removes a chain, and its table if nothing else is in there.
func dropChain(c *nftables.Conn, f foreignChain) error {
	t, err := c.ListTableOfFamily(f.Table.Name, f.Table.Family)
	if err != nil {
		return err
	}
	c.DelChain(f.Chain)
	if fromNetworkOrder(t.Use) == 1 {
		c.DelTable(t)
	}
	return nil
}
