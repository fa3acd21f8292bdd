package manual

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestTroubleshootingWithoutSSH: what happened, and what to type next, from clusterctl alone.
func TestTroubleshootingWithoutSSH(t *testing.T) {
	c := cluster.Borrow(t)
	c.Ctl("submit", c.File("night@.service", "[Service]\nExecStart=/bin/sh -c 'echo %i speaks; exec sleep infinity'\n"))
	c.Ctl("start", "night@1", "night@2", "night@3",
		c.File("night-all.service", "[Service]\nExecStart=/bin/sh -c 'echo here is $$(hostname); exec sleep infinity'\n[X-Cluster]\nGlobal=yes\n"))
	journalsOfAll(c)
	journalAfterAMove(c)
	readerThatLeaves(c)
	crashLoop(c)
	eventsTell(c)
	c.Ctl("destroy", "night*")
	if r := c.Try("journal", "night@1"); r.Code != 0 || !strings.Contains(r.Stdout, "1 speaks") {
		c.Errorf("journal of a destroyed unit: %v", r)
	}
}

// journalsOfAll: several units, patterns, globals and clusterd itself, in the order of time.
func journalsOfAll(c *cluster.Cluster) {
	c.Eventually("each instance has spoken", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "night@*")
		return seen, strings.Contains(seen, "night@1[") && strings.Contains(seen, "2 speaks") && strings.Contains(seen, "3 speaks")
	})
	c.Eventually("each machine has spoken", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "-o", "cat", "night-all")
		return seen, strings.Contains(seen, "here is m1") && strings.Contains(seen, "here is m2") && strings.Contains(seen, "here is m3")
	})
	var last string
	for line := range strings.Lines(c.Ctl("journal", "-n", "200", "-o", "short-unix", "clusterd", "night-all")) {
		at, _, _ := strings.Cut(line, " ")
		if at < last {
			c.Errorf("out of order: %s after %s", line, last)
		}
		last = at
	}
	if last == "" {
		c.Errorf("clusterd has no journal")
	}
}

// journalAfterAMove: what a unit said on the machine it has left is there, too.
func journalAfterAMove(c *cluster.Cluster) {
	from := c.Active("night@1.service")["night@1.service"].Hostname
	to := map[string]string{"m1": "m2", "m2": "m3", "m3": "m1"}[from]
	c.Ctl("move", "night@1", to)
	c.Eventually("it has spoken on both machines", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "--lines=-1", "night@1")
		return seen, strings.Contains(seen, " "+from+" sh[") && strings.Contains(seen, " "+to+" sh[")
	})
	c.Eventually("the move is an event", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("events", "night@1")
		return seen, strings.Contains(seen, "night@1 moved from "+from+" to "+to+": it was asked to move to "+to)
	})
}

// readerThatLeaves: journal --follow ends when nobody reads it any more, though no line
// comes.
func readerThatLeaves(c *cluster.Cluster) {
	out := c.Must("m1", "sh", "-c", "{ timeout 60 clusterctl journal --follow night-all; echo $? >/tmp/left; } | head -n1; cat /tmp/left")
	if !strings.Contains(out, "night-all") && !strings.Contains(out, "here is") || strings.HasSuffix(out, "\n124") {
		c.Errorf("it printed a line, and ended with the exit code after it: %s", out)
	}
}

// crashLoop: a unit that dies again and again doesn't look well.
func crashLoop(c *cluster.Cluster) {
	c.Ctl("start", "--no-block", c.File("night-crash.service", "[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=100ms\nExecStart=/bin/sh -c 'sleep 0.2; echo oops; exit 3'\n"))
	c.Eventually("status says so", cluster.Soon, func() (string, bool) {
		seen := c.Try("status", "night-crash").Stdout
		return seen, strings.Contains(seen, "Restarts: ") && strings.Contains(seen, "keeps restarting on m") && strings.Contains(seen, "next: clusterctl journal night-crash")
	})
	c.Eventually("the cluster's status names it", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("status")
		return seen, strings.Contains(seen, "attention") && strings.Contains(seen, "night-crash keeps restarting")
	})
	c.Eventually("events tell of it", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("events", "night-crash")
		return seen, strings.Contains(seen, "restarted by itself on m") && strings.Contains(seen, "exit status 3")
	})
	if wide := c.Ctl("list-units", "-o", "wide", "night-crash"); !strings.Contains(wide, "RESTARTS") {
		c.Errorf("list-units -o wide: %s", wide)
	}
	c.Ctl("stop", "night-crash")
}

// eventsTell: who did what and why, and what became of it.
func eventsTell(c *cluster.Cluster) {
	c.Ctl("stop", "-m", "too loud", "night@3")
	c.Eventually("the stop is an event", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("events", "--since", "-10min", "night@3")
		return seen, strings.Contains(seen, "by root: too loud") && strings.Contains(seen, "night@3 stopped on m")
	})
	if of := c.Ctl("events", "m1"); !strings.Contains(of, " on m1") && !strings.Contains(of, " to m1") {
		c.Errorf("events of a machine: %s", of)
	}
}
