package upgrades

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// TestMachineUpgradeFromTheLastRelease upgrades a [guestbook], with an interruption during the
// first installation. m3 admits only a user with sudo.
func TestMachineUpgradeFromTheLastRelease(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.MadeByHand(t, "from-last", 3)
	f.AddSudoUser("m3", "admin", "")
	f.Must("m3", "rm", "/root/.ssh/authorized_keys")
	g := guestbook{f.Cluster}
	g.deploy()

	const upgrade = "clusterctl machine upgrade --all --yes "
	f.IsRefused(upgrade, 1, "nothing is changed", "--ssh m3=USER@HOST")
	f.IsRefused(upgrade+"--ssh m3=root@m2", 1, "that is another machine, m2")
	f.Pipe("m2", []byte("#!/bin/sh\nexit 101\n"), "install /dev/stdin "+packaging.RestartPolicy)
	f.IsRefused(upgrade+"--ssh m3=admin@m3", 1, "m2: its /usr/sbin/policy-rc.d")
	f.Must("m2", "rm", packaging.RestartPolicy)
	f.IsRefused(upgrade+"--ssh m3=admin@m3 --backup-dir /root/backups", 1, "back up the cluster")
	f.HavePackages(packaging.LastVersion, packaging.LastVersion, packaging.LastVersion)

	f.DisturbsNothing(website.Visit(g.Cluster, website.IngressAddress, false), guestbookURL+"?visitor",
		[]string{"book-front.service", "book-store.service"}, func() {
			f.Type("{ setsid " + upgrade + "--ssh m3=admin@m3 >first.log 2>&1 & echo $! >pid; }")
			f.Eventually("the first installation begins", 4*cluster.Soon, func() (string, bool) {
				log := f.Type("cat first.log")
				return log, strings.Contains(log, "installing")
			})
			f.Type("kill -KILL -$(cat pid)") // with its ssh processes
			r := f.Tries(upgrade + "--ssh m3=admin@m3")
			t.Log(r)
			if r.Code != 0 {
				t.FailNow()
			}
		})
	f.HavePackages(packaging.PresentVersion, packaging.PresentVersion, packaging.PresentVersion)
	f.Must("m2", "grep", "-qx", "# edited", "/etc/clusterd/clusterd.conf")
	f.CanRestore(f.Type("cat first.log"))
	storage.InSync(g.Cluster, "book_data")
	// The cluster has recorded the login of m3.
	f.IsRefused(upgrade+"--package old", 1, "m3: it has "+packaging.PresentVersion+", which is newer")
}

// TestMachineUpgradeOfSmallClusters restarts the only control machine, which is also the client's
// endpoint, under a fenced unit: from the last release, and once more from the present programs.
func TestMachineUpgradeOfSmallClusters(t *testing.T) {
	t.Parallel()
	for _, machines := range []int{1, 2} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			cluster.TakeTurn(t)
			f := freshlab.MadeByHand(t, fmt.Sprint("small", machines), machines)
			f.Write("compose.yaml", freshlab.HelloProject+fmt.Sprintf("      Fencing: lease\n      Prefer: hostname=m%d\n", machines)+
				fmt.Sprintf("    volumes: [data:/data]\nvolumes: {data: {x-cluster: {Copies: %d}}}\n", machines))
			for _, line := range f.ThreeCommands()[1:] {
				f.Type(line)
			}
			f.DisturbsNothing(f.SeesHello(), freshlab.HelloURL, []string{"hello-web.service"}, func() {
				t.Log(f.Type("clusterctl machine upgrade --all --yes 2>&1"))
				f.Unpack(freshlab.NativeArchive(t, packaging.LaterVersion))
				t.Log(f.Type("clusterctl --endpoint ssh://root@m1 machine upgrade --all --yes --to-key .ssh/servers.pub --backup-dir mine 2>&1"))
			})
			f.HavePackages(slices.Repeat([]string{packaging.LaterVersion}, machines)...)
			f.Type("! test -e mine/*/backup.key && scp -q mine/*/cluster.backup .ssh/servers root@m1: && ssh root@m1 clusterd restore --check --key servers cluster.backup")
		})
	}
}

// TestMachineUpgradeStops at a machine whose clusterd doesn't start again, and goes on after the repair.
func TestMachineUpgradeStops(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.MadeByHand(t, "stops", 3)
	f.Eventually("all are control machines", 2*cluster.Soon, func() (string, bool) {
		control, _, err := controlplane.Members(f.Cluster, "m1")
		return fmt.Sprint(control, err), len(control) == 3
	})
	f.Ctl("start", f.File("stays.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\n")))
	before := packaging.Runs(f.Cluster, []string{"stays.service"})
	f.Must("m2", "sh", "-c", "echo Nonsense >>/etc/clusterd/clusterd.conf")

	const upgrade = "clusterctl machine upgrade --yes "
	f.IsRefused(upgrade+"--all --timeout 10s", 1, "stopped at m2", "journalctl -u clusterd", "Not begun: m3, m1", "doesn't start again")
	f.IsRefused(upgrade+"--all --timeout 1s", 1, "the cluster is not well", "clusterd.service fails on m2")
	f.IsRefused(upgrade+"m3 --timeout 1s --ignore-problems", 1, "without m2, the restart of m3")
	f.HavePackages(packaging.LastVersion, packaging.PresentVersion, packaging.LastVersion)

	f.Must("m2", "sed", "-i", "/^Nonsense/d", "/etc/clusterd/clusterd.conf")
	f.Type(upgrade + "--all --ignore-problems")
	f.HavePackages(packaging.PresentVersion, packaging.PresentVersion, packaging.PresentVersion)
	if after := packaging.Runs(f.Cluster, []string{"stays.service"}); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}
