package bridge

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

// TestSharedChain: our rules come after others' in the chain that iptables has,
// once, and what others put there stays when ours go.
func TestSharedChain(t *testing.T) {
	const head = "table ip filter {\n\tchain FORWARD {\n\t\ttype filter hook forward priority filter; policy "
	const docker = "\t\tcounter packets 0 bytes 0 jump DOCKER-USER\n"
	const user = "\n\tchain DOCKER-USER {\n\t}\n"
	ours := func(comment string) string {
		return "\t\tiifname \"nsrun0\" counter packets 0 bytes 0 accept comment \"" + comment + "\"\n" +
			"\t\toifname \"nsrun0\" counter packets 0 bytes 0 accept comment \"" + comment + "\"\n"
	}
	for _, row := range []struct{ name, before, with, later, after string }{
		{
			name: "nobody else is there",
			with: head + "accept;\n" + ours(ourChain) + "\t}\n}\n",
		},
		{
			name:   "docker was first",
			before: "table ip filter {\nchain DOCKER-USER {\n}\nchain FORWARD {\ntype filter hook forward priority 0; policy drop;\ncounter jump DOCKER-USER\n}\n}\n",
			with:   "table ip filter {\n\tchain DOCKER-USER {\n\t}\n\n" + strings.TrimPrefix(head, "table ip filter {\n") + "drop;\n" + docker + ours(ourRule) + "\t}\n}\n",
			after:  "table ip filter {\n\tchain DOCKER-USER {\n\t}\n\n" + strings.TrimPrefix(head, "table ip filter {\n") + "drop;\n" + docker + "\t}\n}\n",
		},
		{
			name:  "docker comes later",
			with:  head + "accept;\n" + ours(ourChain) + "\t}\n}\n",
			later: "table ip filter {\nchain DOCKER-USER {\n}\nchain FORWARD {\ntype filter hook forward priority 0; policy drop;\n}\n}\ninsert rule ip filter FORWARD counter jump DOCKER-USER\n",
			after: head + "drop;\n" + docker + "\t}\n" + user + "}\n",
		},
		{
			name:   "a last rule rejects the rest",
			before: "table ip filter {\nchain FORWARD {\ntype filter hook forward priority 0; policy accept;\niifname \"eth7\" drop\ncounter reject\n}\n}\n",
			with:   head + "accept;\n\t\tiifname \"eth7\" drop\n" + ours(ourRule) + "\t\tcounter packets 0 bytes 0 reject\n\t}\n}\n",
			after:  head + "accept;\n\t\tiifname \"eth7\" drop\n\t\tcounter packets 0 bytes 0 reject\n\t}\n}\n",
		},
		{
			name:   "ufw rejects the rest in a chain of its own",
			before: "table ip filter {\nchain ufw-reject-forward {\n}\nchain FORWARD {\ntype filter hook forward priority 0; policy drop;\njump ufw-reject-forward\ncounter\n}\n}\n",
			with:   "table ip filter {\n\tchain ufw-reject-forward {\n\t}\n\n" + strings.TrimPrefix(head, "table ip filter {\n") + "drop;\n" + ours(ourRule) + "\t\tjump ufw-reject-forward\n\t\tcounter packets 0 bytes 0\n\t}\n}\n",
			after:  "table ip filter {\n\tchain ufw-reject-forward {\n\t}\n\n" + strings.TrimPrefix(head, "table ip filter {\n") + "drop;\n\t\tjump ufw-reject-forward\n\t\tcounter packets 0 bytes 0\n\t}\n}\n",
		},
		{
			name:  "only the policy is another's",
			with:  head + "accept;\n" + ours(ourChain) + "\t}\n}\n",
			later: "table ip filter {\nchain FORWARD {\ntype filter hook forward priority 0; policy drop;\n}\n}\n",
			after: head + "drop;\n\t}\n}\n",
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			ownNetwork(t)
			nft(t, row.before, "-f", "-")
			for range 2 {
				must(t, admission{bridges: bridgesWith()}.install())
			}
			if got := nft(t, "", "list", "ruleset"); got != row.with {
				t.Errorf("with ours there is\n%s\nwant\n%s", got, row.with)
			}
			nft(t, row.later, "-f", "-")
			for range 2 {
				must(t, admission{}.install())
			}
			if got := nft(t, "", "list", "ruleset"); got != row.after {
				t.Errorf("without ours there is\n%s\nwant\n%s", got, row.after)
			}
		})
	}
}

// TestSharedChainOfOthers: bridges of named networks come and go in that chain.
func TestSharedChainOfOthers(t *testing.T) {
	ownNetwork(t)
	nft(t, "table ip6 filter {\nchain FORWARD {\ntype filter hook forward priority 0; policy drop;\n}\n}\n", "-f", "-")
	before := nft(t, "", "list", "ruleset")
	one, two := network.Named{Link: "nsr1"}, network.Named{Link: "nsr2", Subnet6: "fd00::/64"}
	for _, row := range []struct {
		nets []network.Named
		want string // links with rules in both directions, for IPv4 and IPv6
	}{{nil, "nsrun0"}, {[]network.Named{one, two}, "nsrun0 nsr1 nsr2 nsr2"}, {[]network.Named{one}, "nsrun0 nsr1"}} {
		for range 2 {
			must(t, admission{bridges: bridgesWith(row.nets...)}.install())
		}
		text := nft(t, "", "list", "ruleset")
		if n := strings.Count(text, "accept comment"); n != 2*len(strings.Fields(row.want)) {
			t.Errorf("want rules for %s, got\n%s", row.want, text)
		}
		for _, link := range strings.Fields(row.want) {
			if !strings.Contains(text, `iifname "`+link+`"`) {
				t.Errorf("no rule for %s in\n%s", link, text)
			}
		}
	}
	must(t, admission{}.install())
	if now := nft(t, "", "list", "ruleset"); now != before {
		t.Errorf("this is left:\n%s\nbefore there was:\n%s", now, before)
	}
}

func TestFirewalldWarning(t *testing.T) {
	ownNetwork(t)
	if got := firewalldWarning([]string{"nsrun0"}); got != nil {
		t.Errorf("it doesn't run, and there is a warning: %s", got)
	}
	for _, row := range []struct{ known, links, want string }{
		{"eth0", "nsrun0", "--zone=trusted --add-interface=nsrun0 &&"},
		{"nsrun0", "nsrun0", ""},
		{"nsr*", "nsrun0 nsr0123456789ab shop0", "trusted --add-interface=shop0 &&"},
		{"nsr*", "nso-0a300000 nso-0a300800 clusterd-wg", "trusted --add-interface=nso-+ --add-interface=clusterd-wg &&"},
		{"nso-* clusterd-wg", "nso-0a300000 clusterd-wg", ""},
	} {
		rules := ""
		for _, link := range strings.Fields(row.known) {
			rules += `iifname "` + link + `" goto zone; `
		}
		nft(t, "flush ruleset\ntable inet firewalld { chain zone { }; chain filter_FORWARD_ZONES { "+rules+"}; }\n", "-f", "-")
		if got := firewalldWarning(strings.Fields(row.links)); (got == nil) != (row.want == "") || got != nil && !strings.Contains(got.Fix, row.want) {
			t.Errorf("it knows %s, and the warning for %s is %q, want %q", row.known, row.links, got, row.want)
		}
	}
}
