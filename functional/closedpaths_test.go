package functional

import (
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// closedPath is a finding that status is to show, and a word of its fix.
type closedPath struct{ machine, what, fixHas string }

// fixesFromStatus waits until status shows the findings, and no other closed path.
func (c *cluster) fixesFromStatus(want ...closedPath) (fixes []string) {
	c.Helper()
	c.eventually("status shows the closed paths", 3*soon, func() (string, bool) {
		r := c.try("status")
		fixes = nil
		for _, p := range want {
			m := regexp.MustCompile(regexp.QuoteMeta(p.what) + `\s[^\n]*?on ` + p.machine + `: (.*)`).FindStringSubmatch(r.stdout)
			if m != nil && strings.Contains(m[1], p.fixHas) {
				fixes = append(fixes, m[1])
			}
		}
		return r.String(), len(fixes) == len(want) && strings.Count(r.stdout, "can't reach") == len(want)
	})
	return fixes
}

// followsStatus runs the fixes that status prints, and sees the findings go.
func (c *cluster) followsStatus(want ...closedPath) {
	c.Helper()
	for i, fix := range c.fixesFromStatus(want...) {
		c.Logf("%s: %s", want[i].machine, fix)
		c.must(want[i].machine, "sh", "-c", fix)
	}
	c.eventually("all is well after the fixes", 3*soon, func() (string, bool) {
		r := c.try("status")
		return r.String(), strings.Contains(strings.ToLower(r.stdout), "all is well")
	})
}

// doctorFinds waits until doctor has each text for all machines, and has measured all and found nothing bad.
func (c *cluster) doctorFinds(texts ...string) {
	c.Helper()
	c.eventually("doctor has measured", 3*soon, func() (string, bool) {
		r := c.try("doctor", "--all")
		ok := r.code == 0 && !strings.Contains(r.stdout, "not measured")
		for _, text := range texts {
			ok = ok && strings.Count(r.stdout, text) == len(c.running())
		}
		return r.String(), ok
	})
}

const idleContainer = "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"

func TestClosedPathsOfEachFirewall(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "closedpaths", Machines: 3, Profiles: []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld}})
	c.must("m1", "ufw", "delete", "allow", "clusterd-ingress")
	c.must("m2", "nft", "insert rule inet filter input tcp dport 443 drop")
	c.must("m3", "sh", "-c", "firewall-cmd --permanent --remove-service=clusterd-ingress && firewall-cmd --reload")
	c.ctl("ingress", "enable", "--machines", "m1,m2,m3")
	c.followsStatus(
		closedPath{"m1", "ingress can't reach 80/tcp, 443/tcp", "ufw allow"},
		closedPath{"m2", "ingress can't reach 443/tcp", "nft insert rule inet filter input"},
		closedPath{"m3", "ingress can't reach 80/tcp, 443/tcp", "--zone=public"},
	)

	files := map[string]string{"shop.network": overlayNetwork}
	for _, m := range c.running() {
		files["on-"+m+".container"] = idleContainer + "Network=shop.network\n" + pinned(m)
	}
	c.ctl("apply", "--yes", c.dir(files))
	c.doctorFinds("containers reach the name server", "containers reach other machines", "7424/udp, 7425/udp", "reaches 80/tcp, 443/tcp")

	// The tunnel's flows are tracked, and go on until a reboot.
	c.must("m1", "sh", "-c", "ufw prepend deny 7425/udp && ufw route deny out on eth0")
	c.must("m2", "nft", `table inet mine { chain pass { type filter hook forward priority 5; oifname "clusterd-wg" drop; }; }`)
	c.must("m3", "sh", "-c", "firewall-cmd --permanent --zone=drop --change-interface=nso-+ && firewall-cmd --reload")
	c.followsStatus(
		closedPath{"m1", "other machines can't reach 7425/udp", "ufw allow"},
		closedPath{"m1", "containers can't reach other machines", "ufw route"},
		closedPath{"m2", "containers can't reach other machines", "inet mine pass"},
		closedPath{"m3", "containers can't reach other machines", "firewall-cmd"},
		closedPath{"m3", "containers can't reach the name server", "firewall-cmd"},
	)

	if err := c.lab.Kill("m2"); err != nil { // m1 asks it first
		t.Fatal(err)
	}
	c.eventually("m1 is measured without m2", 3*soon, func() (string, bool) {
		said, _ := c.on("m1", "clusterctl", "doctor", "--here", "--all")
		if strings.Contains(said, "can't reach") {
			t.Fatalf("a dead machine raises an alarm:\n%s", said)
		}
		return said, strings.Contains(said, "another machine reaches")
	})
}

func TestClosedPathsOfASingleMachine(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "closedalone", Machines: 1})
	c.ctl("ingress", "enable")
	c.ctl("start", c.file("db.container", idleContainer+
		"PublishPort=0.0.0.0:5432:5432\nPublishPort=127.0.0.1:5433:5433\n"))
	c.must("m1", "iptables-nft", "-A", "INPUT", "-p", "tcp", "--dport", "80", "-j", "REJECT")
	c.followsStatus(closedPath{"m1", "ingress can't reach 80/tcp", "iptables -I INPUT"})
	c.doctorFinds("containers reach other machines", "bypass the rules of iptables for incoming connections: 5432/tcp ")

	// The kernel sends no event for these.
	c.must("m1", "sh", "-c", "iptables-legacy -P FORWARD DROP && iptables-legacy -A INPUT ! -i lo -p udp --dport 53 -j DROP")
	closed := []closedPath{
		{"m1", "containers can't reach other machines", "iptables-legacy -I FORWARD"},
		{"m1", "containers can't reach the name server", "iptables-legacy -I INPUT"},
	}
	fixes := c.fixesFromStatus(closed...)
	if r := c.try("doctor"); r.code != 1 || !strings.Contains(r.stdout, fixes[0]) {
		t.Errorf("doctor doesn't agree with status: %v", r)
	}
	c.must("m1", "systemctl", "restart", "clusterd")
	c.eventually("clusterd is back", soon, func() (string, bool) {
		r := c.try("status")
		return r.String(), strings.Contains(r.stdout, "Machines: 1 alive")
	})
	if r := c.try("status"); !strings.Contains(r.stdout, fixes[0]) {
		t.Errorf("a restart of clusterd ends the finding: %v", r)
	}
	c.followsStatus(closed...)

	c.must("m1", "sh", "-c", "ip link set $(ls /sys/class/net/nsrun0/brif) nomaster")
	c.eventually("status shows the unplugged container", 3*soon, func() (string, bool) {
		r := c.try("status")
		return r.String(), strings.Contains(r.stdout, "off their bridge")
	})
}
