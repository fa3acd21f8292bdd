package bridge

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// Verify says what is missing of the rules that live containers need; empty: nothing.
func Verify(d *network.Dir, alive Alive) (problem string, err error) {
	err = withState(d, alive, func(k *kernel, s network.State, live []network.Record) (err error) {
		problem, err = k.damage(s, live)
		return err
	})
	return problem, err
}

// withState calls f under the lock, unless there is no bridge.
func withState(d *network.Dir, alive Alive, f func(*kernel, network.State, []network.Record) error) error {
	if _, there, err := d.State(); err != nil || !there { // without creating the lock
		return err
	}
	unlock, err := d.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	s, there, err := d.State()
	if err != nil || !there {
		return err
	}
	all, err := d.Records()
	if err != nil {
		return err
	}
	k, err := open()
	if err != nil {
		return err
	}
	defer k.close()
	live, _ := network.Split(all, alive)
	// The first container's rules are installed once it is connected.
	if !s.HasOverlays() && !slices.ContainsFunc(all, func(r network.Record) bool { return !r.Pending }) {
		return nil
	}
	return f(k, s, live)
}

// damage says what somebody has removed or changed of our rules; empty: nothing. A table
// that is sealed for other containers is only out of date, which is usual while they start and end.
func (k *kernel) damage(s network.State, live []network.Record) (string, error) {
	r, err := Rules(s, live)
	if err != nil {
		return "", err
	}
	c, err := nftables.New(nftables.AsLasting())
	if err != nil {
		return "", err
	}
	defer c.CloseLasting()
	if !sealed(c, table(), r.String()) {
		r = withoutCopies(r)
	}
	problem, err := tableDamage(c, table(), r.String(), r.Chains())
	if problem != "" || err != nil {
		return "the nftables table ip " + network.Table + " " + problem, err
	}
	if s.Six {
		if problem, err := tableDamage(c, table6(), r.String6(), r.Chains6()); problem != "" || err != nil {
			return "the nftables table ip6 " + network.Table + " " + problem, err
		}
	}
	if !sealed(c, table(), r.String()) {
		return "", nil
	}
	if n, err := countTargets(c); n != len(r.Targets) || err != nil {
		return fmt.Sprintf("the nftables table ip %s has %d of %d published ports", network.Table, n, len(r.Targets)), err
	}
	missing, _, err := k.comparePolicies(unix.AF_INET, r.Policies())
	if len(missing) > 0 {
		return "the routing policy lacks the containers' rules", nil
	}
	if noPolicyRouting(err) {
		return "", nil
	}
	return "", err
}

// sealed is false after an error, too: the table then counts as out of date, and apply reports the error.
func sealed(c *nftables.Conn, t *nftables.Table, text string) bool {
	found, err := c.ListChain(t, seal(text))
	return err == nil && found != nil
}

// tableDamage compares a table in the kernel with its text and chains. The result
// continues a sentence about the table.
func tableDamage(c *nftables.Conn, t *nftables.Table, text string, wanted []network.Chain) (string, error) {
	found, err := c.ListTableOfFamily(t.Name, t.Family)
	switch {
	case errors.Is(err, unix.ENOENT):
		return "is missing", nil
	case err != nil:
		return "", err
	case found.Flags != 0:
		return "is dormant", nil
	}
	chains, err := c.ListChainsOfTableFamily(t.Family)
	if err != nil {
		return "", err
	}
	chains = slices.DeleteFunc(chains, func(chain *nftables.Chain) bool { return chain.Table.Name != t.Name })
	i := slices.IndexFunc(chains, func(chain *nftables.Chain) bool { return strings.HasPrefix(chain.Name, sealPrefix) })
	switch {
	case i < 0:
		return "was changed", nil
	case chains[i].Name != seal(text):
		return "", nil
	}
	for _, want := range wanted {
		i := slices.IndexFunc(chains, func(chain *nftables.Chain) bool { return chain.Name == want.Name })
		if i < 0 {
			return "lacks its chain " + want.Name, nil
		}
		rules, err := c.GetRules(t, chains[i])
		if err != nil {
			return "", err
		}
		if policy := chains[i].Policy; len(rules) != len(want.Rules) || policy != nil && *policy != nftables.ChainPolicyAccept {
			return "was changed in its chain " + want.Name, nil
		}
	}
	return "", nil
}

func countTargets(c *nftables.Conn) (n int, err error) {
	for _, name := range []string{"ports", "addresses"} {
		elements, err := c.GetSetElements(&nftables.Set{Table: table(), Name: name})
		if err != nil {
			return 0, err
		}
		n += len(elements)
	}
	return n, nil
}
