package functional

import (
	"strings"
	"testing"
)

// TestTroubleshootingWithoutSSH: what happened, and what to type next, from clusterctl alone.
func TestTroubleshootingWithoutSSH(t *testing.T) {
	c := clusterPool.cluster(t)
	c.ctl("submit", c.file("night@.service", "[Service]\nExecStart=/bin/sh -c 'echo %i speaks; exec sleep infinity'\n"))
	c.ctl("start", "night@1", "night@2", "night@3",
		c.file("night-all.service", "[Service]\nExecStart=/bin/sh -c 'echo here is $$(hostname); exec sleep infinity'\n[X-Cluster]\nGlobal=yes\n"))
	c.journalsOfAll()
	c.journalAfterAMove()
	c.readerThatLeaves()
	c.crashLoop()
	c.eventsTell()
	c.ctl("destroy", "night*")
	if r := c.try("journal", "night@1"); r.code != 0 || !strings.Contains(r.stdout, "1 speaks") {
		c.Errorf("journal of a destroyed unit: %v", r)
	}
}

// journalsOfAll: several units, patterns, globals and clusterd itself, in the order of time.
func (c *cluster) journalsOfAll() {
	c.eventually("each instance has spoken", soon, func() (string, bool) {
		seen := c.ctl("journal", "night@*")
		return seen, strings.Contains(seen, "night@1[") && strings.Contains(seen, "2 speaks") && strings.Contains(seen, "3 speaks")
	})
	c.eventually("each machine has spoken", soon, func() (string, bool) {
		seen := c.ctl("journal", "-o", "cat", "night-all")
		return seen, strings.Contains(seen, "here is m1") && strings.Contains(seen, "here is m2") && strings.Contains(seen, "here is m3")
	})
	var last string
	for line := range strings.Lines(c.ctl("journal", "-n", "200", "-o", "short-unix", "clusterd", "night-all")) {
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
func (c *cluster) journalAfterAMove() {
	from := c.active("night@1.service")["night@1.service"].Hostname
	to := map[string]string{"m1": "m2", "m2": "m3", "m3": "m1"}[from]
	c.ctl("move", "night@1", to)
	c.eventually("it has spoken on both machines", soon, func() (string, bool) {
		seen := c.ctl("journal", "--lines=-1", "night@1")
		return seen, strings.Contains(seen, " "+from+" sh[") && strings.Contains(seen, " "+to+" sh[")
	})
	c.eventually("the move is an event", soon, func() (string, bool) {
		seen := c.ctl("events", "night@1")
		return seen, strings.Contains(seen, "night@1 moved from "+from+" to "+to+": it was asked to move to "+to)
	})
}

// readerThatLeaves: journal --follow ends when nobody reads it any more, though no line
// comes.
func (c *cluster) readerThatLeaves() {
	out := c.must("m1", "sh", "-c", "{ timeout 60 clusterctl journal --follow night-all; echo $? >/tmp/left; } | head -n1; cat /tmp/left")
	if !strings.Contains(out, "night-all") && !strings.Contains(out, "here is") || strings.HasSuffix(out, "\n124") {
		c.Errorf("it printed a line, and ended with the exit code after it: %s", out)
	}
}

// crashLoop: a unit that dies again and again doesn't look well.
func (c *cluster) crashLoop() {
	c.ctl("start", "--no-block", c.file("night-crash.service", "[Unit]\nStartLimitIntervalSec=0\n[Service]\nRestart=always\nRestartSec=100ms\nExecStart=/bin/sh -c 'sleep 0.2; echo oops; exit 3'\n"))
	c.eventually("status says so", soon, func() (string, bool) {
		seen := c.try("status", "night-crash").stdout
		return seen, strings.Contains(seen, "Restarts: ") && strings.Contains(seen, "keeps restarting on m") && strings.Contains(seen, "next: clusterctl journal night-crash")
	})
	c.eventually("the cluster's status names it", soon, func() (string, bool) {
		seen := c.ctl("status")
		return seen, strings.Contains(seen, "attention") && strings.Contains(seen, "night-crash keeps restarting")
	})
	c.eventually("events tell of it", soon, func() (string, bool) {
		seen := c.ctl("events", "night-crash")
		return seen, strings.Contains(seen, "restarted by itself on m") && strings.Contains(seen, "exit status 3")
	})
	if wide := c.ctl("list-units", "-o", "wide", "night-crash"); !strings.Contains(wide, "RESTARTS") {
		c.Errorf("list-units -o wide: %s", wide)
	}
	c.ctl("stop", "night-crash")
}

// eventsTell: who did what and why, and what became of it.
func (c *cluster) eventsTell() {
	c.ctl("stop", "-m", "too loud", "night@3")
	c.eventually("the stop is an event", soon, func() (string, bool) {
		seen := c.ctl("events", "--since", "-10min", "night@3")
		return seen, strings.Contains(seen, "by root: too loud") && strings.Contains(seen, "night@3 stopped on m")
	})
	if of := c.ctl("events", "m1"); !strings.Contains(of, " on m1") && !strings.Contains(of, " to m1") {
		c.Errorf("events of a machine: %s", of)
	}
}
