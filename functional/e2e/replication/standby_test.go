package replication

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestUnitOutlivesItsPoolAndAnUnfitStandby does so while no machine can reach the image registry.
func TestUnitOutlivesItsPoolAndAnUnfitStandby(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "standby"}))}
	withCopies := func(n string) string {
		return l.File("ledger.container", strings.Replace(storage.LedgerUnit, "RunInit", "PublishPort=8080:80\nRunInit", 1)+
			"UpdateSettle=0\nMaxLoss=1min\nCopies="+n+"\n")
	}
	l.Ctl("start", l.File("rows.volume", "[Volume]\nVolumeName=rows\n"), withCopies("3"))
	l.Everywhere("nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 5000 reject with tcp reset")
	l.Ctl("start", "--replace", "--unprotect=rows,wal", withCopies("2"))
	l.Write("sent")
	if log := l.Ctl("exec", "ledger", "cat", "/wal/log"); strings.Count(log, "started") != 1 {
		t.Errorf("another number of standbys has restarted the unit:\n%s", log)
	}
	primary, standby := storage.InSync(l.Cluster, "rows")
	third := slices.DeleteFunc(l.Running(), func(m string) bool { return m == primary || m == standby })[0]
	l.Eventually("the standby has the pinned image", cluster.Soon, func() (string, bool) {
		images, _ := l.On(standby, "nsrun", "images", "--digests")
		return images, strings.Contains(images, "busybox")
	})

	// or it would replace the standby in a minute
	l.Ctl("machine", "cordon", third)
	// only an image registry could resolve busybox's tag
	l.Ctl("image", "push", testimages.ArchiveWith(l.Cluster, "rival:1", "rival"))
	l.Ctl("start", l.File("rival.container", "[Container]\nImage=rival:1\nRunInit=yes\nExec=sleep infinity\n"+
		"PublishPort=8080:80\n[X-Cluster]\nMachineMetadata=hostname="+standby+"\n"))
	l.Arrives(standby, "sent")
	l.Reports("not ready: " + standby + " can't run ledger.service: port 8080/tcp is taken by rival.service")

	l.Must(primary, "mount", "-o", "remount,ro", "/var/lib/nsrun/pool")
	if said := l.Reports("can't use the pool on " + primary); strings.Contains(said, "keep up") {
		t.Errorf("the standby is blamed: %s", said)
	}
	l.Reports("is on " + standby + ", which can't run ledger.service")
	l.Ctl("machine", "restore", third)
	l.RunsWith(third, "sent")
	story := `(?s)takes over from ` + primary + `; up to \d+ s of writes are lost.*moved from ` + standby + ` to ` + third
	if said := l.Ctl("events"); !regexp.MustCompile(story).MatchString(said) {
		t.Errorf("the events are:\n%s", said)
	}
}
