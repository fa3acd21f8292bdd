package applications

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/apps"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

var (
	nextVersion = apps.Version{Name: "next"}
	badVersion  = apps.Version{Name: "bad", Before: "echo this version is broken; exit 1"}
	// A routed program without data gets 90 s to listen.
	slowVersion = apps.Version{Name: "slow", Before: "echo migrating; sleep 100"}
)

// electionMax bounds the pause of a store whose majority runs: a lost request, and an election.
const electionMax = 15 * time.Second

func (a *appTrial) deploy() {
	if strings.Contains(a.readFile("compose.yaml"), "Route:") {
		a.enableIngress()
		a.allowTCPRoutes()
	}
	a.runs(0, "apply", "--yes", "compose.yaml")
	a.startClients()
	a.judge = a.startJudge()
	a.agrees(a.judge.Setup, exitedWithZero)
	a.agrees(a.works, exitedWithZero)
	a.keepWriting()
}

func (a *appTrial) enableIngress() {
	a.Ctl("ingress", "enable", "--machines", strings.Join(a.servers, ","), "--address", appSiteAddress+"/24")
	a.giveJudge("ingress.crt", a.Ctl("ingress", "ca", "--domains="))
}

var tcpRoutePort = regexp.MustCompile(`tcp://:(\d+)`)

// allowTCPRoutes opens the ports of the compose file's TCP routes in the servers' firewalls.
func (a *appTrial) allowTCPRoutes() {
	for _, found := range tcpRoutePort.FindAllStringSubmatch(a.readFile("compose.yaml"), -1) {
		for _, server := range a.servers {
			netprobe.Admit(a.Cluster, server, cmp.Or(a.profile, lab.UFW), found[1])
		}
	}
}

// protect applies the directory, which adds compose.override.yaml.
func (a *appTrial) protect() {
	netprobe.Admit(a.Cluster, a.witness, cmp.Or(a.profile, lab.UFW), "22")
	a.setUpBackups()
	defer a.keptMajority(time.Now())
	a.succeeds("apply", "--yes", ".")
	a.awaitStandbys()
}

// setUpBackups names the repository, and schedules the cluster's own backup, without which those of
// volumes are a problem.
func (a *appTrial) setUpBackups() {
	a.SetSecret("backup", storage.ServeSFTP(a.Cluster, a.witness))
	a.Ctl("backup", "--schedule", "yearly", "--to-key", storage.BackupPublicKey)
}

// keptMajority fails if a store with a quorum has paused for longer than an election.
func (a *appTrial) keptMajority(since time.Time) {
	if gap := a.ledger.LongestGap(since); a.hasMajority && gap > electionMax {
		a.Errorf("the store took no write for %v", gap)
	}
}

func (a *appTrial) awaitStandbys() {
	if len(a.peers) > 0 {
		return
	}
	var all []storage.ListedVolume
	a.Read(&all, "volume", "list", "-o", "json")
	for _, v := range all {
		if len(v.Replication.Standbys) > 0 || v.Name == a.volumeName() {
			a.hasCopies(v.Name)
		}
	}
}

func (a *appTrial) volumeName() string {
	if a.unit != "" {
		return a.volume
	}
	return a.name + "_" + a.volume
}

func (a *appTrial) unitOf(service string) string {
	return cmp.Or(a.unit, a.name+"-"+service+".service")
}

func (a *appTrial) stateOf(service string) cluster.UnitState {
	return a.BecomeActive(a.unitOf(service))[a.unitOf(service)]
}

// crash kills all running services at once.
func (a *appTrial) crash() {
	var running []string
	for _, u := range a.Units(a.allUnits()) {
		if slices.ContainsFunc(u.States, func(s cluster.UnitState) bool { return s.Sub == "running" }) {
			running = append(running, u.Name)
		}
	}
	before := a.stateOf(a.service)
	begun := time.Now()
	a.runs(0, append([]string{"kill", "--signal=KILL", "--kill-whom=main"}, running...)...)
	a.excuse(a.unsaved, begun, time.Now())
	a.Eventually(a.service+" has a new process", cluster.RecoveryLimit, func() (string, bool) {
		now := a.Show(before.Hostname, a.unitOf(a.service), "MainPID")["MainPID"]
		return now, now != "0" && now != strconv.Itoa(before.MainPID)
	})
}

// excuse allows the loss of the last writes before a fault, which came between two times.
func (a *appTrial) excuse(loss time.Duration, begun, ended time.Time) {
	if loss > 0 {
		cluster.Pause(a.Cluster, time.Until(ended.Add(appWriteEvery))) // an acknowledgement may be on its way
		a.ledger.Excuse(begun.Add(-loss), ended.Add(appWriteEvery))
	}
}

// release publishes a version of an image, and returns its reference.
func (a *appTrial) release(reference string, version apps.Version) string {
	first := strings.TrimSuffix(reference, "-"+nextVersion.Name)
	image, err := version.Of(a.image(first))
	a.Check(err)
	testimages.Publish(a.Cluster, first+"-"+version.Name, image)
	return first + "-" + version.Name
}

