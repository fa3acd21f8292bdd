package functional

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// Two services share the volume that joins, and the release changes only one of them.
func TestJoinInAReleaseIsReadyForAFailover(t *testing.T) {
	takeTurn(t)
	l := ledger{ownCluster(t, servers(lab.Options{Name: "joins"})).with("", "m1")}
	const media = idleBox + "Volume=media:/media\n[X-Cluster]\nPrefer=hostname=m3\n"
	files := map[string]string{
		"rows.volume":      "[Volume]\nVolumeName=rows\n[X-Cluster]\nCopies=2\nMaxLoss=1min\n",
		"ledger.container": ledgerUnit,
		"cache.container":  idleBox + "Volume=rows.volume:/rows\n[X-Cluster]\nData=fresh\n",
		"web.container":    media,
		"cron.container":   media,
	}
	l.ctl("apply", "--yes", "--set", "shop", l.dir(files))
	l.write("first")
	l.ctl("exec", "web", "sh", "-c", "echo photo >/media/log")
	l.must("m3", "grep", "-q", "nsrun/pool .*flushoncommit", "/proc/mounts")

	files["web.container"] += "MachineOf=ledger.service\n[Container]\nEnvironment=VERSION=2\n"
	t.Log(l.ctl("apply", "--yes", "--set", "shop", l.dir(files)))
	_, standby := l.inSync("media")
	l.eventually("the standby has the volume, and no problem is left", copyFailover, func() (string, bool) {
		copied, _ := l.on(standby, "sh", "-c", "cat /var/lib/nsrun/pool/*/snapshots/*/media/log")
		status := l.try("status").stdout
		return copied + status, strings.Contains(copied, "photo") && strings.Contains(status, "all is well")
	})
	t.Log(l.ctl("events"))

	hasData := func(machine string) {
		l.runsWith(machine, "first")
		l.comesToPrint("photo", "exec", "cron", "cat", "/media/log")
	}
	l.losesPower("m3")
	hasData(standby)

	third := map[string]string{"m1": "m2", "m2": "m1"}[standby]
	l.ctl("volume", "move", "rows", third) // beside the unit with Data=fresh
	hasData(third)
}
