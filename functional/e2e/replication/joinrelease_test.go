package replication

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// Two services share the volume that joins, and the release changes only one of them.
func TestJoinInAReleaseIsReadyForAFailover(t *testing.T) {
	cluster.TakeTurn(t)
	l := storage.Ledger{Cluster: cluster.Boot(t, cluster.Servers(lab.Options{Name: "joins"})).With("", "m1")}
	const media = storage.IdleBox + "Volume=media:/media\n[X-Cluster]\nPrefer=hostname=m3\n"
	files := map[string]string{
		"rows.volume":      "[Volume]\nVolumeName=rows\n[X-Cluster]\nCopies=2\nMaxLoss=1min\n",
		"ledger.container": storage.LedgerUnit,
		"cache.container":  storage.IdleBox + "Volume=rows.volume:/rows\n[X-Cluster]\nData=fresh\n",
		"web.container":    media,
		"cron.container":   media,
	}
	l.Ctl("apply", "--yes", "--set", "shop", l.DirWith(files))
	l.Write("first")
	l.Ctl("exec", "web", "sh", "-c", "echo photo >/media/log")
	l.Must("m3", "grep", "-q", "nsrun/pool .*flushoncommit", "/proc/mounts")

	files["web.container"] += "MachineOf=ledger.service\n[Container]\nEnvironment=VERSION=2\n"
	t.Log(l.Ctl("apply", "--yes", "--set", "shop", l.DirWith(files)))
	_, standby := storage.InSync(l.Cluster, "media")
	l.Eventually("the standby has the volume, and no problem is left", cluster.CopyFailover, func() (string, bool) {
		copied, _ := l.On(standby, "sh", "-c", "cat /var/lib/nsrun/pool/*/snapshots/*/media/log")
		status := l.Try("status").Stdout
		return copied + status, strings.Contains(copied, "photo") && strings.Contains(status, "all is well")
	})
	t.Log(l.Ctl("events"))

	hasData := func(machine string) {
		l.RunsWith(machine, "first")
		l.ComesToPrint("photo", "exec", "cron", "cat", "/media/log")
	}
	losesPower(l.Cluster, "m3")
	hasData(standby)

	third := map[string]string{"m1": "m2", "m2": "m1"}[standby]
	l.Ctl("volume", "move", "rows", third) // beside the unit with Data=fresh
	hasData(third)
}
