package functional

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// systemd is the number of a machine's systemd.
func (c *cluster) systemd(machine string) string {
	c.Helper()
	return strings.Fields(c.must(machine, "systemctl", "--version"))[1]
}

// lacks skips the rest of a test that needs something which another system doesn't have.
// This host's own system must have everything: there, skipping a test would look like
// passing it.
func (c *cluster) lacks(what string) {
	c.Helper()
	if *system == "" && !*v2 {
		c.Fatalf("this test needs %s, which this host lacks", what)
	}
	c.Skipf("needs %s, which these machines lack", what)
}

// needsProgram is for tests that run a program on machines which small systems don't have.
func (c *cluster) needsProgram(name string) {
	c.Helper()
	if _, code := c.on("m1", "sh", "-c", "command -v "+name); code != 0 {
		c.lacks(name)
	}
}

// needsController is for tests that see a limit kept. A host that has the controller in
// cgroup v1 can't give it to machines with v2 alone.
func (c *cluster) needsController(name string) {
	c.Helper()
	if _, code := c.on("m1", "sh", "-c", "test -d /sys/fs/cgroup/"+name+" || grep -qw "+name+" /sys/fs/cgroup/cgroup.controllers"); code != 0 {
		c.lacks("the " + name + " controller")
	}
}

// TestOldLimitsHold has units of fleet's time on whatever systemd the machines have: under
// the old names where it knows them, else under today's.
//
//test:systemd newer versions drop the old names of limits
func TestOldLimitsHold(t *testing.T) {
	c := clusterPool.cluster(t)
	const old = "MemoryLimit=64M\nCPUShares=512\nBlockIOWeight=250\nCPUAccounting=yes\n"
	c.destroyed("old.service", "old.slice")
	c.ctl("start", c.file("old.service", "[Service]\nExecStart=!!/bin/sleep infinity\n"+old), c.file("old.slice", "[Slice]\n"+old))
	for name, s := range c.active("old.*") {
		want := map[string]string{"MemoryLimit": "67108864", "CPUShares": "512", "BlockIOWeight": "250"}
		if version, _ := strconv.Atoi(c.systemd(s.Hostname)); version >= 258 {
			want = map[string]string{"MemoryMax": "67108864", "CPUWeight": "50", "IOWeight": "50"}
		}
		for property, value := range want {
			if got := c.show(s.Hostname, name, property)[property]; got != value {
				t.Errorf("%s has %s=%s, want %s", name, property, got, value)
			}
		}
	}
}

// TestMixedSystems has a machine of this host's system beside two of a newer one.
//
//test:systemd it needs two versions
func TestMixedSystems(t *testing.T) {
	if *system == "" {
		t.Skip("needs a second system: make test-all MODE=system-lab")
	}
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "mixed", Machines: 2})
	c.ctl("lab", "add")
	old, others := c.systemd("m3"), c.systemd("m1")
	if old >= "257" || others < "257" {
		t.Skipf("needs systemd 257 on one side only; this host has %s, and the other system %s", old, others)
	}
	why := "runs systemd " + old + ", and the unit needs 257"
	// By their load, the next unit would go to m3.
	c.ctl("start", c.file("a.service", sleeper("[X-Cluster]\nMachineID=m1\n")), c.file("b.service", sleeper("[X-Cluster]\nMachineID=m2\n")))
	if r := c.try("start", c.file("new.service", sleeper("PrivateTmp=disconnected\n"))); r.code != 0 || !strings.Contains(r.stderr, "it will not be placed there") {
		t.Fatalf("want it started, and a note about m3, got %v", r)
	}
	c.ctl("destroy", "a", "b")
	if said := c.ctl("explain", "new.service"); !strings.Contains(said, why) {
		t.Errorf("explain doesn't say %q:\n%s", why, said)
	}
	where := func() string { return c.active("new.service")["new.service"].Hostname }
	first := where()
	second := map[string]string{"m1": "m2", "m2": "m1"}[first]
	c.ctl("machine", "drain", first)
	if now := where(); now != second {
		t.Fatalf("it was on %s, and after the drain it is on %s", first, now)
	}
	c.refused(6, []string{"new.service can't leave", why}, "machine", "drain", second)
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
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "distributions", Machines: 1})
	do := func(script string) string { t.Helper(); return c.must("m1", "sh", "-ec", script) }
	doctor := func(want ...string) {
		t.Helper()
		said, _ := c.on("m1", "clusterctl", "doctor", "--here", "--all")
		for _, w := range want {
			if !strings.Contains(strings.Join(strings.Fields(said), " "), w) {
				t.Errorf("doctor doesn't say %q:\n%s", w, said)
			}
		}
	}
	// firstID runs a container, and returns what its root is outside.
	firstID := func() string {
		t.Helper()
		c.ctl("start", c.file("web.container", "[Container]\nImage=busybox\nPublishPort=8080:80\nVolume=/srv:/srv:Z\nVolume=data:/data:z\nExec=sleep infinity\n"))
		defer c.ctl("destroy", "web.service")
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
		c.refused(6, []string{"has the name for itself in " + path}, "start", c.file(name, sleeper("")))
	}

	do("mv /usr/bin/nsrun /usr/local/bin/")
	doctor("bad programs no /usr/bin/nsrun", "ln -s")
	do("ln -s /usr/local/bin/nsrun /usr/bin/")

	do(`mkdir -p /etc/firewalld/zones; echo '<zone><interface name="nsrun0"/></zone>' >/etc/firewalld/zones/trusted.xml`) // for later
	do("mount -o remount,bind,ro /usr; mount -o remount,bind,ro /etc; systemctl restart clusterd")
	doctor("good files read-only: /usr, /etc;")
	c.awaitAlive()
	firstID()

	c.pipe("m1", []byte(firewalld), "nft -f -")
	doctor("doubt firewall other machines can't reach 7421/tcp", "--add-port=7424/udp")
	do("nft add rule inet firewalld filter_IN_public_allow tcp dport 7421-7424 accept; nft add rule inet firewalld filter_IN_public_allow udp dport 7424 accept")
	doctor("good firewall this machine's own firewall admits 7421/tcp")
}
