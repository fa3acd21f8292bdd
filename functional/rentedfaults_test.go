package functional

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// atProvider changes the nftables of a machine's router.
func (c *cluster) atProvider(machine, rules string) {
	c.Helper()
	if out, err := exec.CommandContext(c.Context(), "nsenter", "--net="+c.lab.Router(machine), "nft", rules).CombinedOutput(); err != nil {
		c.Fatalf("router of %s: %v: %s", machine, err, out)
	}
}

func (c *cluster) providerDrops(machine, hook, match string) {
	c.Helper()
	c.atProvider(machine, fmt.Sprintf("table ip provider; delete table ip provider; table ip provider { chain c { type filter hook %s priority 0; %s drop; }; }", hook, match))
}

// comesToSay waits until a command of clusterctl on a machine has all the words, and returns its output.
func (c *cluster) comesToSay(machine, command string, words ...string) (said string) {
	c.Helper()
	c.eventually(fmt.Sprintf("%s on %s says %q", command, machine, words), 4*soon, func() (string, bool) {
		said, _ = c.on(machine, "sh", "-c", "clusterctl "+command+" 2>&1")
		line := strings.Join(strings.Fields(said), " ")
		return said, !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
	})
	c.Logf("%s$ clusterctl %s\n%s", machine, command, said)
	return said
}

func (c *cluster) announce(machine, address string) {
	c.Helper()
	c.script(machine, `mkdir -p /etc/clusterd; printf '[Clusterd]\nAnnounceAddress=`+address+`\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd`)
}

// TestRentedServerThatNobodyReaches makes each usual mistake with the third machine in turn.
func TestRentedServerThatNobodyReaches(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, rented(lab.Options{Name: "unreached", Bare: true}))
	c.installOwnUnits()
	if said, code := c.on("m1", "curl", "-sS", "-m", "1", "http://m1"); code != 28 {
		t.Fatalf("the lab has a hairpin, or the address is on an interface: %s", said)
	}
	c.at = "m1"
	c.script("m1", "clusterd init --announce-address 10.77.0.11; systemctl start clusterd")
	c.comesToSay("m1", "doctor --all", "own firewall admits 7421/tcp, 7422/tcp, 7423/tcp, 7424/tcp, 7424/udp")
	for m, flags := range map[string]string{"m2": "--announce-address 10.77.0.12 ", "m3": ""} {
		c.script(m, "clusterd join "+flags+strings.TrimSpace(c.ctl("token", "create"))+"; systemctl start clusterd")
	}
	for _, command := range []string{"status", "doctor"} {
		c.comesToSay("m1", command, "accepts no incoming connections at "+lab.PrivateAddress, "AnnounceAddress=10.77.0.13")
	}

	c.providerDrops("m3", "forward", "iifname outer ct state new")
	c.announce("m3", "10.77.0.13")
	for m, command := range map[string]string{"m3": "doctor --here", "m1": "doctor m3"} {
		if said := c.comesToSay(m, command, "accepts no incoming connections: other machines", "your provider's"); strings.Contains(said, "ufw allow") {
			t.Errorf("ufw is blamed: %s", said)
		}
	}
	c.refused(1, []string{"accepts no incoming connections"}, "machine", "promote", "m3")

	c.providerDrops("m3", "forward", "iifname outer tcp dport 7423")
	c.comesToSay("m3", "doctor --here --all", "another machine reaches 7421/tcp")
	c.comesToSay("m1", "events", "m3 can't become a control machine", "10.77.0.13:7423")
	if events := c.ctl("events"); strings.Contains(events, "becomes a control machine") {
		t.Errorf("the quorum has depended on a second machine:\n%s", events)
	}
	c.keepsCopy("m2")

	c.atProvider("m3", "delete table ip provider")
	c.controls("m1", "m2", "m3")
	c.doctorFinds("programs find units by name", "another machine reaches 7421/tcp, 7422/tcp, 7423/tcp, 7424/tcp, 7424/udp")
}

