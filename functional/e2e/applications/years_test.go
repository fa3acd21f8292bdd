package applications

import (
	"flag"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/calendar"
	"github.com/clusterd/clusterd/functional/harness/census"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

var yearsReleases = flag.Int("years-releases", 500, "the releases of TestThreeYears, a multiple of 20; a tenth as many previews")

const (
	// A cycle is shorter than the 30 days for which a credential announces its end, and than
	// the last third of a site's certificate.
	cycleTime = 22 * calendar.Day
	cycles    = 50

	yearsDiskBytes = 2 << 30
	// ordinaryMachine has no keys of the cluster, so it can't renew an expired certificate.
	ordinaryMachine = "m4"
)

// years is the life of one cluster.
type years struct {
	*cluster.Cluster
	calendar *calendar.Calendar
	site     *workloads.AgingSite
	// expected has the machines and units whose problems the test is causing.
	expected map[string]bool
	// chores counts all that the caretaker had to do.
	chores   map[string]int
	previews int
}

// TestThreeYears lets a cluster age in steps of 22 days. Between the steps it gets releases and
// previews, customers place orders, and a caretaker does what status asks for, and nothing else.
//
// Four machines with disks of 2 GiB go through 50 steps, with two crash loops and two rotations of the
// keys, one of them through a power cut of the leader. One machine is off for 14 months. The test
// compares a census after 18 months with one after 36, and each difference needs a reason in
// yearscensus_test.go. Only the date advances, so hourly timers don't fire, and nothing expires by the
// time of a file. For a shorter run, add ARGS='-years-releases 40'.
//
//test:heavy it takes up to half an hour
func TestThreeYears(t *testing.T) {
	programs := filepath.Dir(needs.Built(t, "bin/shifted/clusterctl", "shifted-programs"))
	if *yearsReleases < 20 || *yearsReleases%20 != 0 {
		t.Fatalf("-years-releases %d: write a multiple of 20, so that both halves are alike", *yearsReleases)
	}
	cluster.TakeTurn(t)
	begun := time.Now()
	y := beginYears(t, programs)
	var half census.Census
	happenings := map[int][]func(){
		2:  {y.switchOff},
		5:  {y.beginCrashLoop},
		15: {y.endCrashLoop},
		22: {y.switchOn}, // after 14 months
		23: {y.rotateKeys},
		25: {func() { half = y.census() }},
		30: {y.beginCrashLoop},
		35: {y.vacuumJournals},
		40: {y.endCrashLoop},
		43: {y.switchOff, y.rotateKeysThroughPowerCut},
		45: {y.switchOn},
	}
	for cycle := 1; cycle <= cycles; cycle++ {
		y.passTime()
		y.site.ServesThroughout(func() { y.work(cycle) })
		for _, happen := range happenings[cycle] {
			happen()
		}
		t.Logf("cycle %d, %s, after %v at load %s: %d releases, %d previews, %d orders; bytes/inodes used: %s",
			cycle, y.today(), time.Since(begun).Round(time.Second), measurement.HostLoad(y.Cluster), y.site.Releases, y.previews,
			len(y.site.Orders), y.disks())
	}
	y.compare(half, y.census())
	y.site.HasAllOrders()
	y.hasItsNotes()
	// The deployer's certificate ends twice, and each rotation ends it, too.
	want := map[string]int{"renew ci": 4, "rejoin m4": 2, "replace the root": 2}
	if !maps.Equal(y.chores, want) {
		t.Errorf("the caretaker had to %v, want %v", y.chores, want)
	}
}

// beginYears makes the cluster as long ago as it is going to live. clusterd init refuses a date
// before 2025. So the first machine may have to begin with a clock that is ahead, and then renew
// its certificates, before the others join.
func beginYears(t *testing.T, programs string) *years {
	const age = (cycles + 1) * cycleTime
	ageAtInit := min(age, time.Since(time.Date(2025, 1, 2, 0, 0, 0, 0, time.UTC)))
	options := lab.Options{
		Name:     fmt.Sprint("years", *yearsReleases),
		Machines: 1,
		Bin:      programs,
		Machine:  lab.Kind{DiskBytes: yearsDiskBytes},
		Files: map[string]string{
			calendar.Path: calendar.Behind(ageAtInit),
			"/etc/systemd/journald.conf.d/small.conf": "[Journal]\nSystemMaxUse=32M\n",
		},
	}
	c := cluster.Boot(t, options).With(programs, "m1")
	dates, err := calendar.Open(c.Lab.SharedFile(calendar.Path))
	c.Check(err)
	t.Cleanup(func() { c.Check(dates.Close()) })
	c.Env = []string{dates.Env()}
	y := &years{Cluster: c, calendar: dates, expected: map[string]bool{}, chores: map[string]int{}}
	c.Check(dates.Advance(ageAtInit - age))
	c.Must("m1", "systemctl", "restart", "clusterd")
	c.Eventually("m1's certificate ends a year after "+y.today(), cluster.Soon, func() (string, bool) {
		seconds := controlplane.Metrics(c, "m1")[`clusterd_certificate_expiry_timestamp_seconds{certificate="machine"}`]
		end := time.Unix(int64(seconds), 0)
		return end.String(), end.Sub(dates.Now()).Round(calendar.Day) == 365*calendar.Day
	})
	add := func() {
		_, err := c.Lab.Add(t.Context(), options.Machine)
		c.Check(err)
	}
	add()
	add()

	c.Ctl("ingress", "enable", "--machines", "m1,m2,m3")
	c.Ctl("grant", "--set", "site", "--copies", "2", "--host", "site.example.test")
	y.site = workloads.OpenAgingSite(c, webclient.As(c, "ci", "deployer", "--set", "site"), "confirm=always", dates.Now)

	add() // only now, so that it has no part of the site
	c.Ctl("machine", "demote", ordinaryMachine)
	controlplane.HasNoKeys(c, ordinaryMachine)
	c.Ctl("start", c.File("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n"+
		"Volume=notes:/data\n[X-Cluster]\nMachineMetadata=hostname="+ordinaryMachine+"\n"))
	c.Ctl("exec", "notes", "--", "sh", "-c", "echo first day >/data/note && sync")
	return y
}

func (y *years) today() string { return y.calendar.Now().Format(time.DateOnly) }

func (y *years) disks() (used []string) {
	for _, machine := range y.Running() {
		used = append(used, y.Must(machine, "sh", "-c", `df --output=pcent,ipcent /var | awk 'END {print $1 "/" $2}'`))
	}
	return used
}

// passTime skips a cycle's days. A proxy looks at the date once an hour, and those hours don't
// pass. So m2's proxy is restarted: it renews the site's certificate for all.
func (y *years) passTime() {
	y.Check(y.calendar.Advance(cycleTime))
	y.Must("m2", "systemctl", "restart", "clusterd-ingress")
	y.takeCare()
}

// work makes a cycle's share of the releases, and a preview with every tenth.
func (y *years) work(cycle int) {
	for y.site.Releases < *yearsReleases*cycle/cycles {
		// Ten large rollback targets don't fit on a disk.
		hasLargeImages := cycle%(cycles/2) == 10
		if hasLargeImages {
			y.site.Release(workloads.LargeRelease)
		} else {
			y.site.Release(workloads.SmallRelease)
		}
		if y.site.Releases%10 == 5 {
			y.preview()
		}
	}
}

const previewProject = `services:
  web:
    image: preview:NUMBER
    restart: always
    command: /store synced /data
    env_file: .env
    volumes: ["data:/data"]
    x-cluster: {Route: pr-NUMBER.example.test, RoutePort: 8080, UpdateSettle: 0}
volumes:
  data:
`

// preview has an image, a secret, a volume, a network and a route of its own. Every second one is
// forgotten, and ends with its lifetime.
func (y *years) preview() {
	y.previews++
	number := fmt.Sprint(y.previews)
	name := "pr-" + number
	y.Ctl("image", "push", "--set", name, y.site.Archive("preview:"+number, y.site.Image(number, workloads.SmallRelease)))
	dir := y.DirWith(map[string]string{
		"compose.yaml": strings.ReplaceAll(previewProject, "NUMBER", number),
		".env":         "PASSWORD=secret-" + number + "\n",
	})
	y.Ctl("apply", "--yes", "--as", name, "--lifetime", "72h", dir)
	if got := y.Ctl("exec", name+"-web", "cat", "/release"); got != number {
		y.Fatalf("%s runs the image %q", name, got)
	}
	if y.previews%2 == 1 {
		y.Agreeing("destroy", "--set", name, "--purge", "--yes")
	}
}

func (y *years) switchOff() {
	y.expected[ordinaryMachine] = true
	y.expected["notes"] = true
	y.CutPower(ordinaryMachine)
	y.AwaitState(ordinaryMachine, "dead")
}

func (y *years) switchOn() {
	y.PowerOn(ordinaryMachine)
	delete(y.expected, ordinaryMachine)
	delete(y.expected, "notes")
	y.takeCare()
	y.hasItsNotes()
}

func (y *years) hasItsNotes() {
	y.BecomeActive("notes.service")
	if note := y.Ctl("exec", "notes", "cat", "/data/note"); note != "first day\n" {
		y.Errorf("the note on %s is %q", ordinaryMachine, note)
	}
}

func (y *years) beginCrashLoop() {
	y.expected["crash"] = true
	y.Ctl("start", "--no-block", y.File("crash.container", "[Container]\nImage=busybox\n"+
		"Exec=sh -c 'seq 200; sleep 1; exit 1'\n[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=2\n"))
}

func (y *years) endCrashLoop() {
	y.Eventually("status names the crash loop", 2*time.Minute, func() (string, bool) {
		said := y.Try("status")
		status, err := workloads.ReadStatus(y.Cluster)
		return said.String(), err == nil && strings.Contains(fmt.Sprint(status.Problems), "crash.service")
	})
	y.Agreeing("destroy", "crash.service")
	delete(y.expected, "crash")
}

// vacuumJournals does what people do on a full disk.
func (y *years) vacuumJournals() {
	event := fmt.Sprintf("release %d of site is good", y.site.Releases)
	y.Everywhere("journalctl", "--rotate", "--vacuum-time=1s")
	if events := y.Ctl("events", "--lines", "1000"); !strings.Contains(events, event) {
		y.Errorf("the events lack %q after the journals were emptied:\n%s", event, events)
	}
}

func (y *years) authority() string { return y.Must("m1", "cat", controlplane.PKIDir+"ca.crt") }

// rotateKeys must restart no unit, and fail no order.
func (y *years) rotateKeys() {
	y.site.ServesThroughout(func() {
		y.KeepsUnits("the keys are replaced", y.BecomeActive("site-db", "site-web", "notes"), func() {
			y.Ctl("machine", "rotate-keys", "--yes")
		})
	})
	refusesItsDeployer(y.site)
}

// rotateKeysThroughPowerCut cuts the leader's power while machines get their new certificates.
func (y *years) rotateKeysThroughPowerCut() {
	leader := controlplane.EngineLeader(y.Cluster)
	if leader == y.site.Front {
		y.site.Front = cluster.ThirdMachine(leader, "m2")
	}
	crowd := y.site.Admit()
	before := y.authority()
	interrupted := make(chan cluster.Result, 1)
	go func() { interrupted <- y.Try("machine", "rotate-keys", "--yes") }()
	y.PollEvery(50*time.Millisecond, "the second phase", func() bool {
		return strings.Contains(controlplane.KeysState(y.Cluster, leader), "phase 2")
	})
	y.CutPower(leader)
	workloads.AwaitOrders(y.Cluster, 3, crowd)
	y.PowerOn(leader)
	y.AwaitRejoined()
	if first := <-interrupted; first.Code != 0 { // it outlasts the cut if it was calling another machine
		y.Logf("the first rotate-keys: %v", first)
		y.Ctl("machine", "rotate-keys", "--yes")
	}
	if y.authority() == before {
		y.Error("m1 has the same authority as before the rotation")
	}
	workloads.AwaitOrders(y.Cluster, 3, crowd)
	orders := crowd.Stop()
	y.Logf("%d of %d orders failed around the power cut of %s", len(customers.Failed(orders)), len(orders), leader)
	y.site.Orders = append(y.site.Orders, orders...)
	y.site.HasAllOrders()
	refusesItsDeployer(y.site)
}
