package monitoring

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestLogsSurviveTheirMachine cuts the power of the leader, and then removes it.
func TestLogsSurviveTheirMachine(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "logs"})
	all := c.Machines()
	i := slices.IndexFunc(all, func(m cluster.Machine) bool { return m.Leader })
	if i < 0 {
		t.Fatalf("no leader: %+v", all)
	}
	lost := all[i]
	pinned := "[X-Cluster]\nMachineID=" + lost.ID + "\n"
	c.Ctl("start",
		c.File("quiet.service", `[Service]
ExecStart=/usr/bin/nsrun run --rm busybox sh -c 'trap "echo last words" HUP; echo ready; while :; do sleep 1000 & wait; done'
`+pinned),
		c.File("chatty.service", `[Service]
ExecStart=/bin/sh -c 'trap "seq 5000" HUP; echo ready; while :; do sleep 1000 & wait; done'
`+pinned))
	diagnosis.AwaitCopy(c, lost, "quiet.service", `"ready"`)
	diagnosis.AwaitCopy(c, lost, "chatty.service", `"ready"`)
	c.Must(lost.Hostname, "systemctl", "kill", "--kill-whom=main", "--signal=HUP", "quiet", "chatty")
	diagnosis.AwaitCopy(c, lost, "quiet.service", `"last words"`)
	diagnosis.AwaitCopy(c, lost, "chatty.service", `"5000"`)
	c.Must(lost.Hostname, "clusterctl", "machine", "cordon", lost.Hostname, "-m", "it smells of smoke")
	diagnosis.AwaitCopy(c, lost, "audit", "smoke")

	if err := c.Lab.Kill(lost.Hostname); err != nil {
		t.Fatal(err)
	}
	c.AwaitState(lost.Hostname, "dead")
	shows := func(command string, want ...string) {
		t.Helper()
		c.Eventually(fmt.Sprintf("%s shows %q", command, want), cluster.Failover, func() (string, bool) {
			r := c.Try(strings.Fields(command)...)
			notOnce := func(text string) bool { return strings.Count(r.Stdout, text) != 1 }
			return r.String(), r.Code == 0 && !slices.ContainsFunc(want, notOnce) && strings.Contains(r.Stderr, "from a copy: "+lost.Hostname)
		})
	}
	survived := func() {
		t.Helper()
		shows("journal quiet", "Started quiet.service", ": ready\n", ": last words\n")
		shows("journal chatty --since -1h --output cat", "4802\n", "5000\n") // systemd may log the signal among them
		shows("events --lines -1", "quiet started on", "it smells of smoke")
		shows("events chatty", "chatty placed on "+lost.Hostname)
	}
	survived()
	c.Ctl("machine", "remove", "--yes", lost.Hostname)
	c.Ctl("destroy", "quiet")
	survived()
}
