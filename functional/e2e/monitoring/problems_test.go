package monitoring

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// Each unit misbehaves while a file in /run/faults exists.
const troubledFiles = `
-- app/main.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
UpdateSettle=1
-- app/sidekick.service --
[Unit]
BindsTo=main.service
After=main.service
[Service]
ExecStart=/bin/sh -c 'until rm /run/faults/exit 2>/dev/null; do sleep 0.5; done'
[X-Cluster]
MachineOf=main.service
UpdateSettle=1
-- app/crasher.service --
[Service]
ExecStart=/bin/sh -c 'sleep 3; until test -e /run/faults/crash; do sleep 0.5; done; exit 3'
Restart=always
RestartSec=1
[X-Cluster]
UpdateSettle=1
-- app/leaker.container --
[Container]
Image=busybox
Volume=/run/faults:/faults:ro
Exec=sh -c "while sleep 2; do test -e /faults/leak && tail /dev/zero; done"
Memory=32m
StopSignal=KILL
[Service]
MemorySwapMax=0
[X-Cluster]
UpdateSettle=1
-- app/printer.container --
[Container]
Image=busybox
Volume=/run/faults:/faults:ro
Exec=sh -c "while sleep 1; do test -e /faults/print && yes $$(seq 2000) | head -c 20000000; done"
StopSignal=KILL
[X-Cluster]
UpdateSettle=1
`

// breakServices makes per-machine services fail. systemd restarts one, its socket starts the second again,
// and the third stays failed.
const breakServices = `cd /run/systemd/system
for fault in nsrun-health:always clusterd-names:no nsrun-proxy:no; do
	name=${fault%:*}.service
	mkdir $name.d
	systemctl cat $name >/dev/null 2>&1 || printf '[Unit]\nStartLimitIntervalSec=0\n' | tee $name >$name.made
	printf '[Service]\nExecStart=\nExecStart=/bin/false\nRestartSec=1\nRestart=%s\n' ${fault#*:} >$name.d/fault.conf
done
systemctl daemon-reload
systemctl restart nsrun-health clusterd-names nsrun-proxy || true`

const repairServices = `cd /run/systemd/system
systemctl stop nsrun-health
systemctl reset-failed nsrun-proxy
for made in *.made; do rm -f "$made" "${made%.made}"; done
rm -r nsrun-health.service.d clusterd-names.service.d nsrun-proxy.service.d
systemctl daemon-reload
systemctl restart clusterd-names.socket clusterd-names`

// codes lists the problems that status has, as "CODE ABOUT".
func codes(c *cluster.Cluster) (found []string, verdict string) {
	c.Helper()
	var status struct {
		Verdict  string
		Problems []struct{ Code, About, Subject string }
	}
	c.Read(&status, "status", "--output=json")
	for _, p := range status.Problems {
		words := strings.Fields(p.Subject)
		found = append(found, p.Code+" "+words[len(words)-1])
	}
	return found, status.Verdict
}

// namesAll waits for problems, and fails if the unit of one is called well again once it was listed.
func namesAll(c *cluster.Cluster, lasting time.Duration, want ...string) {
	c.Helper()
	listed := map[string]bool{}
	look := func() (string, bool) {
		found, _ := codes(c)
		for _, problem := range want {
			_, subject, _ := strings.Cut(problem, " ")
			isListed := slices.ContainsFunc(found, func(p string) bool { return strings.HasSuffix(p, " "+subject) })
			if listed[subject] && !isListed {
				c.Fatalf("the problem of %s flickers: %v", subject, found)
			}
			listed[subject] = isListed
		}
		isMissing := func(problem string) bool { return !slices.Contains(found, problem) }
		return fmt.Sprint(found), !slices.ContainsFunc(want, isMissing)
	}
	c.Eventually("status names "+strings.Join(want, ", "), cluster.Soon, look)
	c.Steadily("the problems last", lasting, func() {}, look)
}

func isWell(c *cluster.Cluster) func() (string, bool) {
	return func() (string, bool) {
		found, verdict := codes(c)
		return fmt.Sprint(verdict, found), verdict == "all is well"
	}
}

