package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/functional/lab"
)

// madeByHand is a cluster with the last release. ann has the present archive, and an ssh endpoint on m1.
func madeByHand(t *testing.T, name string, machines int) *fresh {
	t.Helper()
	old := pack(t, lastRelease, lastVersion)
	f := freshServers(t, lab.Options{Name: name, Machines: machines})
	for _, m := range f.servers {
		f.bring(m, "old.deb", old)
		f.must(m, "sh", "-ec", "dpkg --install old.deb; echo '# edited' >>/etc/clusterd/clusterd.conf")
		f.must(m, "sh", "-ec", firewall.UFWCommand(firewall.Services()...))
		enter := "clusterd init"
		if m != "m1" {
			enter = "clusterd join " + f.must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		}
		f.must(m, "sh", "-c", enter+" && systemctl enable --now clusterd")
	}
	f.unpack(nativeArchive(t, presentVersion))
	f.give("old/clusterd_"+lastVersion+"_amd64.deb", old)
	f.types("echo export CLUSTERCTL_ENDPOINT=ssh://root@m1 >>.profile")
	return f
}

// TestMachineUpgradeFromTheLastRelease upgrades a [guestbook], with an interruption during the
// first installation. m3 admits only a user with sudo.
func TestMachineUpgradeFromTheLastRelease(t *testing.T) {
	takeTurn(t)
	f := madeByHand(t, "from-last", 3)
	f.addSudoUser("m3", "admin", "")
	f.must("m3", "rm", "/root/.ssh/authorized_keys")
	g := guestbook{f.cluster}
	g.deploy()

	const upgrade = "clusterctl machine upgrade --all --yes "
	f.isRefused(upgrade, 1, "nothing is changed", "--ssh m3=USER@HOST")
	f.isRefused(upgrade+"--ssh m3=root@m2", 1, "that is another machine, m2")
	f.pipe("m2", []byte("#!/bin/sh\nexit 101\n"), "install /dev/stdin "+restartPolicy)
	f.isRefused(upgrade+"--ssh m3=admin@m3", 1, "m2: its /usr/sbin/policy-rc.d")
	f.must("m2", "rm", restartPolicy)
	f.isRefused(upgrade+"--ssh m3=admin@m3 --backup-dir /root/backups", 1, "back up the cluster")
	f.havePackages(lastVersion, lastVersion, lastVersion)

	f.disturbsNothing(g.visit(ingressAddress, false), guestbookURL+"?visitor", []string{"book-front.service", "book-store.service"}, func() {
		f.types("{ setsid " + upgrade + "--ssh m3=admin@m3 >first.log 2>&1 & echo $! >pid; }")
		f.eventually("the first installation begins", 4*soon, func() (string, bool) {
			log := f.types("cat first.log")
			return log, strings.Contains(log, "installing")
		})
		f.types("kill -KILL -$(cat pid)") // with its ssh processes
		r := f.tries(upgrade + "--ssh m3=admin@m3")
		t.Log(r)
		if r.code != 0 {
			t.FailNow()
		}
	})
	f.havePackages(presentVersion, presentVersion, presentVersion)
	f.must("m2", "grep", "-qx", "# edited", "/etc/clusterd/clusterd.conf")
	f.canRestore(f.types("cat first.log"))
	g.inSync("book_data")
	// The cluster has recorded the login of m3.
	f.isRefused(upgrade+"--package old", 1, "m3: it has "+presentVersion+", which is newer")
}

// TestMachineUpgradeOfSmallClusters restarts the only control machine, which is also the client's
// endpoint, under a fenced unit: from the last release, and once more from the present programs.
func TestMachineUpgradeOfSmallClusters(t *testing.T) {
	t.Parallel()
	for _, machines := range []int{1, 2} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			takeTurn(t)
			f := madeByHand(t, fmt.Sprint("small", machines), machines)
			f.write("compose.yaml", helloProject+fmt.Sprintf("      Fencing: lease\n      Prefer: hostname=m%d\n", machines)+
				fmt.Sprintf("    volumes: [data:/data]\nvolumes: {data: {x-cluster: {Copies: %d}}}\n", machines))
			for _, line := range f.threeCommands()[1:] {
				f.types(line)
			}
			f.disturbsNothing(f.seesHello(), helloURL, []string{"hello-web.service"}, func() {
				t.Log(f.types("clusterctl machine upgrade --all --yes 2>&1"))
				f.unpack(nativeArchive(t, laterVersion))
				t.Log(f.types("clusterctl --endpoint ssh://root@m1 machine upgrade --all --yes --to-key .ssh/servers.pub --backup-dir mine 2>&1"))
			})
			f.havePackages(slices.Repeat([]string{laterVersion}, machines)...)
			f.types("! test -e mine/*/backup.key && scp -q mine/*/cluster.backup .ssh/servers root@m1: && ssh root@m1 clusterd restore --check --key servers cluster.backup")
		})
	}
}

// TestMachineUpgradeStops at a machine whose clusterd doesn't start again, and goes on after the repair.
func TestMachineUpgradeStops(t *testing.T) {
	takeTurn(t)
	f := madeByHand(t, "stops", 3)
	f.eventually("all are control machines", 2*soon, func() (string, bool) {
		control, _, err := f.members("m1")
		return fmt.Sprint(control, err), len(control) == 3
	})
	f.ctl("start", f.file("stays.service", sleeper("[X-Cluster]\nGlobal=yes\n")))
	before := f.runs([]string{"stays.service"})
	f.must("m2", "sh", "-c", "echo Nonsense >>/etc/clusterd/clusterd.conf")

	const upgrade = "clusterctl machine upgrade --yes "
	f.isRefused(upgrade+"--all --timeout 10s", 1, "stopped at m2", "journalctl -u clusterd", "Not begun: m3, m1", "doesn't start again")
	f.isRefused(upgrade+"--all --timeout 1s", 1, "the cluster is not well", "clusterd.service fails on m2")
	f.isRefused(upgrade+"m3 --timeout 1s --ignore-problems", 1, "without m2, the restart of m3")
	f.havePackages(lastVersion, presentVersion, lastVersion)

	f.must("m2", "sed", "-i", "/^Nonsense/d", "/etc/clusterd/clusterd.conf")
	f.types(upgrade + "--all --ignore-problems")
	f.havePackages(presentVersion, presentVersion, presentVersion)
	if after := f.runs([]string{"stays.service"}); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
