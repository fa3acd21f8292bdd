package active

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Hook is a point on a packet's way, named as in iptables.
type Hook string

// The hooks.
const (
	Input   Hook = "INPUT"
	Forward Hook = "FORWARD"
)

// At returns the filters at a hook; with an error, those that it has found. It needs CAP_NET_ADMIN.
func At(ctx context.Context, hook Hook, ipv6 bool) (firewall.Filters, error) {
	found, err := inNftables(hook, ipv6)
	if err != nil {
		err = fmt.Errorf("read the rules of nftables: %w", err)
	}
	legacy, legacyErr := inLegacy(ctx, hook, ipv6)
	return slices.Compact(append(found, legacy...)), errors.Join(err, legacyErr)
}

// chain is what matters of a chain here.
type chain struct {
	drops bool // by its policy or by a rule
	jumps []string
}

// classify follows the jumps from a base chain. It returns nothing if no chain drops packets, and
// otherwise f, or the program that has made the chains.
func classify(f firewall.Filter, base string, read func(name string) chain) firewall.Filters {
	drops := false
	for reached, i := []string{base}, 0; i < len(reached); i++ {
		c := read(reached[i])
		drops = drops || c.drops
		for _, next := range c.jumps {
			if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
			if strings.HasPrefix(next, "ufw") && strings.Contains(next, "-user-") { // a disabled ufw leaves its other chains
				f = firewall.Filter{Program: firewall.UFW}
			}
		}
	}
	if !drops {
		return nil
	}
	return firewall.Filters{f}
}

// plainNames matches the names that can stand in a shell command as they are.
var plainNames = lazy.Regexp(`^[\w ./-]+$`)

func inNftables(hook Hook, ipv6 bool) (found firewall.Filters, err error) {
	conn, err := nftables.New()
	if err != nil {
		return nil, err
	}
	chains, err := conn.ListChains()
	number := map[Hook]*nftables.ChainHook{Input: nftables.ChainHookInput, Forward: nftables.ChainHookForward}[hook]
	families, iptables := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip"}, firewall.Iptables
	if ipv6 {
		families, iptables = map[nftables.TableFamily]string{nftables.TableFamilyIPv6: "ip6"}, firewall.Ip6tables
	}
	families[nftables.TableFamilyINet] = "inet"
	for _, base := range chains {
		family, atHook := families[base.Table.Family], base.Hooknum != nil && *base.Hooknum == *number
		if family == "" || !atHook || network.IsOurTable(base.Table.Name) {
			continue
		}
		f := firewall.Filter{Program: firewall.Nftables, Chain: family + " " + base.Table.Name + " " + base.Name}
		switch {
		case base.Table.Name == "firewalld":
			f = firewall.Filter{Program: firewall.Firewalld}
		case family != "inet" && base.Table.Name == "filter" && base.Name == string(hook):
			f = firewall.Filter{Program: iptables}
		case !plainNames().MatchString(f.Chain):
			f.Chain = family + " TABLE CHAIN"
		}
		dropsRest := base.Policy != nil && *base.Policy == nftables.ChainPolicyDrop
		found = append(found, classify(f, base.Name, func(name string) chain {
			rules, err := conn.GetRules(base.Table, &nftables.Chain{Name: name})
			c := summarize(rules)
			c.drops = c.drops || dropsRest || err != nil // rules that we can't read may drop
			return c
		})...)
	}
	return found, err
}

func summarize(rules []*nftables.Rule) (c chain) {
	for _, r := range rules {
		for _, e := range r.Exprs {
			switch e := e.(type) {
			case *expr.Reject:
				c.drops = true
			case *expr.Target:
				c.drops = c.drops || e.Name == "REJECT"
			case *expr.Lookup:
				isVerdictMap := e.IsDestRegSet && e.DestRegister == 0
				c.drops = c.drops || isVerdictMap
			case *expr.Verdict:
				c.drops = c.drops || e.Kind == expr.VerdictDrop
				if e.Chain != "" {
					c.jumps = append(c.jumps, e.Chain)
				}
			}
		}
	}
	return c
}

func inLegacy(ctx context.Context, hook Hook, ipv6 bool) (firewall.Filters, error) {
	program, list := firewall.IptablesLegacy, "ip_tables_names"
	if ipv6 {
		program, list = firewall.Ip6tablesLegacy, "ip6_tables_names"
	}
	tables, _ := os.ReadFile("/proc/thread-self/net/" + list)       // missing without the module
	if !slices.Contains(strings.Fields(string(tables)), "filter") { // asking for the table would create it
		return nil, nil
	}
	// Unlike -S, this leaves the lock file alone, whose use counts as a change.
	saved, err := exec.CommandContext(ctx, string(program)+"-save", "-t", "filter").Output()
	if err != nil {
		return nil, fmt.Errorf("read the rules of %s: %w", program, err)
	}
	chains := parseSaved(string(saved))
	return classify(firewall.Filter{Program: program}, string(hook), func(name string) chain { return chains[name] }), nil
}

// savedTarget matches a chain's policy or a rule's target in the output of iptables-save.
var savedTarget = lazy.Regexp(`(?m)^(?::(\S+)|-A (\S+)(?: .*)? -[jg]) (\S+)`)

func parseSaved(text string) map[string]chain {
	chains := map[string]chain{}
	for _, m := range savedTarget().FindAllStringSubmatch(text, -1) {
		name, target := m[1]+m[2], m[3]
		c := chains[name]
		chains[name] = chain{c.drops || target == "DROP" || target == "REJECT", append(c.jumps, target)}
	}
	return chains
}
