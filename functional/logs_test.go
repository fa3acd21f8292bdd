package functional

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// awaitCopy waits until another machine has a text in its copy of a part of m's journal.
func (c *cluster) awaitCopy(m machine, stream, text string) {
	c.Helper()
	c.eventually(fmt.Sprintf("a copy of %s of %s has %q", stream, m.Hostname, text), 2*failover, func() (seen string, ok bool) {
		for _, keeper := range c.running() {
			kept, _ := os.ReadFile(filepath.Join(c.lab.Dir(keeper), "lib/clusterd/journals", m.ID, stream)) // most have none
			seen, ok = seen+string(kept[max(0, len(kept)-1000):]), ok || strings.Contains(string(kept), text)
		}
		return seen, ok
	})
}

// TestLogsSurviveTheirMachine cuts the power of the leader, and then removes it.
func TestLogsSurviveTheirMachine(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "logs"})
	all := c.machines()
	i := slices.IndexFunc(all, func(m machine) bool { return m.Leader })
	if i < 0 {
		t.Fatalf("no leader: %+v", all)
	}
	lost := all[i]
	pinned := "[X-Cluster]\nMachineID=" + lost.ID + "\n"
	c.ctl("start",
		c.file("quiet.service", `[Service]
ExecStart=/usr/bin/nsrun run --rm busybox sh -c 'trap "echo last words" HUP; echo ready; while :; do sleep 1000 & wait; done'
`+pinned),
		c.file("chatty.service", `[Service]
ExecStart=/bin/sh -c 'trap "seq 5000" HUP; echo ready; while :; do sleep 1000 & wait; done'
`+pinned))
	c.awaitCopy(lost, "quiet.service", `"ready"`)
	c.awaitCopy(lost, "chatty.service", `"ready"`)
	c.must(lost.Hostname, "systemctl", "kill", "--kill-whom=main", "--signal=HUP", "quiet", "chatty")
	c.awaitCopy(lost, "quiet.service", `"last words"`)
	c.awaitCopy(lost, "chatty.service", `"5000"`)
	c.must(lost.Hostname, "clusterctl", "machine", "cordon", lost.Hostname, "-m", "it smells of smoke")
	c.awaitCopy(lost, "audit", "smoke")

	if err := c.lab.Kill(lost.Hostname); err != nil {
		t.Fatal(err)
	}
	c.awaitState(lost.Hostname, "dead")
	shows := func(command string, want ...string) {
		t.Helper()
		c.eventually(fmt.Sprintf("%s shows %q", command, want), failover, func() (string, bool) {
			r := c.try(strings.Fields(command)...)
			notOnce := func(text string) bool { return strings.Count(r.stdout, text) != 1 }
			return r.String(), r.code == 0 && !slices.ContainsFunc(want, notOnce) && strings.Contains(r.stderr, "from a copy: "+lost.Hostname)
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
	c.ctl("machine", "remove", "--yes", lost.Hostname)
	c.ctl("destroy", "quiet")
	survived()
}
