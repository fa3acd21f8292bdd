package network

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/lab"
)

const idleContainer = "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"

func TestClosedPathsOfEachFirewall(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "closedpaths", Machines: 3,
		Profiles: []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld}})
	c.Must("m1", "ufw", "delete", "allow", "clusterd-ingress")
	c.Must("m2", "nft", "insert rule inet filter input tcp dport 443 drop")
	c.Must("m3", "sh", "-c", "firewall-cmd --permanent --remove-service=clusterd-ingress && firewall-cmd --reload")
	c.Ctl("ingress", "enable", "--machines", "m1,m2,m3")
	diagnosis.FollowsStatus(c,
		diagnosis.ClosedPath{Machine: "m1", What: "ingress can't reach 80/tcp, 443/tcp", FixHas: "ufw allow"},
		diagnosis.ClosedPath{Machine: "m2", What: "ingress can't reach 443/tcp", FixHas: "nft insert rule inet filter input"},
		diagnosis.ClosedPath{Machine: "m3", What: "ingress can't reach 80/tcp, 443/tcp", FixHas: "--zone=public"},
	)

	files := map[string]string{"shop.network": netprobe.OverlayNetwork}
	for _, m := range c.Running() {
		files["on-"+m+".container"] = idleContainer + "Network=shop.network\n" + cluster.Pinned(m)
	}
	c.Ctl("apply", "--yes", c.DirWith(files))
	diagnosis.DoctorFinds(c, "containers reach the name server", "containers reach other machines", "7424/udp, 7425/udp", "reaches 80/tcp, 443/tcp")

	// The tunnel's flows are tracked, and go on until a reboot.
	c.Must("m1", "sh", "-c", "ufw prepend deny 7425/udp && ufw route deny out on eth0")
	c.Must("m2", "nft", `table inet mine { chain pass { type filter hook forward priority 5; oifname "clusterd-wg" drop; }; }`)
	c.Must("m3", "sh", "-c", "firewall-cmd --permanent --zone=drop --change-interface=nso-+ && firewall-cmd --reload")
	diagnosis.FollowsStatus(c,
		diagnosis.ClosedPath{Machine: "m1", What: "other machines can't reach 7425/udp", FixHas: "ufw allow"},
		diagnosis.ClosedPath{Machine: "m1", What: "containers can't reach other machines", FixHas: "ufw route"},
		diagnosis.ClosedPath{Machine: "m2", What: "containers can't reach other machines", FixHas: "inet mine pass"},
		diagnosis.ClosedPath{Machine: "m3", What: "containers can't reach other machines", FixHas: "firewall-cmd"},
		diagnosis.ClosedPath{Machine: "m3", What: "containers can't reach the name server", FixHas: "firewall-cmd"},
	)

	if err := c.Lab.Kill("m2"); err != nil { // m1 asks it first
		t.Fatal(err)
	}
	c.Eventually("m1 is measured without m2", 3*cluster.Soon, func() (string, bool) {
		said, _ := c.On("m1", "clusterctl", "doctor", "--here", "--all")
		if strings.Contains(said, "can't reach") {
			t.Fatalf("a dead machine raises an alarm:\n%s", said)
		}
		return said, strings.Contains(said, "another machine reaches")
	})
}

func TestClosedPathsOfASingleMachine(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "closedalone", Machines: 1})
	c.Ctl("ingress", "enable")
	c.Ctl("start", c.File("db.container", idleContainer+
		"PublishPort=0.0.0.0:5432:5432\nPublishPort=127.0.0.1:5433:5433\n"))
	c.Must("m1", "iptables-nft", "-A", "INPUT", "-p", "tcp", "--dport", "80", "-j", "REJECT")
	diagnosis.FollowsStatus(c, diagnosis.ClosedPath{Machine: "m1", What: "ingress can't reach 80/tcp", FixHas: "iptables -I INPUT"})
	diagnosis.DoctorFinds(c, "containers reach other machines", "bypass the rules of iptables for incoming connections: 5432/tcp ")

	// The kernel sends no event for these.
	c.Must("m1", "sh", "-c", "iptables-legacy -P FORWARD DROP && iptables-legacy -A INPUT ! -i lo -p udp --dport 53 -j DROP")
	closed := []diagnosis.ClosedPath{
		{Machine: "m1", What: "containers can't reach other machines", FixHas: "iptables-legacy -I FORWARD"},
		{Machine: "m1", What: "containers can't reach the name server", FixHas: "iptables-legacy -I INPUT"},
	}
	fixes := diagnosis.FixesFromStatus(c, closed...)
	if r := c.Try("doctor"); r.Code != 1 || !strings.Contains(r.Stdout, fixes[0]) {
		t.Errorf("doctor doesn't agree with status: %v", r)
	}
	c.Must("m1", "systemctl", "restart", "clusterd")
	c.Eventually("clusterd is back", cluster.Soon, func() (string, bool) {
		r := c.Try("status")
		return r.String(), strings.Contains(r.Stdout, "Machines: 1 alive")
	})
	if r := c.Try("status"); !strings.Contains(r.Stdout, fixes[0]) {
		t.Errorf("a restart of clusterd ends the finding: %v", r)
	}
	diagnosis.FollowsStatus(c, closed...)

	c.Must("m1", "sh", "-c", "ip link set $(ls /sys/class/net/nsrun0/brif) nomaster")
	c.Eventually("status shows the unplugged container", 3*cluster.Soon, func() (string, bool) {
		r := c.Try("status")
		return r.String(), strings.Contains(r.Stdout, "off their bridge")
	})
}
