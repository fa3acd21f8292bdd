package install

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// atProvider changes the nftables of a machine's router.
func atProvider(c *cluster.Cluster, machine, rules string) {
	c.Helper()
	if out, err := exec.CommandContext(c.Context(), "nsenter", "--net="+c.Lab.Router(machine), "nft",
		rules).CombinedOutput(); err != nil {
		c.Fatalf("router of %s: %v: %s", machine, err, out)
	}
}

func providerDrops(c *cluster.Cluster, machine, hook, match string) {
	c.Helper()
	atProvider(c, machine, fmt.Sprintf("table ip provider; delete table ip provider; table ip provider { chain c { type filter hook %s priority 0; %s drop; }; }", hook, match))
}

// comesToSay waits until a command of clusterctl on a machine has all the words, and returns its output.
func comesToSay(c *cluster.Cluster, machine, command string, words ...string) (said string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("%s on %s says %q", command, machine, words), 4*cluster.Soon, func() (string, bool) {
		said, _ = c.On(machine, "sh", "-c", "clusterctl "+command+" 2>&1")
		line := strings.Join(strings.Fields(said), " ")
		return said, !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(line, w) })
	})
	c.Logf("%s$ clusterctl %s\n%s", machine, command, said)
	return said
}

func announce(c *cluster.Cluster, machine, address string) {
	c.Helper()
	c.Script(machine, `mkdir -p /etc/clusterd; printf '[Clusterd]\nAnnounceAddress=`+address+`\n' >/etc/clusterd/clusterd.conf; systemctl restart clusterd`)
}

// TestRentedServerThatNobodyReaches makes each usual mistake with the third machine in turn.
func TestRentedServerThatNobodyReaches(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, rented(lab.Options{Name: "unreached", Bare: true}))
	controlplane.InstallOwnUnits(c)
	if said, code := c.On("m1", "curl", "-sS", "-m", "1", "http://m1"); code != 28 {
		t.Fatalf("the lab has a hairpin, or the address is on an interface: %s", said)
	}
	c.At = "m1"
	c.Script("m1", "clusterd init --announce-address 10.77.0.11; systemctl start clusterd")
	comesToSay(c, "m1", "doctor --all", "own firewall admits 7421/tcp, 7422/tcp, 7423/tcp, 7424/tcp, 7424/udp")
	for m, flags := range map[string]string{"m2": "--announce-address 10.77.0.12 ", "m3": ""} {
		c.Script(m, "clusterd join "+flags+strings.TrimSpace(c.Ctl("token", "create"))+"; systemctl start clusterd")
	}
	for _, command := range []string{"status", "doctor"} {
		comesToSay(c, "m1", command, "accepts no incoming connections at "+lab.PrivateAddress, "AnnounceAddress=10.77.0.13")
	}

	providerDrops(c, "m3", "forward", "iifname outer ct state new")
	announce(c, "m3", "10.77.0.13")
	for m, command := range map[string]string{"m3": "doctor --here", "m1": "doctor m3"} {
		if said := comesToSay(c, m, command, "accepts no incoming connections: other machines", "your provider's"); strings.Contains(said, "ufw allow") {
			t.Errorf("ufw is blamed: %s", said)
		}
	}
	c.Refused(1, []string{"accepts no incoming connections"}, "machine", "promote", "m3")

	providerDrops(c, "m3", "forward", "iifname outer tcp dport 7423")
	comesToSay(c, "m3", "doctor --here --all", "another machine reaches 7421/tcp")
	comesToSay(c, "m1", "events", "m3 can't become a control machine", "10.77.0.13:7423")
	if events := c.Ctl("events"); strings.Contains(events, "becomes a control machine") {
		t.Errorf("the quorum has depended on a second machine:\n%s", events)
	}
	controlplane.KeepsCopy(c, "m2")

	atProvider(c, "m3", "delete table ip provider")
	controlplane.Controls(c, "m1", "m2", "m3")
	diagnosis.DoctorFinds(c, "programs find units by name", "another machine reaches 7421/tcp, 7422/tcp, 7423/tcp, 7424/tcp, 7424/udp")
}

