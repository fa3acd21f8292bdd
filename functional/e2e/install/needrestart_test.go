package install

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/cmd/package/needrestart"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// localArchive leaves apt with one source, a directory. That offers an upgrade which replaces the C library.
const localArchive = `set -e; umask 022
rm -rf /etc/apt/sources.list.d/*
mkdir -p /var/lib/apt/lists/partial /var/cache/apt/archives/partial /var/log/apt /var/archive/lib/DEBIAN
echo 'deb [trusted=yes] copy:/var/archive ./' >/etc/apt/sources.list
echo 'Unattended-Upgrade { Origins-Pattern { "o=*"; }; OnlyOnACPower "false"; };' >/etc/apt/apt.conf.d/99lab
cd /var/archive
build() {
	printf '%s\n' 'Package: lib' "Version: $1" 'Architecture: all' 'Replaces: libc6' \
		'Maintainer: nobody' 'Description: a library' >lib/DEBIAN/control
	dpkg-deb --build -Znone lib lib.deb
}
build 1
dpkg --install lib.deb
cp --parents /usr/lib/*-linux-gnu/libc.so.6 lib
build 2
cp lib/DEBIAN/control Packages
printf 'Filename: ./lib.deb\nSize: %s\nSHA256: %.64s\n' $(stat -c %s lib.deb) "$(sha256sum lib.deb)" >>Packages
apt-get -qq update`

// TestNeedrestartLeavesUnitsAlone starts units with the last release. Then apt upgrades clusterd, and
// an unattended upgrade replaces the C library.
func TestNeedrestartLeavesUnitsAlone(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "needrest", Machines: 1, Bare: true, Profiles: []lab.Profile{lab.UFW}})
	packaging.Clean(c, "m1")
	addPrograms(c, "m1", "unattended-upgrades")
	c.Bring("m1", "old.deb", packaging.Pack(t, packaging.LastRelease, packaging.LastVersion))
	c.Bring("m1", "new.deb", packaging.Pack(t, cluster.Bin, packaging.PresentVersion))
	c.Script("m1", localArchive)
	c.Script("m1", "dpkg --install /root/old.deb && clusterd init && systemctl enable --now clusterd")
	c.AwaitAlive()
	c.Ctl("start", c.File("plain.service", cluster.Sleeper("")), c.File("site.network", "[Network]\nDriver=overlay\n"),
		c.File("site.container", `[Container]
Image=busybox
RunInit=yes
Network=site.network
PublishPort=8081:80
Exec=httpd -f -h /etc
[X-Cluster]
Address=10.77.0.200/24
`))
	c.Script("m1", `systemd-run --unit=own sleep infinity
		systemd-run --unit=own-container sh -c 'nsrun run --rm --init busybox sh -c "uname; sleep 100000"; true'`)
	c.Says("m1", "own-container.service", "Linux")
	runs := func() string {
		return c.Script("m1", `for unit in site plain own-container clusterd-tunnel 'nsrun-address@*'; do
			systemctl show -p Id,InvocationID,SubState "$unit"; done`)
	}
	before := runs()
	own := c.Identity("m1", "own.service")
	for _, upgrade := range []string{"apt-get install -y /root/new.deb", "unattended-upgrade --verbose"} {
		said := c.Script("m1", "DEBIAN_FRONTEND=noninteractive "+upgrade+" 2>&1")
		if after := runs(); after != before {
			t.Fatalf("after %s\n%s\nbefore\n%s\n%s", upgrade, after, before, said)
		}
	}
	if c.Identity("m1", "own.service") == own {
		t.Error("the machine's own service still has the old library")
	}
	c.Eventually("the site answers at its floating address", cluster.Soon, func() (string, bool) {
		seen, code := c.On("m1", "curl", "-sSf", "-m", "5", "http://10.77.0.200:8081/hosts")
		return seen, code == 0
	})
	if listed := c.Script("m1", "needrestart -b"); !strings.Contains(listed, "plain.service") {
		t.Errorf("the unit with the old library is not listed:\n%s", listed)
	}
	if after := runs(); after != before {
		t.Fatalf("after the restart of the machine's services\n%s\nbefore\n%s", after, before)
	}

	restarted := c.Script("m1", "rm "+needrestart.Path+"; needrestart 2>&1 | grep 'systemctl restart .* .*'")
	atRisk := []string{"plain.service", "own-container.service", "nsrun-address@"}
	version := c.Script("m1", "needrestart -b | sed -n 's/^NEEDRESTART-VER: //p'")
	if _, code := c.On("m1", "dpkg", "--compare-versions", version, "ge", "3.9"); code != 0 {
		atRisk = append(atRisk, "site.service") // its init counts as a deleted program
	}
	for _, name := range atRisk {
		if !strings.Contains(restarted, name) {
			t.Errorf("%s is left alone without our file, too, so this test proves nothing", name)
		}
	}
}

// addPrograms gives a machine the programs of Debian packages, such as rpm.
func addPrograms(c *cluster.Cluster, machine string, packages ...string) {
	c.Helper()
	if err := c.Lab.Unpack(c.Context(), machine, packages...); err != nil {
		c.Fatal(err)
	}
}
