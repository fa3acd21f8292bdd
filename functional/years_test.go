package functional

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
	"github.com/clusterd/clusterd/functional/harness/customers"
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
	*cluster
	calendar *calendar.Calendar
	site     *agingSite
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
	programs := filepath.Dir(needs.Built(t, "../bin/shifted/clusterctl", "shifted-programs"))
	if *yearsReleases < 20 || *yearsReleases%20 != 0 {
		t.Fatalf("-years-releases %d: write a multiple of 20, so that both halves are alike", *yearsReleases)
	}
	takeTurn(t)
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
		y.site.servesThroughout(func() { y.work(cycle) })
		for _, happen := range happenings[cycle] {
			happen()
		}
		t.Logf("cycle %d, %s, after %v at load %s: %d releases, %d previews, %d orders; bytes/inodes used: %s",
			cycle, y.today(), time.Since(begun).Round(time.Second), y.hostLoad(), y.site.releases, y.previews,
			len(y.site.orders), y.disks())
	}
	y.compare(half, y.census())
	y.site.hasAllOrders()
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
	c := ownCluster(t, options).with(programs, "m1")
	dates, err := calendar.Open(c.lab.SharedFile(calendar.Path))
	c.check(err)
	t.Cleanup(func() { c.check(dates.Close()) })
	c.env = []string{dates.Env()}
	y := &years{cluster: c, calendar: dates, expected: map[string]bool{}, chores: map[string]int{}}
	c.check(dates.Advance(ageAtInit - age))
	c.must("m1", "systemctl", "restart", "clusterd")
	c.eventually("m1's certificate ends a year after "+y.today(), soon, func() (string, bool) {
		seconds := c.metrics("m1")[`clusterd_certificate_expiry_timestamp_seconds{certificate="machine"}`]
		end := time.Unix(int64(seconds), 0)
		return end.String(), end.Sub(dates.Now()).Round(calendar.Day) == 365*calendar.Day
	})
	add := func() {
		_, err := c.lab.Add(t.Context(), options.Machine)
		c.check(err)
	}
	add()
	add()

	c.ctl("ingress", "enable", "--machines", "m1,m2,m3")
	c.ctl("grant", "--set", "site", "--copies", "2", "--host", "site.example.test")
	y.site = openAgingSite(c, c.as("ci", "deployer", "--set", "site"), "confirm=always", dates.Now)

	add() // only now, so that it has no part of the site
	c.ctl("machine", "demote", ordinaryMachine)
	c.hasNoKeys(ordinaryMachine)
	c.ctl("start", c.file("notes.container", "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n"+
		"Volume=notes:/data\n[X-Cluster]\nMachineMetadata=hostname="+ordinaryMachine+"\n"))
	c.ctl("exec", "notes", "--", "sh", "-c", "echo first day >/data/note && sync")
	return y
}

func (y *years) today() string { return y.calendar.Now().Format(time.DateOnly) }

func (y *years) disks() (used []string) {
	for _, machine := range y.running() {
		used = append(used, y.must(machine, "sh", "-c", `df --output=pcent,ipcent /var | awk 'END {print $1 "/" $2}'`))
	}
	return used
}

// passTime skips a cycle's days. A proxy looks at the date once an hour, and those hours don't
// pass. So m2's proxy is restarted: it renews the site's certificate for all.
func (y *years) passTime() {
	y.check(y.calendar.Advance(cycleTime))
	y.must("m2", "systemctl", "restart", "clusterd-ingress")
	y.takeCare()
}

