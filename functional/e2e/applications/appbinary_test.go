package applications

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestAppGiteaBinary has no container: the application is one binary and one unit file. Its judge
// is that of TestAppGitea, and runs on the witness itself.
func TestAppGiteaBinary(t *testing.T) {
	needs.Program(t, "git", "git")
	needs.Program(t, "ssh", "openssh-client")
	app := application{name: "gitea-binary", unit: "gitea.service", volume: "state.gitea", confirmed: true}
	app.goesThrough(t, []appStep{
		{"deploy", (*appTrial).deployBinary},
		{"standbys", (*appTrial).awaitStandbys},
		{"crash", (*appTrial).crash},
		{"update", (*appTrial).updateBinary},
		{"bad update", (*appTrial).badBinary},
		{"drain", (*appTrial).drain},
		{"reboot", (*appTrial).reboot},
		{"power cut", (*appTrial).powerCut},
		{"restore", (*appTrial).restore},
	})
}

func (a *appTrial) deployBinary() {
	layer := filepath.Join(needs.Built(a, "bin/apps", "app-layers"), "gitea-1.25.tar")
	unpack := exec.Command("tar", "-xf", layer, "-C", a.project, "--strip-components=3", "opt/conda/bin/gitea")
	if out, err := unpack.CombinedOutput(); err != nil {
		a.Fatalf("unpack Gitea: %v: %s", err, out)
	}
	a.writeFile(a.unit, strings.ReplaceAll(a.readFile(a.unit), "192.0.2.11", "10.77.0.101"))
	a.admitted = []int{2222}
	for _, server := range a.servers {
		a.Must(server, "ufw", "allow", "2222/tcp")
	}
	a.Must(a.witness, "ufw", "allow", "22/tcp")
	a.setUpBackups()
	a.enableIngress()
	a.runs(0, "apply", "--yes", ".")

	a.giveJudgeFiles("gitea")
	a.Script(a.witness, "echo "+appSiteAddress+" app.example.test >>/etc/hosts")
	// ServeSFTP has pinned its own key for all hosts.
	a.Script(a.witness, "sed -i 's/^[*]/"+a.witness+"/' /root/.ssh/known_hosts")
	a.judge = a.startJudge()
	a.agrees(a.judge.Setup, exitedWithZero)
	a.agrees(a.works, exitedWithZero)
	a.keepWriting()
}

// updateBinary deploys the same program with a few more bytes, which the loader ignores.
func (a *appTrial) updateBinary() {
	const mark = "next-version"
	a.writeBinary(a.readFile("gitea") + mark)
	a.succeeds("apply", "--yes", ".")
	now := a.stateOf(a.service)
	running := "/proc/" + strconv.Itoa(now.MainPID) + "/exe"
	if got := a.Must(now.Hostname, "tail", "-c", strconv.Itoa(len(mark)), running); got != mark {
		a.Fatalf("the running program ends with %q, want %q", got, mark)
	}
}

func (a *appTrial) badBinary() {
	const rolledBack = 9
	good := a.readFile("gitea")
	a.writeBinary("#!/bin/sh\necho this version is broken; exit 1\n")
	a.runs(rolledBack, "apply", "--yes", ".")
	a.agrees(a.works, a.startedUnits)
	a.writeBinary(good)
	a.runs(0, "apply", "--yes", ".")
}

func (a *appTrial) writeBinary(content string) {
	a.Check(os.WriteFile(filepath.Join(a.project, "gitea"), []byte(content), 0o755))
}

func (a *appTrial) drain() {
	from := a.stateOf(a.service).Hostname
	a.runs(0, "machine", "drain", from)
	a.agrees(a.works, a.startedUnits)
	if a.stateOf(a.service).Hostname == from {
		a.Fatalf("%s still runs on %s", a.unit, from)
	}
	a.runs(0, "machine", "restore", from)
	a.awaitStandbys()
}

// hasCopies is InSync for any application: the binary's unit has three copies, and the projects have two.
func (a *appTrial) hasCopies(volume string) (primary, standby string) {
	if a.unit == "" {
		return storage.InSync(a.Cluster, volume)
	}
	primary, standbys := storage.AllInSync(a.Cluster, volume, 3)
	return primary, standbys[0]
}
