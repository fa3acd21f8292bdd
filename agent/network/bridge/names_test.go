package bridge

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

// TestFirewallsLetNamesBeAsked: an administrator who keeps containers away from the machine leaves
// them its name server, and the rules are restored when the last one has gone.
func TestFirewallsLetNamesBeAsked(t *testing.T) {
	ownNetwork(t)
	const theirs = "table ip filter {\n\tchain INPUT {\n\t\ttype filter hook input priority filter; policy drop;\n\t\tct state established accept\n\t}\n}\n" +
		"table inet own {\n\tchain in {\n\t\ttype filter hook input priority filter; policy accept;\n\t\treject\n\t}\n}\n"
	const ours = "\t\tip daddr 169.254.86.53 accept comment \"" + ourNames + "\"\n"
	nft(t, theirs, "-f", "-")
	before := nft(t, "", "list", "ruleset")
	for range 2 {
		must(t, admission{names: true}.install())
		nft(t, "flush chain inet own in\nadd rule inet own in reject\n", "-f", "-") // it was loaded again
	}
	must(t, admission{names: true}.install())
	want := "table ip filter {\n\tchain INPUT {\n\t\ttype filter hook input priority filter; policy drop;\n" + ours + "\t\tct state established accept\n\t}\n}\n" +
		"table inet own {\n\tchain in {\n\t\ttype filter hook input priority filter; policy accept;\n" + ours + "\t\treject\n\t}\n}\n"
	if got := nft(t, "", "list", "ruleset"); got != want {
		t.Errorf("with ours there is\n%s\nwant\n%s", got, want)
	}
	must(t, admission{}.install())
	if now := nft(t, "", "list", "ruleset"); now != before {
		t.Errorf("this is left:\n%s\nbefore there was:\n%s", now, before)
	}
}

// TestFirewallsThatComeLater: one that is switched on while containers run, as by ufw
// enable, finds our rule in its chain, and the chain goes with us if nobody needs it.
func TestFirewallsThatComeLater(t *testing.T) {
	ownNetwork(t)
	must(t, admission{names: true, bridges: bridgesWith()}.install())
	nft(t, "add chain ip filter INPUT { policy drop; }\nadd rule ip filter INPUT ct state established accept\n", "-f", "-")
	const want = "policy drop;\n\t\tip daddr 169.254.86.53 accept comment \"" + ourNamesChain + "\"\n\t\tct state established accept\n"
	if got := nft(t, "", "list", "chain", "ip", "filter", "INPUT"); !strings.Contains(got, want) {
		t.Errorf("there is\n%s\nwant\n%s", got, want)
	}
	nft(t, "flush chain ip filter INPUT\nadd chain ip filter INPUT { policy accept; }\n", "-f", "-")
	nft(t, "delete chain ip filter INPUT\n", "-f", "-")
	must(t, admission{names: true}.install())
	must(t, admission{}.install())
	if left := nft(t, "", "list", "ruleset"); left != "" {
		t.Errorf("this is left:\n%s", left)
	}
}

// Our own table has an input chain, too, where one more rule would count as damage.
func TestNamesRuleIsNotInOurTable(t *testing.T) {
	ownNetwork(t)
	nft(t, someRules(network.LeaveOthers).String(), "-f", "-")
	must(t, admission{names: true}.install())
	if got := nft(t, "", "list", "table", "ip", network.Table); strings.Contains(got, ourNames) {
		t.Errorf("our table was changed:\n%s", got)
	}
}
