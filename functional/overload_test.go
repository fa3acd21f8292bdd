package functional

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const (
	overloadFor     = time.Minute
	spinnersPerCore = 32 // on each machine
)

// The units of the load end by themselves, even if the test is killed.
const (
	cpuLoad = `[Service]
ExecStart=/bin/sh -c 'for i in $$(seq %d); do yes >/dev/null & done; wait'
RuntimeMaxSec=5min
[X-Cluster]
Global=yes
`
	// Eight processes rewrite one file with direct I/O, which needs hardly any CPU, and one more
	// writes through the page cache. A CPUWeight= here would turn on the CPU controller, which is
	// the product's job.
	diskLoad = `[Service]
WorkingDirectory=/var/tmp
ExecStartPre=dd if=/dev/zero of=load bs=4M count=64 conv=fsync status=none
ExecStart=/bin/sh -c 'copy() { dd if=load iflag=direct bs=4M conv=fsync,notrunc status=none "$$@"; }; \
	for i in $$(seq 8); do while copy of=load oflag=direct,dsync; do :; done & done; \
	while copy of=load-cached count=16; do :; done'
RuntimeMaxSec=5min
[X-Cluster]
Global=yes
`
)

const busyDatabase = `[Container]
Image=busybox
RunInit=yes
Volume=rows:/rows
Volume=wal:/wal
Exec=sh -c 'while date >>/rows/clock && sync /rows/clock; do sleep 1; done'
[X-Cluster]
Copies=2
MaxLoss=1min
Fencing=lease
`

// TestOverload lets units take all CPU and disk bandwidth of their machines for a minute. No
// machine is declared dead, and no database is fenced.
//
// It takes no turn: go test runs it to its end before the tests in the queue begin.
func TestOverload(t *testing.T) {
	c := ownCluster(t, servers(lab.Options{Name: "overload"}))
	c.needsController("cpu")
	machines, _ := c.roles()
	c.ctl("start", c.file("ledger.container", busyDatabase))
	primary, standby := c.inSync("rows")
	runs := map[[2]string]string{{primary, "ledger.service"}: c.identity(primary, "ledger.service")}
	for _, m := range machines { // etcd's leader and its followers renew leases in different ways
		name := "fenced-" + m + ".service"
		c.ctl("start", c.file(name, sleeper("[X-Cluster]\nFencing=lease\nMachineID="+m+"\n")))
		runs[[2]string{m, name}] = c.identity(m, name)
	}

	c.ctl("start", "--timeout", "2m", c.file("load-disk.service", diskLoad))
	c.ctl("start", "--timeout", "2m", c.file("load-cpu.service", fmt.Sprintf(cpuLoad, spinnersPerCore*runtime.NumCPU())))
	c.staysOverloaded(machines)
	c.ctl("destroy", "--timeout", "2m", "load-cpu", "load-disk") // the operator's way out

	c.awaitAlive()
	for at, was := range runs {
		if is := c.identity(at[0], at[1]); is != was {
			t.Errorf("%s on %s was %s, and is %s", at[1], at[0], was, is)
		}
	}
	if verdicts := c.deathVerdicts(); verdicts != "" {
		t.Errorf("machines were declared dead:\n%s", verdicts)
	}
	ledger{c}.write("afterwards")
	ledger{c}.arrives(standby, "afterwards")

	if err := c.lab.Kill(standby); err != nil {
		t.Fatal(err)
	}
	c.eventually("the same check finds a real death", time.Minute, func() (string, bool) {
		verdicts := c.deathVerdicts()
		return verdicts, strings.Contains(verdicts, standby)
	})
}

// deathVerdicts returns the events in which any engine has declared a machine dead.
func (c *cluster) deathVerdicts() (events string) {
	c.Helper()
	for _, m := range c.running() {
		for line := range strings.Lines(c.journal(m, "clusterd")) {
			if strings.Contains(line, "condition=dead") {
				events += line
			}
		}
	}
	return events
}

// staysOverloaded waits for a minute, and checks that the load is real: processes queue for the
// CPU, and the disks are busy. It makes changes meanwhile, since an idle registry needs no disk.
func (c *cluster) staysOverloaded(machines []string) {
	c.Helper()
	busyBefore := map[string]time.Duration{}
	for _, m := range machines {
		busyBefore[m] = c.diskBusy(m)
	}
	begun, samples, queued := time.Now(), 0, map[string]int{}
	for ; time.Since(begun) < overloadFor; pause(c, 2*time.Second) {
		samples++
		for _, m := range machines {
			states, _ := c.on(m, "sh", "-c", "cat /proc/[0-9]*/stat") // a process may end meanwhile
			if strings.Count(states, "(yes) R") > runtime.NumCPU() {
				queued[m]++
			}
		}
		c.ctl("submit", c.file(fmt.Sprintf("change-%d.service", samples), sleeper("")))
	}
	for _, m := range machines {
		cpuPercent := 100 * queued[m] / samples
		diskPercent := int(100 * (c.diskBusy(m) - busyBefore[m]) / time.Since(begun))
		c.Logf("%s: CPU saturated in %d%% of %d samples, disk busy %d%% of the time", m, cpuPercent, samples, diskPercent)
		if min(cpuPercent, diskPercent) <= 50 {
			c.Errorf("%s was not overloaded most of the time", m)
		}
	}
}

// diskBusy is for how long a machine's disk has had requests in flight: iostat's utilisation.
func (c *cluster) diskBusy(machine string) time.Duration {
	c.Helper()
	ms, err := strconv.Atoi(c.must(machine, "sh", "-ec", `set -- $(cat /sys/dev/block/$(mountpoint -d /var)/stat); echo ${10}`))
	if err != nil {
		c.Fatal(err)
	}
	return time.Duration(ms) * time.Millisecond
}
