package functional

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUnitOutlivesItsPoolAndAnUnfitStandby does so while no machine can reach the image registry.
func TestUnitOutlivesItsPoolAndAnUnfitStandby(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "standby"}))}
	withCopies := func(n string) string {
		return l.file("ledger.container", strings.Replace(ledgerUnit, "RunInit", "PublishPort=8080:80\nRunInit", 1)+
			"UpdateSettle=0\nMaxLoss=1min\nCopies="+n+"\n")
	}
	l.ctl("start", l.file("rows.volume", "[Volume]\nVolumeName=rows\n"), withCopies("3"))
	l.everywhere("nft", "add table inet test; add chain inet test out { type filter hook output priority 0; }; add rule inet test out tcp dport 5000 reject with tcp reset")
	l.ctl("start", "--replace", "--unprotect=rows,wal", withCopies("2"))
	l.write("sent")
	if log := l.ctl("exec", "ledger", "cat", "/wal/log"); strings.Count(log, "started") != 1 {
		t.Errorf("another number of standbys has restarted the unit:\n%s", log)
	}
	primary, standby := l.inSync("rows")
	third := slices.DeleteFunc(l.running(), func(m string) bool { return m == primary || m == standby })[0]
	l.eventually("the standby has the pinned image", soon, func() (string, bool) {
		images, _ := l.on(standby, "nsrun", "images", "--digests")
		return images, strings.Contains(images, "busybox")
	})

	l.ctl("machine", "cordon", third)                         // or it would replace the standby in a minute
	l.ctl("image", "push", l.archiveWith("rival:1", "rival")) // only an image registry could resolve busybox's tag
	l.ctl("start", l.file("rival.container", "[Container]\nImage=rival:1\nRunInit=yes\nExec=sleep infinity\nPublishPort=8080:80\n[X-Cluster]\nMachineMetadata=hostname="+standby+"\n"))
	l.arrives(standby, "sent")
	l.reports("not ready: " + standby + " can't run ledger.service: port 8080/tcp is taken by rival.service")

	l.must(primary, "mount", "-o", "remount,ro", "/var/lib/nsrun/pool")
	if said := l.reports("can't use the pool on " + primary); strings.Contains(said, "keep up") {
		t.Errorf("the standby is blamed: %s", said)
	}
	l.reports("is on " + standby + ", which can't run ledger.service")
	l.ctl("machine", "restore", third)
	l.runsWith(third, "sent")
	story := `(?s)takes over from ` + primary + `; up to \d+ s of writes are lost.*moved from ` + standby + ` to ` + third
	if said := l.ctl("events"); !regexp.MustCompile(story).MatchString(said) {
		t.Errorf("the events are:\n%s", said)
	}
}
