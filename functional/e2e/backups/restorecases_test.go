package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// forgeFiles is a compose project whose job and service both fail on an empty volume.
const forgeFiles = `-- forge/compose.yaml --
x-base: &base {image: busybox, stop_signal: KILL, network_mode: none}
services:
  migrate:
    <<: *base
    command: test -s /data/n
    volumes: ["data:/data"]
  db:
    <<: *base
    command: sh -c 'test -s /data/n && exec sleep infinity'
    volumes: ["data:/data", "unused:/unused"]
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-cluster: {Prefer: hostname=m2, UpdateSettle: 1}
  web:
    <<: *base
    command: sleep infinity
    depends_on: [db]
    x-cluster: {UpdateSettle: 1}
volumes:
  unused:
  data:
    x-cluster: {Backup: yearly, Prefer: hostname=m2}
-- wiki.container --
[Container]
Image=busybox
Exec=sleep infinity
StopSignal=KILL
Volume=wiki:/data
[X-Cluster]
Prefer=hostname=m2
Copies=2
MaxLoss=1min
DataMax=64M
Backup=yearly
BackupSecret=other
`

// restoreCases is a cluster whose repository is on m1, behind sshd.
type restoreCases struct {
	*cluster.Cluster
	secret, dir string
}

// TestRepositoryBringsApplicationsBack goes through the rarer cases of clusterctl restore.
func TestRepositoryBringsApplicationsBack(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "restorecases", Machines: 2})
	r := restoreCases{c, storage.ServeSFTP(c, "m1"), console.Unpack(c, forgeFiles)}
	c.Must("m1", "sh", "-ec", `cd $(mktemp -d); set -a; eval "$0"; restic init; mkdir forge_data
		for year in 2020 2021; do echo $year >forge_data/n; restic backup -q --host clusterd --tag forge_data --tag history=former --time "$year-01-01 00:00:00" forge_data; done`, r.secret)
	r.setRepository("backup", r.secret)
	r.setRepository("other", r.secret)
	r.firstReleaseIsHeld()
	r.onePasswordIsWrong()
	r.standbyGetsTheResult()
	r.primaryIsRemoved()
}

func (r restoreCases) setRepository(name, text string) {
	r.Ctl("secret", "set", name, r.File(name+".env", text))
}

func (r restoreCases) has(unit, want string) {
	r.Helper()
	r.Eventually(unit+" has "+want, 2*time.Minute, func() (string, bool) {
		got := r.Try("exec", unit, "cat", "/data/n")
		return got.String(), strings.TrimSpace(got.Stdout) == want
	})
}

func (r restoreCases) firstReleaseIsHeld() {
	r.Refused(1, []string{"clusterctl restore --set forge"}, "apply", "--yes", r.dir+"/forge")
	r.Refused(2, []string{"--yes"}, "restore", "--set", "forge")
	r.Log(r.Ctl("restore", "--set", "forge", "--at", "2020-06-01 00:00", "--yes"))
	r.has("forge-db", "2020")
	r.Eventually("the release is good", 2*time.Minute, func() (string, bool) {
		text := r.Ctl("history", "--set", "forge")
		return text, strings.Contains(text, "good")
	})
}

func (r restoreCases) onePasswordIsWrong() {
	r.In(r.dir, "start", "wiki.container")
	r.Ctl("exec", "wiki", "sh", "-c", "echo saved >/data/n")
	r.Ctl("volume", "backup", "wiki")
	r.Ctl("exec", "wiki", "sh", "-c", "echo later >/data/n")
	r.setRepository("other", r.secret+"RESTIC_PASSWORD=wrong\n")
	r.Refused(1, []string{"wrong password"}, "volume", "restore", "wiki", "--from-backup", "--replace", "--stop")
	r.Refused(1, []string{"restore wiki.service", "wrong password"}, "restore", "--all", "--yes")
	r.has("forge-db", "2021")
	r.has("wiki", "later")
	r.setRepository("other", r.secret)
}

func (r restoreCases) standbyGetsTheResult() {
	storage.InSync(r.Cluster, "wiki")
	r.Ctl("volume", "restore", "wiki", "--from-backup", "--at", "now", "--replace", "--stop")
	r.CutPower("m2")
	r.AwaitState("m2", "dead")
	r.has("wiki", "saved")
}

func (r restoreCases) primaryIsRemoved() {
	r.Ctl("machine", "remove", "m2", "--yes")
	r.Log(r.Ctl("restore", "--set", "forge", "--yes"))
	r.has("forge-db", "2021")
	r.Ctl("volume", "backup", "--all", "--take-over", "--yes")
	r.Eventually("no problem of the application is left", time.Minute, func() (string, bool) {
		text := r.Try("volume", "problems").String()
		return text, !strings.Contains(text, "forge")
	})
}
