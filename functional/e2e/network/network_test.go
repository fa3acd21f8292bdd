package network

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// publishing is a unit as people write it for docker, with a published port. The
// lines in front are what the agent's drop-in adds.
const publishing = `[Service]
Type=notify
NotifyAccess=main
ExecStopPost=-/usr/bin/nsrun cleanup --unit %n
ExecStartPre=-/usr/bin/docker kill web
ExecStartPre=-/usr/bin/docker rm web
ExecStartPre=/usr/bin/docker pull busybox
ExecStart=/usr/bin/docker run --rm --name web -p 8080:80 -p 127.0.0.1:8081:80 busybox sh -c "echo hello >/index.html; exec httpd -f -p 80 -h /"
ExecStop=/usr/bin/docker stop web
Restart=on-failure
RestartSec=100ms
`

// TestPublishedPort: a published port answers on the machine, from
// another one and from other containers, after restarts, kills and firewall reloads as well;
// when the unit is stopped nothing is left.
func TestPublishedPort(t *testing.T) {
	cluster.TakeTurn(t)
	// No firewall: this test flushes the ruleset, and tells a refusal from silence. TestNeighbours has them.
	c := cluster.Boot(t, lab.Options{Name: "network", Machines: 2, Bare: true})
	c.NeedsProgram("wget")
	const asks = "LC_ALL=C wget -T 10 -t 1 -O - http://%s/ 2>/run/said || grep -o refused /run/said || cat /run/said"
	// gets asks again after a timeout, which is neither a page nor a refusal.
	gets := func(when, machine, at, want string) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%s: %s asks %s and gets %q", when, machine, at, want), cluster.Soon, func() (string, bool) {
			seen := c.Must(machine, "sh", "-c", fmt.Sprintf(asks, at))
			if seen == "hello" && want != seen {
				t.Fatalf("%s: %s gets the page at %s", when, machine, at)
			}
			return seen, seen == want
		})
	}
	address := strings.Fields(c.Must("m1", "hostname", "-I"))[0]
	c.Must("m1", "nsrun", "pull", "-q", "busybox")
	c.Must("m1", "nsrun", "run", "--rm", "busybox", "true") // the directories are there from then on
	c.Eventually("the firewall's watcher ends", cluster.Soon, func() (string, bool) {
		state := c.Show("m1", "nsrun-firewall.service", "ActiveState")["ActiveState"]
		return state, state == "inactive"
	})
	before := network(c, "m1")
	c.Must("m1", "sh", "-c", "cat > /run/systemd/system/web.service <<'END'\n"+publishing+"END\nsystemctl start web.service")
	cluster.HandedOver(c, "m1", "web.service")
	served := func(when string) {
		t.Helper()
		for _, at := range []string{"127.0.0.1:8080", "127.0.0.1:8081", address + ":8080"} {
			gets(when, "m1", at, "hello")
		}
		gets(when, "m2", address+":8080", "hello")
		gets(when, "m2", address+":8081", "refused")
		if seen := c.Must("m1", "nsrun", "run", "--rm", "busybox", "wget", "-q", "-O", "-", "http://"+address+":8080/"); seen != "hello" {
			t.Errorf("%s: another container gets %q", when, seen)
		}
	}
	served("started")
	if out := c.Must("m1", "nsrun", "port", "web"); out != "80/tcp -> 0.0.0.0:8080\n80/tcp -> [::]:8080\n80/tcp -> 127.0.0.1:8081" {
		t.Errorf("port: %s", out)
	}
	for _, reload := range []string{
		"nft flush ruleset",
		"systemctl kill -s KILL nsrun-firewall; nft flush ruleset",
		// As after an upgrade from a release without the watcher.
		"systemctl stop nsrun-firewall.path nsrun-firewall; rm /run/systemd/system/nsrun-firewall.*; nft flush ruleset;" +
			"clusterctl doctor --here | grep -q 'table ip nsrun is missing' && nsrun-network setup --run /run/nsrun",
	} {
		c.Must("m1", "sh", "-c", reload)
		gets(reload, "m2", address+":8080", "hello")
	}
	c.Must("m1", "systemctl", "restart", "web.service")
	served("restarted")
	for range 3 {
		c.Must("m1", "systemctl", "kill", "-s", "KILL", "web.service")
		c.Eventually("systemd starts it again", cluster.Soon, func() (string, bool) {
			p := c.Show("m1", "web.service", "ActiveState", "SubState")
			seen, code := c.On("m1", "nsrun", "ps", "-q")
			return fmt.Sprint(p, seen), p["ActiveState"] == "active" && code == 0 && seen != ""
		})
	}
	served("killed and started again")
	c.Must("m1", "systemctl", "stop", "web.service")
	c.Eventually("nothing is left", cluster.Soon, func() (string, bool) {
		now := network(c, "m1")
		return now + "\nbefore there was\n" + before, now == before
	})
	for _, machine := range []string{"m1", "m2"} {
		gets("stopped", machine, address+":8080", "refused")
	}
}

// network is what a machine has of links, rules, and records of containers.
func network(c *cluster.Cluster, machine string) string {
	c.Helper()
	return c.Must(machine, "sh", "-c", "ip -o link; ip rule; nft list ruleset; systemctl is-active nsrun-firewall.service; cat /proc/sys/net/ipv4/ip_forward; find /run/nsrun ! -name output.sock; ls /var/lib/nsrun/containers")
}
