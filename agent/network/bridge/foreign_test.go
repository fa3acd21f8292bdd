package bridge

import (
	"bufio"
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/google/nftables"

	"github.com/clusterd/clusterd/agent/network"
)

func bridgesWith(others ...network.Named) []network.Named {
	return network.Ruleset{Nets: others}.Bridges()
}

func everything() admission { return admission{bridges: bridgesWith(), names: true, tunnel: true} }

// ownedTable adds a table that belongs to another process until the test ends.
func ownedTable(t *testing.T, name, chains string) {
	t.Helper()
	cmd := exec.Command("nft", "-i")
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	t.Cleanup(func() { in.Close(); must(t, cmd.Wait()) })
	fmt.Fprintf(in, "add table %s { flags owner; %s; }\nlist tables\n", name, chains)
	for lines := bufio.NewScanner(out); lines.Scan() && lines.Text() != "table "+name; {
		if strings.Contains(lines.Text(), "Error") {
			t.Fatal(lines.Text())
		}
	}
}

const (
	closedInput   = "chain in { type filter hook input priority 0; policy drop; }"
	closedForward = "chain through { type filter hook forward priority 0; policy drop; }"
)

func TestOwnedTablesAndOursAreLeftAlone(t *testing.T) {
	ownNetwork(t)
	ownedTable(t, "ip clusterd-guard", closedInput)
	ownedTable(t, "inet vpn", closedInput)
	nft(t, "table ip nsrun-leaving-10.0.0.9 { "+closedInput+"; }\ntable inet fw { "+closedInput+"; }\n", "-f", "-")
	must(t, everything().install())
	if got := nft(t, "", "list", "table", "inet", "fw"); !strings.Contains(got, ourNames) || !strings.Contains(got, ourTunnel) {
		t.Errorf("the firewall lacks our rules:\n%s", got)
	}
	if got := nft(t, "", "list", "table", "ip", "nsrun-leaving-10.0.0.9"); strings.Contains(got, "comment") {
		t.Errorf("our own table was taken for a firewall:\n%s", got)
	}
}

func TestARefusalIsReportedAndSparesOtherChains(t *testing.T) {
	ownNetwork(t)
	ownedTable(t, "inet vpn", closedInput)
	nft(t, "table inet fw { "+closedInput+"; "+closedForward+"; }\n", "-f", "-")
	err := eachForeignChain(func(c *nftables.Conn, f foreignChain) error {
		f.owned = false // as if the owner had come after the listing
		return everything().installIn(c, f)
	})
	if err == nil || !regexp.MustCompile(`^allow containers in the firewall's chain inet vpn in: .*not permitted$`).MatchString(err.Error()) {
		t.Errorf("the error is %v, want the one refusal", err)
	}
	if got := nft(t, "", "list", "table", "inet", "fw"); strings.Count(got, "accept comment") != 4 {
		t.Errorf("want four rules of ours in\n%s", got)
	}
}

// In each row, OURS stands where our rules belong.
func TestForwardChainsOfTheAdministrator(t *testing.T) {
	for name, rules := range map[string]string{
		"it accepts all":                   "policy accept",
		"it drops by policy":               "policy drop; iifname eth0 accept; OURS",
		"a last rule drops":                "ip saddr 192.0.2.1 drop; OURS; counter drop",
		"a last rule rejects":              "OURS; reject with icmpx admin-prohibited",
		"it logs what it drops":            "policy drop; ct state invalid drop; OURS; limit rate 1/second log; counter",
		"another chain logs and drops":     "OURS; jump refuse",
		"it denies something for a bridge": "policy drop; oifname nsrun0 tcp dport 5432 drop; OURS",
		"it allows only some callers":      "policy drop; oifname nsrun0 ip saddr 192.0.2.1 accept",
		"it names all such links":          "policy drop; oifname nsr* accept",
		"it names the bridge in a set":     "policy drop; iifname { lo, nsrun0 } accept",
		"it denies a published port":       "policy drop; meta l4proto tcp ct original proto-dst 5432 drop; OURS",
		"it names all such links in a set": `policy drop; iifname { "nsr*", "nso-*" } accept`,
		"it names other links in a set":    `policy drop; iifname { "eth*", "wg*" } accept; OURS`,
		"another chain names the bridge":   "policy drop; jump callers",
		"it names another link":            "policy drop; oifname nsrun accept; OURS",
	} {
		t.Run(name, func(t *testing.T) {
			ownNetwork(t)
			list := func() string { return nft(t, "", "list", "table", "inet", "fw") }
			load := func(ours string) string {
				nft(t, "flush ruleset\ntable inet fw { chain refuse { log; drop; }; chain callers { oifname nsrun0 ip saddr 192.0.2.1 accept; }; chain through { type filter hook forward priority 0; "+strings.Replace(rules, "OURS", ours, 1)+"; }; }\n", "-f", "-")
				return list()
			}
			with := load(`iifname nsrun0 counter accept comment "nsrun"; oifname nsrun0 counter accept comment "nsrun"`)
			without := load("")
			for range 2 {
				if warning := OpenedWarning(network.State{}); (warning != nil) != strings.Contains(rules, "OURS") {
					t.Errorf("the warning at an upgrade is %v", warning)
				}
				must(t, everything().install())
			}
			if got := list(); got != with {
				t.Errorf("there is\n%s\nwant\n%s", got, with)
			}
			must(t, admission{}.install())
			if got := nft(t, "", "list", "ruleset"); got != without {
				t.Errorf("this is left:\n%s\nwant\n%s", got, without)
			}
		})
	}
}

func TestClosedWarning(t *testing.T) {
	ownNetwork(t)
	nft(t, "table inet fw { "+closedForward+"; }\n", "-f", "-")
	ownedTable(t, "inet vpn", strings.Replace(closedForward, "}", "iifname nsrun0 accept; }", 1))
	if got := closedWarning([]string{"nsrun0"}); got != nil {
		t.Errorf("one chain takes our rules and the other has its own, but: %s", got)
	}
	got := closedWarning([]string{"nsrun0", "nso-0a300000"})
	if got == nil || !strings.Contains(got.What, "inet vpn through") || !strings.Contains(got.Fix, `iifname "nso-*" accept`) {
		t.Errorf("an owned chain drops an overlay network's packets, and the warning is %q", got)
	}
}