// work makes a cycle's share of the releases, and a preview with every tenth.
func (y *years) work(cycle int) {
	for y.site.releases < *yearsReleases*cycle/cycles {
		// Ten large rollback targets don't fit on a disk.
		hasLargeImages := cycle%(cycles/2) == 10
		if hasLargeImages {
			y.site.release(largeRelease)
		} else {
			y.site.release(smallRelease)
		}
		if y.site.releases%10 == 5 {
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
	y.ctl("image", "push", "--set", name, y.site.archive("preview:"+number, y.site.image(number, smallRelease)))
	dir := y.dir(map[string]string{
		"compose.yaml": strings.ReplaceAll(previewProject, "NUMBER", number),
		".env":         "PASSWORD=secret-" + number + "\n",
	})
	y.ctl("apply", "--yes", "--as", name, "--lifetime", "72h", dir)
	if got := y.ctl("exec", name+"-web", "cat", "/release"); got != number {
		y.Fatalf("%s runs the image %q", name, got)
	}
	if y.previews%2 == 1 {
		y.agreeing("destroy", "--set", name, "--purge", "--yes")
	}
}

func (y *years) switchOff() {
	y.expected[ordinaryMachine] = true
	y.expected["notes"] = true
	y.cutPower(ordinaryMachine)
	y.awaitState(ordinaryMachine, "dead")
}

func (y *years) switchOn() {
	y.powerOn(ordinaryMachine)
	delete(y.expected, ordinaryMachine)
	delete(y.expected, "notes")
	y.takeCare()
	y.hasItsNotes()
}

func (y *years) hasItsNotes() {
	y.becomeActive("notes.service")
	if note := y.ctl("exec", "notes", "cat", "/data/note"); note != "first day\n" {
		y.Errorf("the note on %s is %q", ordinaryMachine, note)
	}
}

func (y *years) beginCrashLoop() {
	y.expected["crash"] = true
	y.ctl("start", "--no-block", y.file("crash.container", "[Container]\nImage=busybox\n"+
		"Exec=sh -c 'seq 200; sleep 1; exit 1'\n[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=2\n"))
}

func (y *years) endCrashLoop() {
	y.eventually("status names the crash loop", 2*time.Minute, func() (string, bool) {
		said := y.try("status")
		status, err := y.listedStatus()
		return said.String(), err == nil && strings.Contains(fmt.Sprint(status.Problems), "crash.service")
	})
	y.agreeing("destroy", "crash.service")
	delete(y.expected, "crash")
}

// vacuumJournals does what people do on a full disk.
func (y *years) vacuumJournals() {
	event := fmt.Sprintf("release %d of site is good", y.site.releases)
	y.everywhere("journalctl", "--rotate", "--vacuum-time=1s")
	if events := y.ctl("events", "--lines", "1000"); !strings.Contains(events, event) {
		y.Errorf("the events lack %q after the journals were emptied:\n%s", event, events)
	}
}

func (y *years) authority() string { return y.must("m1", "cat", pkiDir+"ca.crt") }

// rotateKeys must restart no unit, and fail no order.
func (y *years) rotateKeys() {
	y.site.servesThroughout(func() {
		y.keepsUnits("the keys are replaced", y.becomeActive("site-db", "site-web", "notes"), func() {
			y.ctl("machine", "rotate-keys", "--yes")
		})
	})
	y.site.refusesItsDeployer()
}

// rotateKeysThroughPowerCut cuts the leader's power while machines get their new certificates.
func (y *years) rotateKeysThroughPowerCut() {
	leader := y.engineLeader()
	if leader == y.site.front {
		y.site.front = thirdMachine(leader, "m2")
	}
	crowd := y.site.admit()
	before := y.authority()
	interrupted := make(chan result, 1)
	go func() { interrupted <- y.try("machine", "rotate-keys", "--yes") }()
	y.pollEvery(50*time.Millisecond, "the second phase", func() bool { return strings.Contains(y.keysState(leader), "phase 2") })
	y.cutPower(leader)
	y.awaitOrders(3, crowd)
	y.powerOn(leader)
	y.awaitRejoined()
	if first := <-interrupted; first.code != 0 { // it outlasts the cut if it was calling another machine
		y.Logf("the first rotate-keys: %v", first)
		y.ctl("machine", "rotate-keys", "--yes")
	}
	if y.authority() == before {
		y.Error("m1 has the same authority as before the rotation")
	}
	y.awaitOrders(3, crowd)
	orders := crowd.Stop()
	y.Logf("%d of %d orders failed around the power cut of %s", len(customers.Failed(orders)), len(orders), leader)
	y.site.orders = append(y.site.orders, orders...)
	y.site.hasAllOrders()
	y.site.refusesItsDeployer()
}
