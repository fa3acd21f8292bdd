package machines

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestOldLimitsHold has units of fleet's time on whatever systemd the machines have: under
// the old names where it knows them, else under today's.
//
//test:systemd newer versions drop the old names of limits
func TestOldLimitsHold(t *testing.T) {
	c := cluster.Borrow(t)
	const old = "MemoryLimit=64M\nCPUShares=512\nBlockIOWeight=250\nCPUAccounting=yes\n"
	c.Destroyed("old.service", "old.slice")
	c.Ctl("start", c.File("old.service", "[Service]\nExecStart=!!/bin/sleep infinity\n"+old), c.File("old.slice", "[Slice]\n"+old))
	for name, s := range c.Active("old.*") {
		want := map[string]string{"MemoryLimit": "67108864", "CPUShares": "512", "BlockIOWeight": "250"}
		if version, _ := strconv.Atoi(c.Systemd(s.Hostname)); version >= 258 {
			want = map[string]string{"MemoryMax": "67108864", "CPUWeight": "50", "IOWeight": "50"}
		}
		for property, value := range want {
			if got := c.Show(s.Hostname, name, property)[property]; got != value {
				t.Errorf("%s has %s=%s, want %s", name, property, got, value)
			}
		}
	}
}

// TestMixedSystems has a machine of this host's system beside two of a newer one.
//
//test:systemd it needs two versions
func TestMixedSystems(t *testing.T) {
	if *cluster.System == "" {
		t.Skip("needs a second system: make test-all MODE=system-lab")
	}
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "mixed", Machines: 2})
	c.Ctl("lab", "add")
	old, others := c.Systemd("m3"), c.Systemd("m1")
	if old >= "257" || others < "257" {
		t.Skipf("needs systemd 257 on one side only; this host has %s, and the other system %s", old, others)
	}
	why := "runs systemd " + old + ", and the unit needs 257"
	// By their load, the next unit would go to m3.
	c.Ctl("start", c.File("a.service", cluster.Sleeper("[X-Cluster]\nMachineID=m1\n")), c.File("b.service", cluster.Sleeper("[X-Cluster]\nMachineID=m2\n")))
	if r := c.Try("start", c.File("new.service", cluster.Sleeper("PrivateTmp=disconnected\n"))); r.Code != 0 || !strings.Contains(r.Stderr, "it will not be placed there") {
		t.Fatalf("want it started, and a note about m3, got %v", r)
	}
	c.Ctl("destroy", "a", "b")
	if said := c.Ctl("explain", "new.service"); !strings.Contains(said, why) {
		t.Errorf("explain doesn't say %q:\n%s", why, said)
	}
	where := func() string { return c.Active("new.service")["new.service"].Hostname }
	first := where()
	second := map[string]string{"m1": "m2", "m2": "m1"}[first]
	c.Ctl("machine", "drain", first)
	if now := where(); now != second {
		t.Fatalf("it was on %s, and after the drain it is on %s", first, now)
	}
	c.Refused(6, []string{"new.service can't leave", why}, "machine", "drain", second)
	if now := where(); now != second {
		t.Errorf("with no machine to go to, it went from %s to %s", second, now)
	}
}

// firewalld is what firewalld 2.3 loads by default, without the chains that are empty.
const firewalld = `table inet firewalld {
	chain filter_IN_public_allow { tcp dport 22 accept; }
	chain filter_INPUT {
		type filter hook input priority filter + 10; policy accept;
		ct state { established, related } accept
		ct status dnat accept
		iifname "lo" accept
		jump filter_IN_public_allow
		reject with icmpx admin-prohibited
	}
}
`

// TestOtherDistributions makes their differences in a machine, one at a time: doctor names
// each, and units run.
func TestOtherDistributions(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "distributions", Machines: 1})
	do := func(script string) string { t.Helper(); return c.Must("m1", "sh", "-ec", script) }
	doctor := func(want ...string) {
		t.Helper()
		said, _ := c.On("m1", "clusterctl", "doctor", "--here", "--all")
		for _, w := range want {
			if !strings.Contains(strings.Join(strings.Fields(said), " "), w) {
				t.Errorf("doctor doesn't say %q:\n%s", w, said)
			}
		}
	}
	// firstID runs a container, and returns what its root is outside.
	firstID := func() string {
		t.Helper()
		c.Ctl("start", c.File("web.container", "[Container]\nImage=busybox\nPublishPort=8080:80\nVolume=/srv:/srv:Z\nVolume=data:/data:z\nExec=sleep infinity\n"))
		defer c.Ctl("destroy", "web.service")
		return strings.Fields(do("nsrun exec systemd-web sh -c 'touch /srv/a /data/a && cat /proc/self/uid_map'"))[1]
	}

	do("rm -f /etc/subuid /etc/subgid")
	doctor("good ids no /etc/subuid")
	usual := firstID()
	do(fmt.Sprintf("echo ada:%s:65536 >/etc/subuid", usual))
	if now := firstID(); now == usual {
		t.Errorf("a container has the ids from %s, which a user has", now)
	}

	do(`mkdir -p /opt/units /etc/systemd/system-generators
		printf '[Service]\nExecStart=/bin/true\n' >/opt/units/stored.service
		printf '#!/bin/sh\ncp /opt/units/stored.service $1/made.service\n' >/etc/systemd/system-generators/make
		chmod +x /etc/systemd/system-generators/make
		echo ManagerEnvironment=SYSTEMD_UNIT_PATH=/opt/units: >>/etc/systemd/system.conf
		systemctl daemon-reexec`)
	doctor("systemd reads them in /opt/units, too", "generators in /etc/systemd/system-generators")
	for name, path := range map[string]string{"stored.service": "/opt/units/stored.service", "made.service": "/run/systemd/generator/made.service"} {
		c.Refused(6, []string{"has the name for itself in " + path}, "start", c.File(name, cluster.Sleeper("")))
	}

	do("mv /usr/bin/nsrun /usr/local/bin/")
	doctor("bad programs no /usr/bin/nsrun", "ln -s")
	do("ln -s /usr/local/bin/nsrun /usr/bin/")

	do(`mkdir -p /etc/firewalld/zones; echo '<zone><interface name="nsrun0"/></zone>' >/etc/firewalld/zones/trusted.xml`) // for later
	do("mount -o remount,bind,ro /usr; mount -o remount,bind,ro /etc; systemctl restart clusterd")
	doctor("good files read-only: /usr, /etc;")
	c.AwaitAlive()
	firstID()

	c.Pipe("m1", []byte(firewalld), "nft -f -")
	doctor("doubt firewall other machines can't reach 7421/tcp", "--add-port=7424/udp")
	do("nft add rule inet firewalld filter_IN_public_allow tcp dport 7421-7424 accept; nft add rule inet firewalld filter_IN_public_allow udp dport 7424 accept")
	doctor("good firewall this machine's own firewall admits 7421/tcp")
}
