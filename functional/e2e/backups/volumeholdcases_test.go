package backups

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

// holdCases is a cluster whose repository is on m1, behind sshd. A former site has left backups there.
type holdCases struct {
	*cluster.Cluster
	secret string
}

// TestRepositoryHoldsNewVolumes goes through the rarer ways into and out of a hold.
func TestRepositoryHoldsNewVolumes(t *testing.T) {
	cluster.TakeTurn(t)
	h := holdCases{Cluster: cluster.Boot(t, lab.Options{Name: "holdcases", Machines: 2})}
	h.secret = storage.ServeSFTP(h.Cluster, "m1")
	h.Must("m1", "sh", "-ec", `cd $(mktemp -d); set -a; eval "$0"; restic init
		for v in late unheard extra job_rows; do mkdir $v; echo 42 >$v/sum; restic backup -q --host clusterd --tag $v --tag history=former $v; done`, h.secret)
	h.secretIsSetLater()
	h.repositoryIsDown()
	h.passwordIsWrong()
	h.releaseIsRolledBack()
	h.volumeIsAdded()
	h.diskIsWiped()
}

func (h holdCases) container(name, keys string, volumes ...string) string {
	text := "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\nNetwork=none\n"
	for _, volume := range volumes {
		text += "Volume=" + volume + ":/" + volume + "\n"
	}
	return h.File(name+".container", text+"[X-Cluster]\nMachineID=m2\n"+keys)
}

func (h holdCases) secretIsSetLater() {
	h.Refused(1, []string{"volume late is new", "secret set backup"}, "start", h.container("late", "Backup=yearly\n", "late"))
	h.Refused(1, []string{"late is new, but has a backup"}, "secret", "set", "backup", h.File("secret", h.secret))
	diagnosis.AwaitAdvice(h.Cluster, "volume promote late", "clusterctl restore late")
	h.Agreeing("destroy", "late")
	h.Ctl("start", "--timeout", "2m", h.container("late", "Data=fresh\n", "late"))
	h.Agreeing("destroy", "late")
	h.Agreeing("volume", "rm", "late", "--yes")
	h.Ctl("start", h.container("late", "Backup=yearly\n", "late"))
	h.Agreeing("destroy", "late")
	h.Agreeing("volume", "rm", "late", "--yes")
}

func (h holdCases) repositoryIsDown() {
	h.SetSecret("down", "RESTIC_REPOSITORY=sftp://backups@10.77.0.11:9//repo\nRESTIC_PASSWORD=horse\n")
	unheard := h.container("unheard", "Backup=yearly\nBackupSecret=down\n", "unheard")
	h.Refused(1, []string{"volume unheard is new", "volume promote unheard"}, "start", unheard)
	diagnosis.AdviceShows(h.Cluster, "make the repository reachable", "clusterctl volume backups unheard", "can log in there")
	h.Ctl("volume", "promote", "unheard", "--yes")
	h.BecomeActive("unheard.service")
}

func (h holdCases) passwordIsWrong() {
	h.SetSecret("typo", h.secret+"RESTIC_PASSWORD=hose\n")
	h.Refused(1, []string{"wrong password", "correct the secret typo"}, "start",
		h.container("first", "Backup=yearly\nBackupSecret=typo\n", "first"))
	diagnosis.AdviceShows(h.Cluster, "is new, and may have backups", "clusterctl volume backups first", "wrong password")
	h.SetSecret("typo", h.secret)
	h.BecomeActive("first.service")
	h.Agreeing("destroy", "first")
	h.Agreeing("volume", "rm", "first", "--yes")
}

func (h holdCases) releaseIsRolledBack() {
	const first = "-- job/compose.yaml --\nservices:\n  web:\n    image: busybox\n    command: sleep infinity\n    stop_signal: KILL\n    network_mode: none\n"
	h.Ctl("apply", "--yes", console.Unpack(h.Cluster, first)+"/job")
	second := console.Unpack(h.Cluster, first+`    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: busybox
    command: touch /rows/schema
    network_mode: none
    volumes: ["rows:/rows"]
    x-cluster: {Backup: yearly}
volumes:
  rows:
`) + "/job"
	h.Ctl("apply", "--yes", "--no-block", "--job-timeout", "20s", second)
	h.Eventually("the release is rolled back", 2*time.Minute, func() (string, bool) {
		text := h.Ctl("history", "--set", "job")
		return text, strings.Contains(text, "rolled back")
	})
	h.Refused(1, []string{"job_rows is new"}, "apply", "--yes", second)
	h.Ctl("volume", "promote", "job_rows", "--yes")
	h.Ctl("apply", "--yes", second)
}

func (h holdCases) volumeIsAdded() {
	h.Ctl("start", h.container("db", "Backup=yearly\n", "base"))
	h.Ctl("exec", "db", "sh", "-c", "echo 1 >/base/sum")
	h.Ctl("volume", "backup", "base")
	h.Ctl("exec", "db", "sh", "-c", "echo 2 >/base/sum")
	h.Refused(1, []string{"volume extra is new"}, "start", "--replace", h.container("db", "Backup=yearly\n", "base", "extra"))
	diagnosis.AdviceEnds(h.Cluster, "volume promote extra", "clusterctl stop db; clusterctl volume restore extra --from-backup --replace --leave-out base; clusterctl start db")
	if got := h.Ctl("exec", "db", "cat", "/base/sum", "/extra/sum"); got != "2\n42\n" {
		h.Errorf("the volumes have %q", got)
	}
}

func (h holdCases) diskIsWiped() {
	h.Ctl("start", h.container("wiki", "Backup=yearly\n", "pages"))
	h.Ctl("exec", "wiki", "touch", "/pages/home")
	h.Ctl("volume", "backup", "pages")
	h.Eventually("the backup is recorded", time.Minute, func() (string, bool) {
		text := h.Ctl("status", "wiki")
		return text, strings.Contains(text, "Last backup of pages") && !strings.Contains(text, "none recorded")
	})
	h.Must("m2", "sh", "-ec", "rm -r /var/lib/nsrun/pool.img /var/lib/nsrun/volumes; sync -f /var")
	h.CutPower("m2")
	h.PowerOn("m2")
	h.Eventually("status offers the restore", 2*time.Minute, func() (string, bool) {
		text := h.Try("status", "db").String()
		return text, strings.Contains(text, "m2 lacks the data") && strings.Contains(text, "clusterctl restore db")
	})
	console.Prints(h.Cluster, []string{"base"}, "volume", "backups", "base", "-o", "jsonpath={[*].volume}")
	h.Ctl("volume", "promote", "base", "--yes")
	h.BecomeActive("db.service")
	diagnosis.AdviceEnds(h.Cluster, "pages has no reachable copy", "clusterctl restore wiki")
	h.Ctl("exec", "wiki", "test", "-e", "/pages/home")
	diagnosis.AdviceShows(h.Cluster, "the cluster has recorded no backup", "clusterctl volume backups unheard", "can log in there")
}
