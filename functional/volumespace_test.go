package functional

import (
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestOneVolumeLeavesRoomForOthers has a unit with a limit, and one that fills the pool.
func TestOneVolumeLeavesRoomForOthers(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, lab.Options{Name: "space", Machines: 2, Machine: lab.Kind{DiskBytes: 6 << 30}})}
	const sleeps = "[Container]\nImage=busybox\nRunInit=yes\nExec=sleep infinity\n"
	const volume = "[Volume]\nVolumeName=spool\n[X-Cluster]\nCopies=2\nMaxLoss=1min\nUpdateSettle=0\nDataMax="
	const pool = "/var/lib/nsrun/pool"
	awaitOn := func(machine, what, script string) {
		t.Helper()
		l.eventually(what, copyFailover, func() (string, bool) {
			out, code := l.on(machine, "sh", "-ec", script)
			return out, code == 0
		})
	}
	refused := func(when string) {
		t.Helper()
		if r := l.try("exec", "spool", "sh", "-c", "dd if=/dev/zero bs=64k count=640 >>/data/big"); !strings.Contains(r.stderr, "uota exceeded") {
			t.Fatalf("%s, a write beyond the limit: %s", when, r)
		}
	}
	l.ctl("start", l.file("spool.volume", volume+"32M\n"), l.file("spool.container", sleeps+"Volume=spool.volume:/data\n"))
	first, second := l.inSync("spool")
	l.must(first, "sh", "-ec", "cd /var/lib/nsrun/volumes/spool; btrfs subvolume create inner; echo nested >inner/file")
	empty := strings.Fields(l.ctl("volume", "snapshots", "spool", "-o", "name"))[0]
	const sparse = "/var/lib/nsrun/volumes/spool/sparse"
	l.must(first, "sh", "-ec", "for at in 0 100 200; do dd if=/dev/zero of="+sparse+" bs=16k seek=$at count=1; done")
	awaitOn(second, "a sparse file arrives", "find "+pool+"/spool/snapshots -name sparse -size +3M | grep -q .")
	l.must(first, "fallocate", "-p", "-o", "1600K", "-l", "16K", sparse)
	refused("at first")
	l.reports("is at the limit of 32 MiB, beyond which the writes of spool.service fail")
	l.reports(`the subvolume "spool/inner"`)

	l.ctl("volume", "move", "spool", second)
	l.active("spool.service")
	l.ctl("exec", "spool", "grep", "nested", "/data/inner/file")
	_, oldKernel := l.on(first, "sh", "-c", "(echo 6.17; uname -r) | sort -CV")
	if oldKernel == 0 && l.must(second, "stat", "-c", "%b", sparse) != "64" {
		t.Errorf("a punched hole has arrived as zeros: %s", l.must(second, "du", sparse))
	}
	refused("after a move")
	l.ctl("volume", "restore", "spool", "--at", empty, "--stop")
	l.active("spool.service")
	refused("after a restore")
	l.ctl("exec", "spool", "sh", "-ec", "rm /data/big; echo fits >/data/small")
	l.eventually("only the snapshot from before the restore has the old data", soon, func() (string, bool) {
		sizes := l.try("volume", "snapshots", "spool", "--sizes")
		return sizes.String(), strings.Contains(sizes.stdout, " MiB") && strings.Contains(sizes.stderr, "limited to 32 MiB")
	})
	was := l.identity(second, "spool.service")
	l.ctl("start", "--replace", l.file("spool.volume", volume+"10G\n"))

	// The other unit's deleted data is only in a snapshot of yesterday, and then images fill the disk.
	l.ctl("start", l.file("logs.container", sleeps+"Volume=logs:/data\n[X-Cluster]\nCopies=1\nMachineID="+first+"\n"))
	const old = pool + "/logs/history/20200101T000000.000Z-daily"
	for i := range 2 {
		awaitOn(first, "the pool grows", "fallocate -l 1G "+pool+"/logs/live/logs/"+strconv.Itoa(i))
	}
	l.must(first, "sh", "-ec", "cd "+pool+"/logs; btrfs subvolume snapshot -r live "+old+"; rm live/logs/*")
	awaitOn(first, "the disk is full", `cd /var/lib; more() { fallocate -l $(($(df -m --output=avail $1 | tail -1) - $2))M $(mktemp -p $1); }
		test $(df -m --output=avail nsrun/pool | tail -1) -gt 1024; more . 300; more nsrun/pool/logs/live/logs 600`)
	if said := l.reports("is the largest user of the pool on " + first); !strings.Contains(said, "logs") {
		t.Errorf("another volume is blamed: %s", said)
	}
	awaitOn(first, "the disk gets the snapshot's room", "test ! -e "+old+"; test $(df -m --output=avail /var/lib | tail -1) -gt 1000")
	for _, machine := range []string{first, second} {
		awaitOn(machine, "quotas are off", "! btrfs qgroup show "+pool)
	}
	if l.identity(second, "spool.service") != was {
		t.Error("a new limit has restarted the unit")
	}
}