// TestProblemsBeginAndEnd has faults that systemd calls no failure.
func TestProblemsBeginAndEnd(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "problems", Machines: 1})
	c.NeedsController("memory")
	in := diagnosis.NewInbox(c)
	c.Ctl("notify", "add", "phone", in.URL+"phone")
	c.Must("m1", "mkdir", "/run/faults")
	dir := console.Unpack(c, troubledFiles)
	c.In(dir, "apply", "--yes", "app")
	c.Eventually("all is well", cluster.Soon, isWell(c))
	defer workloads.SampleSideBySide(c)()

	c.Must("m1", "sh", "-c", breakServices)
	c.Must("m1", "systemctl", "kill", "--signal=STOP", "systemd-journald")
	c.Must("m1", "sh", "-c", "cd /run/faults && touch exit crash leak print")
	namesAll(c, 15*time.Second, "unit-dead sidekick.service", "unit-crash-loop crasher.service",
		"unit-out-of-memory leaker.service", "unit-output-blocked printer.service",
		"machine-service nsrun-health.service", "machine-service clusterd-names.service",
		"machine-service nsrun-proxy.service")
	for _, words := range []string{
		"sidekick is dead", "crasher keeps restarting", "leaker keeps running out of memory",
		"printer is blocked on its output", "nsrun-health.service keeps restarting", "nsrun-proxy.service has failed",
	} {
		in.With(c, "phone", words)
	}

	c.Must("m1", "sh", "-c", "cd /run/faults && rm crash leak print && systemctl kill --signal=CONT systemd-journald")
	c.Must("m1", "sh", "-ec", repairServices)
	diagnosis.AdviceShows(c, "sidekick is dead", "clusterctl journal sidekick", "sidekick.service")
	diagnosis.AdviceEnds(c, "sidekick is dead", "clusterctl restart sidekick")
	diagnosis.AdviceShows(c, "leaker keeps running out of memory", "clusterctl status leaker", "OOM: ")
	console.Shell(c, dir, "sed -i s/32m/64m/ app/leaker.container")
	c.In(dir, "apply", "--yes", "app")
	c.Eventually("the problems end with their causes", cluster.Failover, isWell(c))

	c.Must("m1", "systemctl", "restart", "clusterd")
	c.Eventually("the machine is back", cluster.Soon, isWell(c))
	c.Steadily("no repaired problem returns", 10*time.Second, c.PlacesAUnit, isWell(c))

	c.Ctl("stop", "main")
	diagnosis.AdviceShows(c, "it has stopped with main", "clusterctl status main", "inactive")

	reader := c.Identity("m1", "nsrun-output.service")
	c.Must("m1", "systemctl", "kill", "--signal=STOP", "nsrun-output")
	c.Eventually("a reader of output that hangs is replaced", cluster.Soon, func() (string, bool) {
		now := c.Show("m1", "nsrun-output.service", "SubState")["SubState"]
		return now, now == "running" && c.Identity("m1", "nsrun-output.service") != reader
	})
}

const pinnedFiles = `
-- app/crasher.service --
[Service]
ExecStart=/bin/sh -c 'sleep 2; until test -e /var/crash; do sleep 0.5; done; kill -SEGV $$$$'
Restart=always
RestartSec=1
[X-Cluster]
MachineMetadata=hostname=m3
UpdateSettle=1
`

// TestProblemOutlastsFaultsOfTheCluster has a crash loop on m3, which no other fault may hide.
func TestProblemOutlastsFaultsOfTheCluster(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "lasting", Machines: 3}))
	c.In(console.Unpack(c, pinnedFiles), "apply", "--yes", "app")
	c = c.With("", "m2")
	c.Must("m3", "sh", "-c", "touch /var/crash; sync")
	const loop = "unit-crash-loop crasher.service"
	namesAll(c, 0, loop)
	isNeverWell := func(while string) {
		c.Steadily("all is not well "+while, 20*time.Second, func() {}, func() (string, bool) {
			status, err := workloads.ReadStatus(c) // a status that fails claims nothing
			return fmt.Sprint(status.Verdict, err), status.Verdict != "all is well"
		})
	}
	isOnlyProblem := func() (string, bool) {
		found, _ := codes(c)
		return fmt.Sprint(found), slices.Equal(found, []string{loop})
	}

	c.CutPower("m1")
	isNeverWell("without the first control machine")
	namesAll(c, 0, loop)
	c.PowerOn("m1")
	c.Eventually("the machine's own problem ends", cluster.Failover, isOnlyProblem)

	c.Check(c.Lab.Partition("m3"))
	isNeverWell("while its machine is cut off")
	c.Check(c.Lab.Heal())
	isNeverWell("when its machine is back")
	c.Eventually("the partition leaves no other problem", cluster.Failover, isOnlyProblem)

	c.CutPower("m3")
	c.PowerOn("m3")
	c.Eventually("it is named again after a power cut", cluster.Failover, isOnlyProblem)
	c.Eventually("with the signal", cluster.Soon, func() (string, bool) {
		seen := c.Try("status").Stdout
		return seen, strings.Contains(seen, "signal 11")
	})
	c.Must("m3", "rm", "/var/crash")
	c.Eventually("it ends with its cause", cluster.Failover, isWell(c))
}

const hungryFiles = `
-- app/worker.container --
[Container]
Image=busybox
Exec=sh -c "while sleep 1; do tail /dev/null; done"
Memory=32m
StopSignal=KILL
[Service]
MemorySwapMax=0
`