// useVersion gives all services of the compose file a new image, and returns the former file.
func (a *appTrial) useVersion(version apps.Version) (former string) {
	former = a.readFile("compose.yaml")
	a.writeFile("compose.yaml", imageLine.ReplaceAllStringFunc(former, func(line string) string {
		return "image: " + a.release(imageLine.FindStringSubmatch(line)[1], version)
	}))
	return former
}

func (a *appTrial) updateTo(version apps.Version) {
	a.useVersion(version)
	defer a.keptMajority(time.Now())
	a.succeeds("apply", "--yes", ".")
	for _, service := range append([]string{a.service}, a.peers...) {
		a.containerSays(service, version.Name, "printenv", "VERSION")
	}
}

func (a *appTrial) containerSays(service, want string, argv ...string) {
	a.Helper()
	if got := a.Ctl(append([]string{"exec", a.unitOf(service)}, argv...)...); !strings.Contains(got, want) {
		a.Fatalf("%s in %s prints %q, want %q", argv, service, got, want)
	}
}

func (a *appTrial) update()        { a.updateTo(nextVersion) }
func (a *appTrial) slowMigration() { a.updateTo(slowVersion) }

func (a *appTrial) badUpdate() {
	const rolledBack = 9
	good := a.useVersion(badVersion)
	defer a.keptMajority(time.Now())
	a.runs(rolledBack, "apply", "--yes", ".")
	a.agrees(a.works, a.startedUnits)
	a.writeFile("compose.yaml", good)
	a.runs(0, "apply", "--yes", ".")
}

func (a *appTrial) move() {
	free := slices.Clone(a.servers)
	for _, service := range append([]string{a.service}, a.peers...) {
		taken := a.stateOf(service).Hostname
		free = slices.DeleteFunc(free, func(m string) bool { return m == taken })
	}
	defer a.keptMajority(time.Now())
	a.runs(0, "volume", "move", a.volumeName(), free[0])
	a.agrees(a.works, a.startedUnits)
	if now := a.stateOf(a.service).Hostname; now != free[0] {
		a.Fatalf("%s runs on %s, not on %s", a.service, now, free[0])
	}
	a.awaitStandbys()
}

// victim returns the machine that is to fail.
func (a *appTrial) victim() string {
	for _, peer := range a.peers {
		if a.leaderCheck != "" && a.Try("exec", a.unitOf(peer), "sh", "-c", a.leaderCheck).Code == 0 {
			return a.stateOf(peer).Hostname
		}
	}
	return a.stateOf(a.service).Hostname
}

// reboot is the one of an administrator who does not ask the cluster first.
func (a *appTrial) reboot() {
	defer a.keptMajority(time.Now())
	a.RebootAndWait(a.victim())
	a.AwaitRejoined()
	a.awaitStandbys()
}

// rebootWithoutCopies comes before the application has any option for its data.
func (a *appTrial) rebootWithoutCopies() {
	a.RebootAndWait(a.victim())
	a.AwaitRejoined()
}

// powerCut keeps the service's machine off until the application works without it.
func (a *appTrial) powerCut() {
	victim := a.victim()
	a.claimsToSurvive(victim)
	begun := time.Now()
	a.CutPower(victim)
	ended := time.Now()
	a.Eventually("the application takes writes without "+victim, cluster.RecoveryLimit, func() (string, bool) {
		_, err := a.ledger.Write(a.judge.Write)
		return fmt.Sprint(err), err == nil
	})
	a.keptMajority(begun)
	a.excuse(a.unsaved+a.admittedLoss(begun), begun, ended)
	a.agrees(a.works, exitedWithZero)
	a.Eventually("status reports the loss of "+victim, cluster.Soon, func() (string, bool) {
		return "all is well", a.statusVerdict() != nil
	})
	a.PowerOn(victim)
	a.AwaitRejoined()
	a.awaitStandbys()
	a.formerPrimary = victim
}

// discardLeftWrites follows the advice for the writes that a former primary never sent. They are a
// true problem, which only a person can end. It can appear after the standbys are complete, because
// a confirming application has not waited for that machine.
func (a *appTrial) discardLeftWrites(problems []apps.Problem) {
	for _, p := range problems {
		isExpected := strings.HasPrefix(p.What, "has writes on "+a.formerPrimary+" ")
		if command := workloads.DeleteKept.FindString(p.Next); command != "" && isExpected {
			a.runs(0, strings.Fields(command)...)
		}
	}
}

