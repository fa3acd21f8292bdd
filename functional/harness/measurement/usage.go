package measurement

import (
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
)

// Usage is what one machine's clusterd takes over a while.
type Usage struct {
	RSS, PSS        float64 // MiB
	CPU             float64 // percent of one core
	Member          bool
	Writes, Entries int // revisions of the registry; entries of raft's log, with etcd's own
}

// Most is the most that any of them takes.
func Most(all []Usage) Usage {
	worst := all[0]
	for _, u := range all {
		worst.RSS = max(worst.RSS, u.RSS)
		worst.PSS = max(worst.PSS, u.PSS)
		worst.CPU = max(worst.CPU, u.CPU)
		worst.Writes = max(worst.Writes, u.Writes)
		worst.Entries = max(worst.Entries, u.Entries)
	}
	return worst
}

// Idle watches machines for a while during which nobody asks for anything.
func Idle(c *cluster.Cluster, machines []string, during time.Duration) []Usage {
	c.Helper()
	end := beginIdle(c, machines)
	cluster.Pause(c, during)
	return end()
}

// beginIdle is Idle for a caller that waits by itself. The CPU time of its own requests doesn't count.
func beginIdle(c *cluster.Cluster, machines []string) (end func() []Usage) {
	c.Helper()
	before := make([]map[string]float64, len(machines))
	cpu := make([]time.Duration, len(machines))
	began := make([]time.Time, len(machines))
	for i, m := range machines {
		before[i] = controlplane.Metrics(c, m)
	}
	for i, m := range machines {
		cpu[i] = cpuTime(c, m)
		began[i] = time.Now()
	}
	return func() []Usage {
		all := make([]Usage, len(machines))
		for i, m := range machines {
			all[i].CPU = 100 * (cpuTime(c, m) - cpu[i]).Seconds() / time.Since(began[i]).Seconds()
			all[i].RSS, all[i].PSS = memory(c, m)
		}
		for i, m := range machines {
			after := controlplane.Metrics(c, m)
			grown := func(name string) int { return int(after[name] - before[i][name]) }
			all[i].Member = after["etcd_server_has_leader"] == 1
			all[i].Writes = grown("etcd_debugging_mvcc_current_revision")
			all[i].Entries = grown("etcd_server_proposals_applied_total")
		}
		return all
	}
}

const clusterdProc = "/proc/$(systemctl show -p MainPID --value clusterd)"

// cpuTime is what clusterd's threads have used on a machine. /proc/PID/stat only counts in steps of 10 ms.
func cpuTime(c *cluster.Cluster, machine string) (sum time.Duration) {
	c.Helper()
	for _, field := range strings.Fields(c.Script(machine, "cut -d' ' -f1 "+clusterdProc+"/task/*/schedstat")) {
		used, err := time.ParseDuration(field + "ns")
		if err != nil {
			c.Fatalf("CPU time of clusterd on %s: %v", machine, err)
		}
		sum += used
	}
	return sum
}

// memory is clusterd's resident and proportional set on a machine, in MiB.
func memory(c *cluster.Cluster, machine string) (rss, pss float64) {
	c.Helper()
	text := c.Script(machine, "cat "+clusterdProc+"/smaps_rollup")
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) != 3 || f[2] != "kB" {
			continue
		}
		kib, err := strconv.ParseFloat(f[1], 64)
		if err != nil {
			c.Fatalf("memory of clusterd on %s: %v", machine, err)
		}
		switch f[0] {
		case "Rss:":
			rss = kib / 1024
		case "Pss:":
			pss = kib / 1024
		}
	}
	return rss, pss
}

// HostLoad is the average of the last minute.
func HostLoad(c *cluster.Cluster) string {
	text, err := os.ReadFile("/proc/loadavg")
	c.Check(err)
	return strings.Fields(string(text))[0]
}
