package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// holdCases is a cluster whose repository is on m1, behind sshd. A former site has left backups there.
type holdCases struct {
	*cluster
	secret string
}

// TestRepositoryHoldsNewVolumes goes through the rarer ways into and out of a hold.
func TestRepositoryHoldsNewVolumes(t *testing.T) {
	takeTurn(t)
	h := holdCases{cluster: ownCluster(t, lab.Options{Name: "holdcases", Machines: 2})}
	h.secret = h.serveSFTP("m1")
	h.must("m1", "sh", "-ec", `cd $(mktemp -d); set -a; eval "$0"; restic init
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
	return h.file(name+".container", text+"[X-Cluster]\nMachineID=m2\n"+keys)
}

func (h holdCases) secretIsSetLater() {
	h.refused(1, []string{"volume late is new", "secret set backup"}, "start", h.container("late", "Backup=yearly\n", "late"))
	h.refused(1, []string{"late is new, but has a backup"}, "secret", "set", "backup", h.file("secret", h.secret))
	h.awaitAdvice("volume promote late", "clusterctl restore late")
	h.agreeing("destroy", "late")
	h.ctl("start", "--timeout", "2m", h.container("late", "Data=fresh\n", "late"))
	h.agreeing("destroy", "late")
	h.agreeing("volume", "rm", "late", "--yes")
	h.ctl("start", h.container("late", "Backup=yearly\n", "late"))
	h.agreeing("destroy", "late")
	h.agreeing("volume", "rm", "late", "--yes")
}

func (h holdCases) repositoryIsDown() {
	h.setSecret("down", "RESTIC_REPOSITORY=sftp://backups@10.77.0.11:9//repo\nRESTIC_PASSWORD=horse\n")
	unheard := h.container("unheard", "Backup=yearly\nBackupSecret=down\n", "unheard")
	h.refused(1, []string{"volume unheard is new", "volume promote unheard"}, "start", unheard)
	h.adviceShows("make the repository reachable", "clusterctl volume backups unheard", "can log in there")
	h.ctl("volume", "promote", "unheard", "--yes")
	h.becomeActive("unheard.service")
}

func (h holdCases) passwordIsWrong() {
	h.setSecret("typo", h.secret+"RESTIC_PASSWORD=hose\n")
	h.refused(1, []string{"wrong password", "correct the secret typo"}, "start", h.container("first", "Backup=yearly\nBackupSecret=typo\n", "first"))
	h.adviceShows("is new, and may have backups", "clusterctl volume backups first", "wrong password")
	h.setSecret("typo", h.secret)
	h.becomeActive("first.service")
	h.agreeing("destroy", "first")
	h.agreeing("volume", "rm", "first", "--yes")
}

func (h holdCases) releaseIsRolledBack() {
	const first = "-- job/compose.yaml --\nservices:\n  web:\n    image: busybox\n    command: sleep infinity\n    stop_signal: KILL\n    network_mode: none\n"
	h.ctl("apply", "--yes", h.unpack(first)+"/job")
	second := h.unpack(first+`    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: busybox
    command: touch /rows/schema
    network_mode: none
    volumes: ["rows:/rows"]
    x-cluster: {Backup: yearly}
volumes:
  rows:
`) + "/job"
	h.ctl("apply", "--yes", "--no-block", "--job-timeout", "20s", second)
	h.eventually("the release is rolled back", 2*time.Minute, func() (string, bool) {
		text := h.ctl("history", "--set", "job")
		return text, strings.Contains(text, "rolled back")
	})
	h.refused(1, []string{"job_rows is new"}, "apply", "--yes", second)
	h.ctl("volume", "promote", "job_rows", "--yes")
	h.ctl("apply", "--yes", second)
}

func (h holdCases) volumeIsAdded() {
	h.ctl("start", h.container("db", "Backup=yearly\n", "base"))
	h.ctl("exec", "db", "sh", "-c", "echo 1 >/base/sum")
	h.ctl("volume", "backup", "base")
	h.ctl("exec", "db", "sh", "-c", "echo 2 >/base/sum")
	h.refused(1, []string{"volume extra is new"}, "start", "--replace", h.container("db", "Backup=yearly\n", "base", "extra"))
	h.adviceEnds("volume promote extra", "clusterctl stop db; clusterctl volume restore extra --from-backup --replace --leave-out base; clusterctl start db")
	if got := h.ctl("exec", "db", "cat", "/base/sum", "/extra/sum"); got != "2\n42\n" {
		h.Errorf("the volumes have %q", got)
	}
}

func (h holdCases) diskIsWiped() {
	h.ctl("start", h.container("wiki", "Backup=yearly\n", "pages"))
	h.ctl("exec", "wiki", "touch", "/pages/home")
	h.ctl("volume", "backup", "pages")
	h.eventually("the backup is recorded", time.Minute, func() (string, bool) {
		text := h.ctl("status", "wiki")
		return text, strings.Contains(text, "Last backup of pages") && !strings.Contains(text, "none recorded")
	})
	h.must("m2", "sh", "-ec", "rm -r /var/lib/nsrun/pool.img /var/lib/nsrun/volumes; sync -f /var")
	h.cutPower("m2")
	h.powerOn("m2")
	h.eventually("status offers the restore", 2*time.Minute, func() (string, bool) {
		text := h.try("status", "db").String()
		return text, strings.Contains(text, "m2 lacks the data") && strings.Contains(text, "clusterctl restore db")
	})
	h.prints([]string{"base"}, "volume", "backups", "base", "-o", "jsonpath={[*].volume}")
	h.ctl("volume", "promote", "base", "--yes")
	h.becomeActive("db.service")
	h.adviceEnds("pages has no reachable copy", "clusterctl restore wiki")
	h.ctl("exec", "wiki", "test", "-e", "/pages/home")
	h.adviceShows("the cluster has recorded no backup", "clusterctl volume backups unheard", "can log in there")
}