// TestRentedServersOnANarrowPath gives the interfaces a larger MTU than the path has.
func TestRentedServersOnANarrowPath(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, rented(lab.Options{Name: "narrow", Machines: 2}))
	startLargeAnswers(c)
	if mtu := c.Must("m1", "cat", "/sys/class/net/clusterd-wg/mtu"); mtu != "1340" {
		t.Errorf("before its first peer, the tunnel has the MTU %s", mtu)
	}
	c.Everywhere("sh", "-ec", "ip link set eth0 mtu 1500; systemctl restart clusterd")
	c.AwaitAlive()
	c.Ctl("ingress", "enable")
	t.Run("the tunnel hides the page", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		netprobe.ForbidClearText(c, "confidential")
		visitorGetsLarge(c, cluster.PublicAddress("m2"), "large.example.org")
	})
	largeAnswersArrive(c)

	c.Ctl("image", "push", testimages.ArchiveWith(c, "own:1", "one"))
	c.Ctl("start", c.File("plain.container", fmt.Sprintf(`[Container]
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
	for _, m := range c.Running() {
		visitorGetsLarge(c, cluster.PublicAddress(m), "plain.example.org")
		c.Script(m, "curl -sSf -m 30 -o /dev/null http://plain.cluster.internal:8082")
	}
	comesToSay(c, "m1", "doctor", "which NAT translates: 8083/tcp")

	for _, m := range c.Running() {
		providerDrops(c, m, "output", "ip protocol icmp")
	}
	c.Everywhere("ip", "route", "flush", "cache")
	comesToSay(c, "m2", "doctor --here", "large packets between it and other machines are lost", "ip link set eth0 mtu 1400")
	c.Must("m2", "ip", "link", "set", "eth0", "mtu", "1400")
	comesToSay(c, "m2", "doctor --here --all", "another machine reaches 7421/tcp")
}

// TestRentedServersOverTheYears changes addresses, and then loses machines.
func TestRentedServersOverTheYears(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, rented(lab.Options{Name: "years"}))
	c.At = "m1"
	c.Ctl("ingress", "enable")
	startLargeAnswers(c)
	hasOnLoopback := func(want string) {
		t.Helper()
		c.Eventually("lo has "+want, cluster.Soon, func() (string, bool) {
			seen := c.Script("m1", "ip -o -4 address show label lo:clusterd | awk '{ print $4 }'")
			return seen, strings.TrimSpace(seen) == want+"/32"
		})
	}
	c.Must("m1", "ip", "address", "del", "10.77.0.11/32", "dev", "lo")
	hasOnLoopback("10.77.0.11")
	c.RebootAndWait("m2")

	where := c.BecomeActive("large")
	c.KeepsUnits("a new public address", where, func() {
		c.Check(c.Lab.SetAddress("m1", "10.77.0.99"))
		comesToSay(c, "m1", "doctor --here", "AnnounceAddress=10.77.0.99")
		announce(c, "m1", "10.77.0.99")
		hasOnLoopback("10.77.0.99")
		comesToSay(c, "m1", "list-machines", "10.77.0.99")
		controlplane.Controls(c, "m1", "m2", "m3")
		largeAnswersArrive(c)
	})
	c.KeepsUnits("a recovery and a restore", where, func() {
		c.CutPower("m2", "m3")
		c.Script("m1", "rm /etc/clusterd/clusterd.conf; systemctl stop clusterd; clusterd recover --yes; systemctl start clusterd")
		c.Check(c.Lab.Start(t.Context(), "m2"))
		comesToSay(c, "m1", "list-machines --fields hostname,state", "m1 alive", "m2 alive")
		c.Ctl("machine", "remove", "--yes", "m3") // until then, m2 gets no slice
		visitorGetsLarge(c, cluster.PublicAddress("m2"), "large.example.org")

		c.Script("m1", `echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved
			systemctl stop clusterd; rm -rf /var/lib/clusterd
			clusterd restore --announce-address 10.77.0.99 --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
		comesToSay(c, "m1", "list-machines --fields hostname,state", "m1 alive", "m2 alive")
		visitorGetsLarge(c, cluster.PublicAddress("m2"), "large.example.org")
	})
}