// TestVersionThatRunsOutOfMemoryIsNotGood has a main process that outlives the kills of its workers.
func TestVersionThatRunsOutOfMemoryIsNotGood(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "hungry", Machines: 1})
	c.NeedsController("memory")
	console.Run(c, hungryFiles, []console.Step{
		{"", "clusterctl apply -y app", console.AtOnce, 0, "is good"},
		{"", "sed -i s/null/zero/ app/*; clusterctl apply -y app", console.AtOnce, 9, "keeps running out of memory"},
		{"", "clusterctl status", cluster.Soon, 0, "rolled back"},
	})
}

const renewingFiles = `
-- app/plain.service --
[Service]
ExecStart=/bin/sleep 12
Restart=always
[X-Cluster]
UpdateSettle=1
-- app/pausing.container --
[Container]
Image=busybox
Exec=sleep 12
[Service]
Restart=always
RestartSec=5
[X-Cluster]
UpdateSettle=1
`

// TestWorkersThatRenewThemselvesAreWell has programs that exit on purpose, for systemd to start them again.
func TestWorkersThatRenewThemselvesAreWell(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "renewing", Machines: 1})
	dir := console.Unpack(c, renewingFiles)
	c.In(dir, "apply", "--yes", "app")
	c.Eventually("all is well", cluster.Soon, isWell(c))
	c.Steadily("through their restarts", 40*time.Second, func() {}, isWell(c))
	for _, name := range []string{"plain.service", "pausing.service"} {
		if restarts := c.Show("m1", name, "NRestarts")["NRestarts"]; restarts == "0" || restarts == "1" {
			t.Errorf("%s has restarted only %s times", name, restarts)
		}
	}
	c.In(dir, "apply", "--yes", "app")
	c.Must("m1", "systemctl", "restart", "clusterd")
	c.Eventually("the machine is back", cluster.Soon, isWell(c))
	c.Steadily("after a restart of clusterd", 20*time.Second, func() {}, isWell(c))
}

const reloadingFiles = `
-- app/web.service --
[Service]
LoadCredential=token
ExecStart=/bin/sh -c 'trap "grep -q bad $$CREDENTIALS_DIRECTORY/token && exit 1" HUP; \
  while :; do sleep 1000 & wait; done'
ExecReload=/bin/kill -HUP $MAINPID
Restart=always
[X-Cluster]
UpdateSettle=3
`

// TestReloadIsNotBlamedForEarlierCrashes has a unit that keeps its run, and so its past, at a new secret.
func TestReloadIsNotBlamedForEarlierCrashes(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "reloading", Machines: 1})
	console.Run(c, reloadingFiles, []console.Step{
		{"", "echo one | clusterctl secret set token && clusterctl apply -y app", console.AtOnce, 0, ""},
		{"", "clusterctl kill --signal KILL web", console.AtOnce, 0, ""},
		{"", "clusterctl show -p NRestarts --value web && clusterctl is-active web", cluster.Soon, 0, "\\b1\n"},
		{"a good secret stays", "echo two | clusterctl secret set token", console.AtOnce, 0, ""},
		{"one that ends the program does not", "echo bad | clusterctl secret set token", console.AtOnce, 9, "revision .*was rolled back"},
	})
}

const restoredFiles = `
-- app/ended.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
MachineMetadata=hostname=m2
UpdateSettle=1
-- app/worker.service --
[Service]
ExecStart=/bin/sh -c 'test -e /run/twice && exec sleep infinity; mv /run/once /run/twice || touch /run/once; sleep 11'
Restart=always
[X-Cluster]
MachineMetadata=hostname=m2
UpdateSettle=1
`

// TestProblemsOutlastARestore has a dead unit and a renewed worker on a machine that runs on.
func TestProblemsOutlastARestore(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "problemsback", Machines: 2}).With("", "m1")
	cluster.New(t, c.Lab).In(console.Unpack(c, restoredFiles), "apply", "--yes", "app")
	c.Must("m2", "systemctl", "kill", "ended")
	c.Eventually("the worker has been renewed twice", cluster.Failover, func() (string, bool) {
		restarts := c.Show("m2", "worker.service", "NRestarts")["NRestarts"]
		return restarts, restarts == "2"
	})
	const dead = "unit-dead ended.service"
	namesAll(c, 0, dead)
	c.Must("m1", "sh", "-ec", `cd /root; echo correct horse >phrase
		clusterctl backup --passphrase-file phrase saved
		systemctl stop clusterd; rm -rf /var/lib/clusterd
		clusterd restore --yes --passphrase-file phrase saved; systemctl start clusterd`)
	c.Eventually("m2 reports to the restored store", 2*time.Minute, func() (string, bool) {
		seen := c.Ctl("list-units", "--no-legend", "--fields=active")
		return seen, strings.Join(strings.Fields(seen), " ") == "inactive active"
	})
	c.Steadily("the dead unit is the only problem", 10*time.Second, func() {}, func() (string, bool) {
		found, _ := codes(c)
		return fmt.Sprint(found), slices.Equal(found, []string{dead})
	})
}
