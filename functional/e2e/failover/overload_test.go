package failover

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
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
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "overload"}))
	c.NeedsController("cpu")
	machines, _ := controlplane.Roles(c)
	c.Ctl("start", c.File("ledger.container", busyDatabase))
	primary, standby := storage.InSync(c, "rows")
	runs := map[[2]string]string{{primary, "ledger.service"}: c.Identity(primary, "ledger.service")}
	for _, m := range machines { // etcd's leader and its followers renew leases in different ways
		name := "fenced-" + m + ".service"
		c.Ctl("start", c.File(name, cluster.Sleeper("[X-Cluster]\nFencing=lease\nMachineID="+m+"\n")))
		runs[[2]string{m, name}] = c.Identity(m, name)
	}

	c.Ctl("start", "--timeout", "2m", c.File("load-disk.service", diskLoad))
	c.Ctl("start", "--timeout", "2m", c.File("load-cpu.service", fmt.Sprintf(cpuLoad, spinnersPerCore*runtime.NumCPU())))
	staysOverloaded(c, machines)
	c.Ctl("destroy", "--timeout", "2m", "load-cpu", "load-disk") // the operator's way out

	c.AwaitAlive()
	for at, was := range runs {
		if is := c.Identity(at[0], at[1]); is != was {
			t.Errorf("%s on %s was %s, and is %s", at[1], at[0], was, is)
		}
	}
	if verdicts := deathVerdicts(c); verdicts != "" {
		t.Errorf("machines were declared dead:\n%s", verdicts)
	}
	storage.Ledger{Cluster: c}.Write("afterwards")
	storage.Ledger{Cluster: c}.Arrives(standby, "afterwards")

	if err := c.Lab.Kill(standby); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the same check finds a real death", time.Minute, func() (string, bool) {
		verdicts := deathVerdicts(c)
		return verdicts, strings.Contains(verdicts, standby)
	})
}

// deathVerdicts returns the events in which any engine has declared a machine dead.
func deathVerdicts(c *cluster.Cluster) (events string) {
	c.Helper()
	for _, m := range c.Running() {
		for line := range strings.Lines(c.Journal(m, "clusterd")) {
			if strings.Contains(line, "condition=dead") {
				events += line
			}
		}
	}
	return events
}

// staysOverloaded waits for a minute, and checks that the load is real: processes queue for the
// CPU, and the disks are busy. It makes changes meanwhile, since an idle registry needs no disk.
func staysOverloaded(c *cluster.Cluster, machines []string) {
	c.Helper()
	busyBefore := map[string]time.Duration{}
	for _, m := range machines {
		busyBefore[m] = diskBusy(c, m)
	}
	begun, samples, queued := time.Now(), 0, map[string]int{}
	for ; time.Since(begun) < overloadFor; cluster.Pause(c, 2*time.Second) {
		samples++
		for _, m := range machines {
			states, _ := c.On(m, "sh", "-c", "cat /proc/[0-9]*/stat") // a process may end meanwhile
			if strings.Count(states, "(yes) R") > runtime.NumCPU() {
				queued[m]++
			}
		}
		c.Ctl("submit", c.File(fmt.Sprintf("change-%d.service", samples), cluster.Sleeper("")))
	}
	for _, m := range machines {
		cpuPercent := 100 * queued[m] / samples
		diskPercent := int(100 * (diskBusy(c, m) - busyBefore[m]) / time.Since(begun))
		c.Logf("%s: CPU saturated in %d%% of %d samples, disk busy %d%% of the time", m, cpuPercent, samples, diskPercent)
		if min(cpuPercent, diskPercent) <= 50 {
			c.Errorf("%s was not overloaded most of the time", m)
		}
	}
}

// diskBusy is for how long a machine's disk has had requests in flight: iostat's utilisation.
func diskBusy(c *cluster.Cluster, machine string) time.Duration {
	c.Helper()
	ms, err := strconv.Atoi(c.Must(machine, "sh", "-ec", `set -- $(cat /sys/dev/block/$(mountpoint -d /var)/stat); echo ${10}`))
	if err != nil {
		c.Fatal(err)
	}
	return time.Duration(ms) * time.Millisecond
}