// TestRentedServersOnANarrowPath gives the interfaces a larger MTU than the path has.
func TestRentedServersOnANarrowPath(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, rented(lab.Options{Name: "narrow", Machines: 2}))
	c.startLargeAnswers()
	if mtu := c.must("m1", "cat", "/sys/class/net/clusterd-wg/mtu"); mtu != "1340" {
		t.Errorf("before its first peer, the tunnel has the MTU %s", mtu)
	}
	c.everywhere("sh", "-ec", "ip link set eth0 mtu 1500; systemctl restart clusterd")
	c.awaitAlive()
	c.ctl("ingress", "enable")
	t.Run("the tunnel hides the page", func(t *testing.T) {
		c := newCluster(t, c.lab)
		c.forbidClearText("confidential")
		c.visitorGetsLarge(publicAddress("m2"), "large.example.org")
	})
	c.largeAnswersArrive()

	c.ctl("image", "push", c.archiveWith("own:1", "one"))
	c.ctl("start", c.file("plain.container", fmt.Sprintf(`[Container]
Image=own:1
RunInit=yes
PublishPort=8082:80
PublishPort=10.77.0.12:8083:80
Exec=sh -c 'mkdir /site; yes | head -c %d >/site/index.html; exec httpd -f -h /site'
[X-Cluster]
MachineID=m2
Route=plain.example.org
RoutePort=80
`, largeBytes)))
	for _, m := range c.running() {
		c.visitorGetsLarge(publicAddress(m), "plain.example.org")
		c.script(m, "curl -sSf -m 30 -o /dev/null http://plain.cluster.internal:8082")
	}
	c.comesToSay("m1", "doctor", "which NAT translates: 8083/tcp")

	for _, m := range c.running() {
		c.providerDrops(m, "output", "ip protocol icmp")
	}
	c.everywhere("ip", "route", "flush", "cache")
	c.comesToSay("m2", "doctor --here", "large packets between it and other machines are lost", "ip link set eth0 mtu 1400")
	c.must("m2", "ip", "link", "set", "eth0", "mtu", "1400")
	c.comesToSay("m2", "doctor --here --all", "another machine reaches 7421/tcp")
}

// TestRentedServersOverTheYears changes addresses, and then loses machines.
func TestRentedServersOverTheYears(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, rented(lab.Options{Name: "years"}))
	c.at = "m1"
	c.ctl("ingress", "enable")
	c.startLargeAnswers()
	hasOnLoopback := func(want string) {
		t.Helper()
		c.eventually("lo has "+want, soon, func() (string, bool) {
			seen := c.script("m1", "ip -o -4 address show label lo:clusterd | awk '{ print $4 }'")
			return seen, strings.TrimSpace(seen) == want+"/32"
		})
	}
	c.must("m1", "ip", "address", "del", "10.77.0.11/32", "dev", "lo")
	hasOnLoopback("10.77.0.11")
	c.rebootAndWait("m2")

	where := c.becomeActive("large")
	c.keepsUnits("a new public address", where, func() {
		c.check(c.lab.SetAddress("m1", "10.77.0.99"))
		c.comesToSay("m1", "doctor --here", "AnnounceAddress=10.77.0.99")
		c.announce("m1", "10.77.0.99")
		hasOnLoopback("10.77.0.99")
		c.comesToSay("m1", "list-machines", "10.77.0.99")
		c.controls("m1", "m2", "m3")
		c.largeAnswersArrive()
	})
	c.keepsUnits("a recovery and a restore", where, func() {
		c.cutPower("m2", "m3")
		c.script("m1", "rm /etc/clusterd/clusterd.conf; systemctl stop clusterd; clusterd recover --yes; systemctl start clusterd")
		c.check(c.lab.Start(t.Context(), "m2"))
		c.comesToSay("m1", "list-machines --fields hostname,state", "m1 alive", "m2 alive")
		c.ctl("machine", "remove", "--yes", "m3") // until then, m2 gets no slice
		c.visitorGetsLarge(publicAddress("m2"), "large.example.org")

		c.script("m1", `echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved
			systemctl stop clusterd; rm -rf /var/lib/clusterd
			clusterd restore --announce-address 10.77.0.99 --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
		c.comesToSay("m1", "list-machines --fields hostname,state", "m1 alive", "m2 alive")
		c.visitorGetsLarge(publicAddress("m2"), "large.example.org")
	})
}
