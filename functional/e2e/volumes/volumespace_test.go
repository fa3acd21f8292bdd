package volumes

import (
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestOneVolumeLeavesRoomForOthers has a unit with a limit, and one that fills the pool.
func TestOneVolumeLeavesRoomForOthers(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t,
		lab.Options{Name: "space", Machines: 2, Machine: lab.Kind{DiskBytes: 6 << 30}})}
	const sleeps = "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"
	const volume = "[Volume]\nVolumeName=spool\n[X-Cluster]\nCopies=2\nMaxLoss=1min\nUpdateSettle=0\nDataMax="
	const pool = "/var/lib/nsrun/pool"
	awaitOn := func(machine, what, script string) {
		t.Helper()
		l.Eventually(what, cluster.CopyFailover, func() (string, bool) {
			out, code := l.On(machine, "sh", "-ec", script)
			return out, code == 0
		})
	}
	refused := func(when string) {
		t.Helper()
		if r := l.Try("exec", "spool", "sh", "-c", "dd if=/dev/zero bs=64k count=640 >>/data/big"); !strings.Contains(r.Stderr, "uota exceeded") {
			t.Fatalf("%s, a write beyond the limit: %s", when, r)
		}
	}
	l.Ctl("start", l.File("spool.volume", volume+"32M\n"), l.File("spool.container", sleeps+"Volume=spool.volume:/data\n"))
	first, second := storage.InSync(l.Cluster, "spool")
	l.Must(first, "sh", "-ec", "cd /var/lib/nsrun/volumes/spool; btrfs subvolume create inner; echo nested >inner/file")
	empty := strings.Fields(l.Ctl("volume", "snapshots", "spool", "-o", "name"))[0]
	const sparse = "/var/lib/nsrun/volumes/spool/sparse"
	l.Must(first, "sh", "-ec", "for at in 0 100 200; do dd if=/dev/zero of="+sparse+" bs=16k seek=$at count=1; done")
	awaitOn(second, "a sparse file arrives", "find "+pool+"/spool/snapshots -name sparse -size +3M | grep -q .")
	l.Must(first, "fallocate", "-p", "-o", "1600K", "-l", "16K", sparse)
	refused("at first")
	l.Reports("is at the limit of 32 MiB, beyond which the writes of spool.service fail")
	l.Reports(`the subvolume "spool/inner"`)

	l.Ctl("volume", "move", "spool", second)
	l.Active("spool.service")
	l.Ctl("exec", "spool", "grep", "nested", "/data/inner/file")
	_, oldKernel := l.On(first, "sh", "-c", "(echo 6.17; uname -r) | sort -CV")
	if oldKernel == 0 && l.Must(second, "stat", "-c", "%b", sparse) != "64" {
		t.Errorf("a punched hole has arrived as zeros: %s", l.Must(second, "du", sparse))
	}
	refused("after a move")
	l.Ctl("volume", "restore", "spool", "--at", empty, "--stop")
	l.Active("spool.service")
	refused("after a restore")
	l.Ctl("exec", "spool", "sh", "-ec", "rm /data/big; echo fits >/data/small")
	l.Eventually("only the snapshot from before the restore has the old data", cluster.Soon, func() (string, bool) {
		sizes := l.Try("volume", "snapshots", "spool", "--sizes")
		return sizes.String(), strings.Contains(sizes.Stdout, " MiB") && strings.Contains(sizes.Stderr, "limited to 32 MiB")
	})
	was := l.Identity(second, "spool.service")
	l.Ctl("start", "--replace", l.File("spool.volume", volume+"10G\n"))

	// The other unit's deleted data is only in a snapshot of yesterday, and then images fill the disk.
	l.Ctl("start", l.File("logs.container", sleeps+"Volume=logs:/data\n[X-Cluster]\nCopies=1\nMachineID="+first+"\n"))
	const old = pool + "/logs/history/20200101T000000.000Z-daily"
	for i := range 2 {
		awaitOn(first, "the pool grows", "fallocate -l 1G "+pool+"/logs/live/logs/"+strconv.Itoa(i))
	}
	l.Must(first, "sh", "-ec", "cd "+pool+"/logs; btrfs subvolume snapshot -r live "+old+"; rm live/logs/*")
	awaitOn(first, "the disk is full", `cd /var/lib; more() { fallocate -l $(($(df -m --output=avail $1 | tail -1) - $2))M $(mktemp -p $1); }
		test $(df -m --output=avail nsrun/pool | tail -1) -gt 1024; more . 300; more nsrun/pool/logs/live/logs 600`)
	if said := l.Reports("is the largest user of the pool on " + first); !strings.Contains(said, "logs") {
		t.Errorf("another volume is blamed: %s", said)
	}
	awaitOn(first, "the disk gets the snapshot's room", "test ! -e "+old+"; test $(df -m --output=avail /var/lib | tail -1) -gt 1000")
	for _, machine := range []string{first, second} {
		awaitOn(machine, "quotas are off", "! btrfs qgroup show "+pool)
	}
	if l.Identity(second, "spool.service") != was {
		t.Error("a new limit has restarted the unit")
	}
}
