package bridge

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network"
)

func TestSavedRuleset(t *testing.T) {
	ownNetwork(t)
	nft(t, "table inet fw { "+closedInput+"; "+closedForward+"; }\n", "-f", "-")
	theirs := nft(t, "", "list", "ruleset")
	k, err := open()
	must(t, err)
	defer k.close()
	_, err = k.makeProbeLink()
	must(t, err)
	r := withNetworks(someRules(network.AskForOthers))
	must(t, apply(r, false))
	must(t, apply6(r, false))
	must(t, everything().install())
	var g routerGuard
	must(t, g.follow(r))
	defer g.release()
	saved := nft(t, "", "list", "ruleset")

	for _, head := range []string{"", "flush ruleset\n"} { // first over the sets that we made, not nft
		nft(t, head+saved, "-f", "-")
		must(t, everything().install())
		now := nft(t, "", "list", "ruleset")
		for _, part := range []string{"accept comment", routerGuardTable} {
			if strings.Count(now, part) != strings.Count(saved, part) {
				t.Errorf("after a reload with %q, the number of %q has changed:\n%s", head, part, now)
			}
		}
	}

	ownNetwork(t) // a boot: none of our links is there
	nft(t, saved+"table ip clusterd-overlay {\n}\n", "-f", "-")
	d, err := network.Open(t.TempDir())
	must(t, err)
	must(t, RemoveStale(d))
	if now := nft(t, "", "list", "ruleset"); now != theirs {
		t.Errorf("after a boot there is\n%s\nwant\n%s", now, theirs)
	}
}

func TestTableOfABridgeIsNotStale(t *testing.T) {
	ownNetwork(t)
	must(t, check())
	d, err := network.Open(t.TempDir())
	must(t, err)
	must(t, RemoveStale(d))
	if !hasTable() {
		t.Error("the table is gone")
	}
}

func TestSavedByIptables(t *testing.T) {
	ownNetwork(t)
	iptables := func(script string) string {
		out, err := exec.Command("sh", "-ec", script+"; iptables-nft -S").CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	theirs := iptables("iptables-nft -P INPUT DROP; iptables-nft -A FORWARD -m comment --comment rest -j REJECT")
	a := everything()
	a.bridges = bridgesWith(network.Named{Link: "nsr1"})
	must(t, a.install())
	with := iptables("true")
	if strings.LastIndex(with, "nsr1") > strings.Index(with, "REJECT") {
		t.Errorf("our rules come too late:\n%s", with)
	}
	iptables(`saved=$(iptables-nft-save); printf '%s\n' "$saved" | iptables-nft-restore`)
	must(t, a.install())
	if now := iptables("true"); now != with {
		t.Errorf("after a restore there is\n%s\nwant\n%s", now, with)
	}
	must(t, admission{}.install())
	if now := iptables("true"); now != theirs {
		t.Errorf("this is left:\n%s\nwant\n%s", now, theirs)
	}
}