// claimsToSurvive waits until status promises what the power cut then tests. The cluster can't
// know that a pair of servers fails over by itself.
func (a *appTrial) claimsToSurvive(machine string) {
	if len(a.peers) > 0 && !a.hasMajority {
		return
	}
	a.Eventually("status says that the loss of "+machine+" is survived", cluster.Soon, func() (string, bool) {
		status, err := workloads.ReadStatus(a.Cluster)
		a.Check(err)
		seen := string(status.Survives.Losses)
		isJudged := strings.Contains(seen, strconv.Quote(a.witness)) // its clients fit nowhere else
		if a.unit != "" {                                            // the clients are no unit
			seen = a.Try("status").Stdout
			return seen, strings.Contains(seen, "the loss of any one machine")
		}
		return seen, isJudged && !strings.Contains(seen, strconv.Quote(machine))
	})
}

// admittedLoss is the loss that the event of a failover names, if it can hit the client's writes.
func (a *appTrial) admittedLoss(since time.Time) (loss time.Duration) {
	if a.confirmed {
		return 0
	}
	events := a.Ctl("events", "--lines=-1", fmt.Sprintf("--since=-%.0fs", time.Since(since).Seconds()+1))
	for _, found := range storage.NamedLoss.FindAllStringSubmatch(events, -1) {
		named, err := time.ParseDuration(found[1] + "s")
		a.Check(err)
		loss = max(loss, named)
	}
	return loss
}

func (a *appTrial) restore() {
	begun := time.Now()
	a.runs(0, "volume", "backup", "--all")
	cluster.Pause(a.Cluster, a.unsaved) // a key of Prometheus stands for an earlier sample
	later, err := a.ledger.Write(a.judge.Write)
	a.Check(err)
	a.goesBackTo(begun.Add(-a.unsaved), "restore", "--set", a.name, "--yes")
	stored, err := a.judge.Read()
	a.Check(err)
	if slices.Contains(stored, later) {
		a.Fatalf("the restore has kept %s, which was written after the backup", later)
	}
}

// goesBackTo runs a command that may discard the writes since a time.
func (a *appTrial) goesBackTo(instant time.Time, args ...string) {
	a.runs(0, args...)
	a.ledger.Excuse(instant, time.Now())
	a.agrees(a.works, a.startedUnits)
}

// restoreAfterMove restores when a new primary has made a backup unasked.
func (a *appTrial) restoreAfterMove() {
	begun := time.Now()
	a.runs(0, "volume", "backup", "--all")
	a.Check(a.works())
	a.move()
	a.runs(0, "volume", "backup", a.volumeName())
	a.goesBackTo(begun, "restore", "--set", a.name, "--yes")
}

// stop leaves the service stopped until the application has done without it.
func (a *appTrial) stop() {
	a.runs(0, "stop", a.unitOf(a.service))
	a.Eventually("the application works without "+a.service, cluster.RecoveryLimit, func() (string, bool) {
		err := a.works()
		return fmt.Sprint(err), err == nil
	})
	a.succeeds("start", a.unitOf(a.service))
}

// upgradeRedis fails a release after Redis 8 has started, whose files Redis 7 can't read.
func (a *appTrial) upgradeRedis() {
	testimages.Publish(a.Cluster, "redis:8", a.image("redis:8"))
	text := strings.Replace(a.readFile("compose.yaml"), "redis:7", "redis:8", 1)
	a.writeFile("compose.yaml", strings.Replace(text, "redis:7", a.release("redis:7", badVersion), 1))
	a.Check(a.works())
	begun := time.Now()
	a.runs(1, "apply", "--yes", ".")
	a.agrees(a.works, exitedWithZero)
	a.containerSays("queue", "redis_version:8", "redis-cli", "info", "server")
	a.goesBackTo(begun, "rollback", "--set", a.name, "--data", "--yes")
	a.containerSays("queue", "redis_version:7", "redis-cli", "info", "server")
}

var publishedPort = regexp.MustCompile(`ports: \["(\d+):`)

// opensOnlyItsOwnPorts scans all machines. The one application with a published port is beside ufw.
func (a *appTrial) opensOnlyItsOwnPorts() {
	a.Helper()
	files, _ := filepath.Glob(filepath.Join(a.project, "*")) // the pattern is valid
	var text []byte
	for _, file := range files {
		content, _ := os.ReadFile(file) // a directory has none
		text = append(text, content...)
	}
	findsOnly := func(where string, from netprobe.Scanner, patterns ...*regexp.Regexp) {
		for machine, ports := range netprobe.Scan(a.Cluster, from) {
			for _, port := range ports {
				isOwn := func(p *regexp.Regexp) bool {
					return slices.ContainsFunc(p.FindAllSubmatch(text, -1), func(found [][]byte) bool {
						return string(found[1]) == strconv.Itoa(port)
					})
				}
				if !slices.ContainsFunc(patterns, isOwn) && !slices.Contains(a.admitted, port) {
					a.Errorf("port %d of %s answers %s", port, machine, where)
				}
			}
		}
	}
	findsOnly("the outside", netprobe.FromOutside(a.Cluster), tcpRoutePort)
	findsOnly("a container of another application", netprobe.FromContainer(a.Cluster, a.witness), tcpRoutePort, publishedPort)
}
